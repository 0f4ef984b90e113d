"""Finds the values of an experiment that must follow when an override changes another value.

The functions read fields that are converted but not yet validated, so they skip everything that has the wrong type.
"""

from collections.abc import Collection, Iterator, Mapping
from itertools import accumulate
from typing import Any

from lab.experiments.experiment import Experiment, Workload
from lab.experiments.fields import Location
from lab.faults.fault import Action

PHASE_LENGTH_FIELDS = ("outage_s", "flood_s", "recovery_s")
BACKLOG = ("workload", "backlog_s")
_DEFAULT_HEAL_AT_S = Action.model_fields["heal_at_s"].default
_DEPENDENT_TIME_FIELDS: tuple[tuple[str, str, float | None], ...] = (
    ("faults", "heal_at_s", None),
    ("remedies", "inject_at_s", None),
    ("remedies", "heal_at_s", _DEFAULT_HEAL_AT_S),
    ("limits", "from_s", None),
    ("limits", "to_s", None),
)
"""These times move with the end of a phase if they fall exactly on it. Each entry has the list, the field and its default."""


def dependent_changes(before: Mapping[str, Any], after: Mapping[str, Any]) -> dict[Location, float]:
    """Return the new value of each field that follows the change from `before` to `after`.

    A time that is exactly at the end of a phase stays at the end of that phase. `pods_high` of `churn-pods` follows `workload.pods`.
    """
    moved: dict[Location, float] = {}
    old_ends, new_ends = _phase_ends_s(before), _phase_ends_s(after)
    if old_ends and new_ends:
        for group, name, default in _DEPENDENT_TIME_FIELDS:
            for index, entry in _numbered_list_entries(after, group):
                at_s = entry.get(name, default)
                if at_s and at_s in old_ends and (new_s := new_ends[old_ends.index(at_s)]) != at_s:
                    moved[group, index, name] = new_s
    if (pods := _workload_pod_count(after)) != _workload_pod_count(before) and isinstance(pods, int):
        moved |= {("faults", index, "pods_high"): pods for index, fault in _numbered_list_entries(after, "faults") if "pods_high" in fault}
    return moved


def ends_time_lapse(before: Mapping[str, Any], after: Mapping[str, Any], named: Collection[Location]) -> bool:
    """Return whether these overrides ask for an outage in real time: they set its length or change Kafka's faults, but not the backlog."""
    workload = after.get("workload")
    if not isinstance(workload, Mapping) or not workload.get("backlog_s") or BACKLOG in named or ("workload",) in named:
        return False
    return ("outage_s",) in named or _broker_faults(before) != _broker_faults(after)


def outage_needed_s(fields: Mapping[str, Any]) -> float | None:
    """Return the end of the last fault if it is after the outage phase, which in a time-lapse is only as long as the pause."""
    heals_s = [at_s for _, fault in _numbered_list_entries(fields, "faults") if isinstance(at_s := fault.get("heal_at_s"), int | float)]
    ends_s = _phase_ends_s(fields)
    return max(heals_s) if ends_s and heals_s and max(heals_s) > ends_s[0] else None


def _broker_faults(fields: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    return [fault for _, fault in _numbered_list_entries(fields, "faults") if str(fault.get("fault")).endswith("-broker")]


def _phase_ends_s(fields: Mapping[str, Any]) -> list[float] | None:
    lengths_s = [fields.get(name, Experiment.model_fields[name].default) for name in PHASE_LENGTH_FIELDS]
    if not all(isinstance(length_s, int | float) for length_s in lengths_s):
        return None
    return [round(end_s, 9) for end_s in accumulate(lengths_s)]


def _workload_pod_count(fields: Mapping[str, Any]) -> object:
    workload = fields.get("workload", {})
    return workload.get("pods", Workload().pods) if isinstance(workload, Mapping) else None


def _numbered_list_entries(fields: Mapping[str, Any], group: str) -> Iterator[tuple[int, Mapping[str, Any]]]:
    entries = fields.get(group)
    if isinstance(entries, list):
        yield from ((index, entry) for index, entry in enumerate(entries) if isinstance(entry, Mapping))
