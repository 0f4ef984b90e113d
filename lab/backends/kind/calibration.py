"""Calibrates the machine of the kind nodes if it has no calibration yet, and adapts an experiment to it.

A calibration is a run that has only a steady phase, so its pods have the load and the probes of any other run.
"""

import contextlib
import shutil
import tempfile
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Generic, TypeVar

from lab.adapters.clock import SystemClock
from lab.backends.kind import execution, local_lab
from lab.backends.kind.machine import machine_key
from lab.backends.kind.release import Release
from lab.backends.kind.world import KindWorld
from lab.clusters.kind.cluster import open_clusters
from lab.core import paths
from lab.core.errors import Refused
from lab.core.protocols import LoadGenerator
from lab.experiments.experiment import Experiment
from lab.experiments.load import load_experiment
from lab.experiments.traits import iter_settings
from lab.live.console import LabConsole
from lab.logs.deployment import Deployment
from lab.runner.lock import run_lock
from lab.runner.run import Request
from lab.sizing.adaptation import Adaptation
from lab.sizing.calibration import Calibration, WorkloadUse, load_calibration, save_calibration
from lab.sizing.calibrator import Calibrator
from lab.sizing.corrections import Corrections, is_adaptable, reference
from lab.sizing.fit import ASSUMED_USE, Fit, corrections_for, load_of_pods
from lab.sizing.measure import Wait

T = TypeVar("T")
STEADY_PHASE_ONLY = (
    *("name=calibration", "faults=[]", "expected={verdict: held}", "steady_s=10", "workload.watches=0"),
    *("outage_s=0", "flood_s=0", "recovery_s=0", "metastable_after_s=0", "workload.backlog_s=0"),
)
"""These changes make `cascade` a calibration. Consul 1.2 would keep its blocking queries, and add them to those of the next run."""


def adapt(console: LabConsole, experiment: Experiment, deployment: Deployment | None, arms: Sequence[Experiment] = ()) -> Adaptation:
    """Return how the experiment is adapted to this machine, after measuring whatever its calibration lacks. The engine must run.

    Args:
        console: shows the steps.
        experiment: before any correction.
        deployment: the loaded `workload.deployment`, if the experiment has one.
        arms: the experiments that it is compared with. All of them get the pods of the one with the largest caps.

    Raises:
        LabError: the calibration failed, or the experiment does not fit the machine.
    """
    if not is_adaptable(experiment):
        return Adaptation()
    cluster = open_clusters()[0]
    calibration = load_calibration(machine_key(cluster)) or _calibrate_machine(console)
    use = calibration.use_of(experiment) or _calibrate_workload(console, calibration, experiment, deployment)
    alike = [arm for arm in arms if is_adaptable(arm) and arm.workload == experiment.workload]
    largest = max([experiment, *alike], key=lambda arm: arm.shape.cap_multiple)
    return Adaptation.from_calibration(experiment, calibration, Fit(largest, use, cluster.cores))


def calibrate_again(console: LabConsole, experiment: Experiment) -> tuple[WorkloadUse, Corrections]:
    """Replace the calibration of this machine, and return the use under the experiment's workload and the corrections of `cascade`.

    Raises:
        LabError: the calibration failed.
    """
    local_lab.ensure_engine_for(console, reference())
    calibration = _calibrate_machine(console)
    use = calibration.use_of(experiment) or _calibrate_workload(console, calibration, experiment, None)
    return use, corrections_for(Fit(reference(), calibration.use, open_clusters()[0].cores), calibration)


def _calibrate_machine(console: LabConsole) -> Calibration:
    console.text(
        "The lab calibrates this machine once, which takes about 5 minutes. It measures the nodes' CPU use without a fault, "
        "what their kubelets keep on a full node, and what a log line costs. Stop other work on the machine meanwhile."
    )
    cluster = open_clusters()[0]
    pods = Fit(reference(), ASSUMED_USE, cluster.cores).pods()
    calibration = _measure(console, _steady_phase_of(reference(), pods, Corrections()), None, Calibrator.measure_machine)
    save_calibration(machine_key(cluster), calibration)
    with contextlib.suppress(Refused), run_lock(paths.LOCK, SystemClock()):
        cluster.mark_pristine(pods)  # No fault was injected, so the first run can go on with these pods.
    console.text("The calibration is stored for all later runs. To measure again: lab calibrate")
    return calibration


def _calibrate_workload(console: LabConsole, known: Calibration, experiment: Experiment, deployment: Deployment | None) -> WorkloadUse:
    console.text("The lab measures the nodes' CPU use under this workload once, which takes about 2 minutes.")
    cluster = open_clusters()[0]
    steady = _steady_phase_of(experiment, experiment.workload.pods, Corrections(known.shape_values))
    pods = Fit(steady, known.use, cluster.cores).pods()
    steady = _steady_phase_of(experiment, pods, Corrections(known.shape_values))
    use = _measure(console, steady, deployment, lambda calibrator, _: calibrator.measure_workload())
    save_calibration(machine_key(cluster), known.with_use_of(experiment, use))
    return use


def _steady_phase_of(experiment: Experiment, pods: int, of_shape: Corrections) -> Experiment:
    """Return the steady phase of `cascade` with the experiment's workload. Fields that the calibration is not stored by have no effect."""
    fields = load_experiment("cascade", STEADY_PHASE_ONLY).model_dump()
    for setting in iter_settings(experiment):
        if setting.traits.calibration:
            group, name = setting.path.split(".")
            fields[group][name] = getattr(experiment, group).model_dump()[name]
    if not experiment.workload.consul_and_vault:
        fields["workload"]["through"], fields["hypothesis_links"] = "pods", []
    steady = Experiment.model_validate(fields)
    return Corrections({**of_shape.values, **load_of_pods(steady, pods)}).apply(steady)


def _measure(
    console: LabConsole, steady: Experiment, deployment: Deployment | None, measure: Callable[[Calibrator, LoadGenerator], T]
) -> T:
    """Start the pods and the load of this steady phase, and return what `measure` finds. The folder is kept only after a failure."""
    local_lab.ensure_cluster_for(console, steady)
    world = CalibrationWorld(console, steady, deployment, measure)
    (logs := paths.cache() / "logs").mkdir(parents=True, exist_ok=True)
    folder = Path(tempfile.mkdtemp(prefix="calibration-", dir=logs))
    with Release(console) as release:
        outcome = execution.execute(Request(steady, command="lab calibrate", out=folder), world, console, release)
    if outcome.error is not None:
        console.text(f"The calibration failed, so nothing was stored. Its history is in {folder}.")
        raise outcome.error
    shutil.rmtree(folder)
    return world.result


class CalibrationWorld(KindWorld, Generic[T]):
    """Measures the machine where a run would size its nodes. `result` is set once the steady phase is over."""

    result: T

    def __init__(
        self, console: LabConsole, steady: Experiment, deployment: Deployment | None, measure: Callable[[Calibrator, LoadGenerator], T]
    ) -> None:
        super().__init__(console, steady, deployment=deployment)
        self._measure = measure

    def size_nodes(self, wait: Wait, record: Callable[..., object]) -> None:  # noqa: ARG002  # No caps stay, so none are recorded.
        """Measure the machine under the running load."""
        assert self._load is not None
        self.result = self._measure(Calibrator(self.cluster, self._experiment, self.cluster.cores, self._console, wait), self._load)

    def verify_setup(self) -> None:
        """Check nothing, because no fault follows."""

    def count_log_lines(self) -> dict[str, Any]:
        """Count nothing, because a calibration is not judged."""
        return {}
