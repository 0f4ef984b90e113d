"""Measures what the lab's own probes cost, and how many of their samples came late."""

from statistics import fmean

from pydantic import Field

from lab.checkers.result import VerdictPart
from lab.checkers.series import present_values
from lab.history.history import History


class LabCost(VerdictPart):
    """Holds the lab's own CPU use, and the number of samples that were late by more than 20 % of
    their interval.
    """

    cpu_cores_mean: float | None
    samples: int
    samples_late: int
    late_share: float = Field(ge=0, le=1)

    def describe_late_samples(self) -> str:
        """Return a clause such as "2.0 % of the samples were late (20 of 1000)"."""
        percent = 100 * self.late_share
        return f"{percent:.1f} % of the samples were late ({self.samples_late} of {self.samples})"


def measure_lab_cost(history: History) -> LabCost:
    """Read the lab's cost from the `lab` event, and compute any missing figure from the samples."""
    event = history.last_event("lab")
    recorded = event.fields if event else {}

    total = recorded.get("samples")
    if total is None:
        total = sum(1 for _ in history.events_of("sample"))

    late = recorded.get("samples_late")
    if late is None:
        late = sum(1 for sample in history.events_of("sample") if sample.get("late"))

    cores = recorded.get("cpu_cores_mean")
    if cores is None and (sampled_cores := present_values(history.samples("lab_cpu_cores"))):
        cores = round(fmean(sampled_cores), 4)

    total = int(total)
    late = int(late)
    late_share = min(1.0, late / total) if total else 0.0
    return LabCost(cpu_cores_mean=cores, samples=total, samples_late=late, late_share=late_share)
