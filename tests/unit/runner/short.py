"""Builds an experiment that is short enough for real threads. It skips the validation that requires 10 s of steady state."""

from lab.experiments.experiment import Experiment
from lab.experiments.model import Expected, Workload
from lab.faults.pause_broker import PauseBroker


def experiment(*, faults: bool = True, flood: float = 0.2, **changed: float) -> Experiment:
    spec = PauseBroker(fault="pause-broker", inject_at_s=0, heal_at_s=0.2)
    validated = Experiment(
        name="short",
        title="t",
        hypothesis="h",
        outage_s=0.2 if faults else 0,
        flood_s=flood,
        recovery_s=0.2,
        metastable_after_s=0.1,
        workload=Workload(pods=3, flood_lines_per_s=100),
        faults=[spec] if faults else [],
        expected=Expected(verdict="held"),
    )
    return validated.model_copy(update={"steady_s": 0.3, **changed})
