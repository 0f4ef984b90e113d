"""Decides which fields of an experiment the lab may adapt to a machine, and changes them.

A *correction* is a new value for one field. For example, a machine that ships log lines faster gets
a larger `workload.backlog_s`. Corrections are computed for the *reference* experiment, `cascade`.
An experiment gets only those that its list `adaptable` names.

A *time-lapse* is a short outage (`outage_s`) in which the pods write the logs of a long one
(`workload.backlog_s`).
"""

import functools
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from operator import attrgetter
from typing import Any

from lab.core.formatting import long_duration
from lab.experiments.dependents import dependent_changes
from lab.experiments.experiment import Experiment
from lab.experiments.load import load_experiment
from lab.experiments.locations import Location, parse_location
from lab.experiments.traits import calibration_key

PODS_FIELD = "workload.pods"
REQUESTS_FIELD = "workload.requests_per_s"
WATCHES_FIELD = "workload.watches"
BACKLOG_FIELD = "workload.backlog_s"
OUTAGE_FIELD = "outage_s"
CAP_MULTIPLE_FIELD = "shape.cap_multiple"
CONSUL_MULTIPLE_FIELD = "shape.consul_cap_multiple"

SMALL_REFERENCE = "small-cascade"
"""Each of its nodes has the reference's load, so a machine that is too slow for the reference can
calibrate with it."""

_TIME_LAPSE_FIELDS = frozenset({BACKLOG_FIELD, OUTAGE_FIELD})

_PLATFORM_SECTIONS = ("components", "consul", "kafka", "clusters")
"""These sections of an experiment decide what runs beside the workload, on its own nodes."""


@dataclass(frozen=True, slots=True)
class Corrections:
    """Holds new values by field, such as `{"workload.backlog_s": 900}`."""

    values: Mapping[str, float] = field(default_factory=dict)

    def allowed_in(self, experiment: Experiment) -> "Corrections":
        """Return the corrections that the experiment allows, and that change one of its values."""
        allowed = [path for path in self.values if may_correct(experiment, path)]
        changing = [path for path in allowed if self.values[path] != read_field(experiment, path)]
        return Corrections({path: self.values[path] for path in changing})

    def kept_by_user(self, experiment: Experiment) -> list[str]:
        """Return the fields that the user has set to another value than their correction.

        The user is warned of these. The time-lapse is left out, so any outage can be chosen freely.
        """
        paths = filter(experiment.is_set_by_option, self.values.keys() - _TIME_LAPSE_FIELDS)
        return sorted(path for path in paths if self.values[path] != read_field(experiment, path))

    def apply(self, experiment: Experiment) -> Experiment:
        """Return the experiment with the allowed corrections."""
        values = self.allowed_in(experiment).values
        if not values:
            return experiment

        fields = experiment.model_dump()
        for path, value in values.items():
            _write_field(fields, parse_location(path), value)

        # A time at the end of a phase moves with that phase, as it does with `--set`.
        for location, value in dependent_changes(experiment.model_dump(), fields).items():
            _write_field(fields, location, value)

        return Experiment.model_validate(fields).with_load_record(experiment.load_record)

    def describe(self, experiment: Experiment) -> Iterator[str]:
        """Yield a clause for each change that `apply` makes to the experiment, with its reason."""
        values = self.allowed_in(experiment).values

        if PODS_FIELD in values:
            yield (
                f"{values[PODS_FIELD]:g} pods run instead of {experiment.workload.pods}, "
                "because more would need too many cores"
            )
        if CAP_MULTIPLE_FIELD in values:
            asked = experiment.shape.cap_multiple
            yield (
                f"{CAP_MULTIPLE_FIELD} is {values[CAP_MULTIPLE_FIELD]:g} instead of {asked:g}, "
                "because larger nodes would need too many cores"
            )
        if CONSUL_MULTIPLE_FIELD in values:
            yield (
                f"{CONSUL_MULTIPLE_FIELD} is {values[CONSUL_MULTIPLE_FIELD]:g}, "
                "because Consul gets more done with the same multiple on this machine"
            )
        if BACKLOG_FIELD in values:
            change = f"the outage leaves the logs of {long_duration(values[BACKLOG_FIELD])}"
            if OUTAGE_FIELD in values:
                change += f", and takes {values[OUTAGE_FIELD]:g} s"
            yield f"{change}, for a flood of about {experiment.workload.drain_s:g} s"


@functools.cache
def reference_experiment() -> Experiment:
    """Return `cascade`, the experiment for which the corrections are computed."""
    return load_experiment("cascade")


def needs_calibration(experiment: Experiment) -> bool:
    """Return whether measuring this machine's cost of a log line could change the experiment."""
    # The calibration also tells how many pods fit, but they never drop below the reference's.
    may_lose_pods = experiment.workload.pods > reference_experiment().workload.pods
    if may_lose_pods and may_correct(experiment, PODS_FIELD):
        return True
    return may_correct(experiment, BACKLOG_FIELD) or may_correct(experiment, CONSUL_MULTIPLE_FIELD)


def can_calibrate(experiment: Experiment) -> bool:
    """Return whether a run can measure the cost of a log line, which needs the reference's load."""
    has_fewer_nodes = bool(experiment.workload.app_nodes)
    reference = load_experiment(SMALL_REFERENCE) if has_fewer_nodes else reference_experiment()
    return _steady_load(experiment) == _steady_load(reference)


def _steady_load(experiment: Experiment) -> list[object]:
    platform = [getattr(experiment, section) for section in _PLATFORM_SECTIONS]
    load_settings = calibration_key(experiment)  # For example, "workload.pods=10 ...".
    return [*platform, load_settings]


def may_correct(experiment: Experiment, path: str) -> bool:
    """Return whether the lab may change this field of the experiment."""
    # Corrections are computed for nodes that have a CPU cap and are each pinned to one core. The
    # user can turn all corrections off with `shape.adapt`.
    shape = experiment.shape
    if not (shape.capped and shape.pinned and shape.adapt):
        return False

    # The backlog needs a pause that fits it, and the load per pod follows the number of pods.
    if path in _TIME_LAPSE_FIELDS:
        return _TIME_LAPSE_FIELDS.issubset(experiment.adaptable) and _pause_fills_outage(experiment)
    if path in (PODS_FIELD, REQUESTS_FIELD, WATCHES_FIELD):
        churns_pods = any(fault.name == "churn-pods" for fault in experiment.faults)
        return {PODS_FIELD, path}.issubset(experiment.adaptable) and not churns_pods
    return path in experiment.adaptable


def _pause_fills_outage(experiment: Experiment) -> bool:
    """Return whether there is a time-lapse in which `outage_s` is the length of Kafka's pause."""
    lapse = experiment.time_lapse
    return lapse is not None and (lapse.begin_s, lapse.return_s) == (0, experiment.outage_s)


def read_field(experiment: Experiment, path: str) -> float:
    """Return the value of a numeric field, such as `workload.pods`."""
    return float(attrgetter(path)(experiment))


def _write_field(fields: dict[str, Any], location: Location, value: float) -> None:
    """Set `fields["workload"]["pods"]` for the location `("workload", "pods")`."""
    *parent_keys, name = location
    group: Any = fields
    for key in parent_keys:
        group = group[key]
    group[name] = value
