"""Defines which fields of an experiment the lab may change for a machine, and changes them."""

import functools
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from lab.core.formatting import long_duration
from lab.experiments.dependents import dependent_changes
from lab.experiments.experiment import Experiment
from lab.experiments.load import load_experiment
from lab.experiments.time_lapse import FLOOD_S
from lab.experiments.traits import calibration_key

PODS, REQUESTS, WATCHES = "workload.pods", "workload.requests_per_s", "workload.watches"
BACKLOG, OUTAGE = "workload.backlog_s", "outage_s"
CAP_MULTIPLE, CONSUL_MULTIPLE = "shape.cap_multiple", "shape.consul_cap_multiple"
STEADY_PHASE_ONLY = (
    *("faults=[]", "remedies=[]", "limits=[]", "expected={verdict: held}"),
    *("outage_s=0", "flood_s=0", "recovery_s=0", "metastable_after_s=0", "workload.backlog_s=0"),
)
"""With these changes, a run only sizes its nodes."""


@dataclass(frozen=True, slots=True)
class Corrections:
    """Holds new values by field, such as `workload.backlog_s`."""

    values: Mapping[str, float] = field(default_factory=dict)

    def allowed_in(self, experiment: Experiment) -> "Corrections":
        """Return those corrections that the lab may apply to the experiment, and that change it."""
        allowed = {path: value for path, value in self.values.items() if may_correct(experiment, path)}
        return Corrections({path: value for path, value in allowed.items() if value != read_field(experiment, path)})

    def kept_by_user(self, experiment: Experiment) -> list[str]:
        """Return the fields of the load and the shape that keep another value than their correction, because the user has set them."""
        kept = experiment.user_set.intersection(self.values).difference((BACKLOG, OUTAGE))
        return sorted(path for path in kept if self.values[path] != read_field(experiment, path))

    def apply(self, experiment: Experiment) -> Experiment:
        """Return the experiment with the allowed corrections. Times at the end of a phase move with it, as they do with `--set`."""
        if not (values := self.allowed_in(experiment).values):
            return experiment
        before, after = experiment.model_dump(), experiment.model_dump()
        for path, value in values.items():
            _write_field(after, tuple(path.split(".")), value)
        for location, value in dependent_changes(before, after).items():
            _write_field(after, location, value)
        return Experiment.model_validate(after).with_user_set(experiment.user_set)

    def describe(self, experiment: Experiment) -> Iterator[str]:
        """Yield a clause for each change that `apply` makes to the experiment, with its reason."""
        values, workload = self.allowed_in(experiment).values, experiment.workload
        if PODS in values:
            yield f"{values[PODS]:g} pods run instead of {workload.pods}, because more would need too many cores"
        if CAP_MULTIPLE in values:
            asked = experiment.shape.cap_multiple
            yield f"{CAP_MULTIPLE} is {values[CAP_MULTIPLE]:g} instead of {asked:g}, because larger nodes would need too many cores"
        if CONSUL_MULTIPLE in values:
            yield f"{CONSUL_MULTIPLE} is {values[CONSUL_MULTIPLE]:g}, because this machine answers blocking queries faster than others"
        if BACKLOG in values:
            pause = f", and takes {values[OUTAGE]:g} s" if OUTAGE in values else ""
            yield f"the outage leaves the logs of {long_duration(values[BACKLOG])}{pause}, for a flood of about {FLOOD_S:g} s"


@functools.cache
def reference() -> Experiment:
    """Return `cascade`, for which the corrections are made."""
    return load_experiment("cascade")


def needs_calibration(experiment: Experiment) -> bool:
    """Return whether a calibration could change the experiment."""
    has_many_pods = experiment.workload.pods > reference().workload.pods and may_correct(experiment, PODS)
    return has_many_pods or may_correct(experiment, BACKLOG) or may_correct(experiment, CONSUL_MULTIPLE)


def can_calibrate(experiment: Experiment) -> bool:
    """Return whether the experiment's nodes run what those of `cascade` run, so that its warm-up can measure the cost of a line."""
    is_usual = (
        getattr(experiment, name) == getattr(reference(), name) for name in ("components", "consul", "kafka", "neighbour", "clusters")
    )
    return all(is_usual) and calibration_key(experiment) == calibration_key(reference())


def may_correct(experiment: Experiment, path: str) -> bool:
    """Return whether the lab may change this field.

    A value from `--set` is what the user tests, and so is a shape or a time-lapse that differs from that of `cascade`.
    """
    if not (experiment.shape.capped and experiment.shape.pinned and experiment.shape.adapt) or path in experiment.user_set:
        return False
    if path in (BACKLOG, OUTAGE):
        return {BACKLOG, OUTAGE}.isdisjoint(experiment.user_set) and _time_lapse_of(experiment) == _time_lapse_of(reference())
    if path.startswith("shape."):
        return read_field(experiment, path) == read_field(reference(), path)
    return PODS not in experiment.user_set and all(fault.name != "churn-pods" for fault in experiment.faults)


def read_field(experiment: Experiment, path: str) -> float:
    """Return the value of a numeric field, such as `workload.pods`."""
    return float(functools.reduce(getattr, path.split("."), experiment))  # type: ignore[arg-type]


def _time_lapse_of(experiment: Experiment) -> tuple[float, ...] | None:
    lapse = experiment.time_lapse
    return (lapse.begin_s, lapse.return_s, lapse.backlog_s, experiment.outage_s) if lapse else None


def _write_field(fields: Any, location: tuple[str | int, ...], value: float) -> None:
    for key in location[:-1]:
        fields = fields[key]
    fields[location[-1]] = value
