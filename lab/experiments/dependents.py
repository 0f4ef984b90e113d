"""Finds the values of an experiment that must follow when an override changes another value.

For example, a fault that is healed at the end of the outage phase should still end with that phase
after `--set outage_s=90`. The functions here compare an experiment's fields before and after a
change. Those fields are converted but not yet validated, so values of a wrong type are skipped.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from itertools import accumulate
from typing import Any

from lab.experiments.experiment import Experiment
from lab.experiments.locations import Location
from lab.experiments.model import Workload
from lab.faults.fault import Action

Fields = Mapping[str, Any]
"""The fields of an experiment, or of one entry of a list, as plain dicts, lists and scalars."""

BACKLOG = ("workload", "backlog_s")
OUTAGE = ("outage_s",)
PHASE_LENGTH_FIELDS = ("outage_s", "flood_s", "recovery_s")


@dataclass(frozen=True, slots=True)
class _TimeField:
    """Names a time that each entry of a list can have, in seconds after the steady phase."""

    list_name: str
    name: str
    default_s: float | None = None


_TIMES_THAT_FOLLOW_PHASES = (
    _TimeField("faults", "heal_at_s"),
    _TimeField("remedies", "inject_at_s"),
    _TimeField("remedies", "heal_at_s", Action.model_fields["heal_at_s"].default),
    _TimeField("limits", "from_s"),
    _TimeField("limits", "to_s"),
)


def dependent_changes(before: Fields, after: Fields) -> dict[Location, float]:
    """Return the new value of each field that follows the change from `before` to `after`.

    If `outage_s` goes from 60 to 90, the result may be `{("faults", 0, "heal_at_s"): 90}`.
    """
    return _moved_times(before, after) | _changed_pods_high(before, after)


def _moved_times(before: Fields, after: Fields) -> dict[Location, float]:
    """Keep each time that was exactly at the end of a phase at the end of that phase."""
    old_ends_s = _phase_ends_s(before)
    new_ends_s = _phase_ends_s(after)
    if not old_ends_s or not new_ends_s:
        return {}

    moved: dict[Location, float] = {}
    for field in _TIMES_THAT_FOLLOW_PHASES:
        for index, entry in _list_entries(after, field.list_name):
            at_s = entry.get(field.name, field.default_s)
            if not at_s or at_s not in old_ends_s:
                continue
            new_at_s = new_ends_s[old_ends_s.index(at_s)]
            if new_at_s != at_s:
                moved[field.list_name, index, field.name] = new_at_s
    return moved


def _changed_pods_high(before: Fields, after: Fields) -> dict[Location, float]:
    """Keep `pods_high` of a `churn-pods` fault equal to `workload.pods`, as validation requires."""
    pods = _pod_count(after)
    if pods == _pod_count(before) or not isinstance(pods, int):
        return {}

    faults = _list_entries(after, "faults")
    return {("faults", index, "pods_high"): pods for index, fault in faults if "pods_high" in fault}


def ends_time_lapse(before: Fields, after: Fields, set_by_user: Collection[Location]) -> bool:
    """Return whether the overrides ask for an outage in real time instead of a time-lapse.

    They do if they set the outage's length or change Kafka's faults, but leave the backlog alone.
    """
    workload = after.get("workload")
    if not isinstance(workload, Mapping) or not workload.get("backlog_s"):
        return False
    if BACKLOG in set_by_user or ("workload",) in set_by_user:
        return False
    return OUTAGE in set_by_user or _broker_faults(before) != _broker_faults(after)


def outage_needed_s(fields: Fields) -> float | None:
    """Return the time of the last heal if that is after the outage phase, and otherwise None.

    This happens when a time-lapse ends, because its outage phase is only as long as Kafka's pause.
    """
    written_heals = [fault.get("heal_at_s") for _, fault in _list_entries(fields, "faults")]
    heals_s = [at_s for at_s in written_heals if isinstance(at_s, int | float)]
    phase_ends_s = _phase_ends_s(fields)
    if not heals_s or not phase_ends_s:
        return None

    last_heal_s = max(heals_s)
    outage_end_s = phase_ends_s[0]
    return last_heal_s if last_heal_s > outage_end_s else None


def _broker_faults(fields: Fields) -> list[Fields]:
    faults = _list_entries(fields, "faults")
    return [fault for _, fault in faults if str(fault.get("fault")).endswith("-broker")]


def _phase_ends_s(fields: Fields) -> list[float] | None:
    """Return when outage, flood and recovery end, or None if a length is not a number."""
    lengths_s = [
        fields.get(name, Experiment.model_fields[name].default) for name in PHASE_LENGTH_FIELDS
    ]
    if not all(isinstance(length_s, int | float) for length_s in lengths_s):
        return None

    # The ends are compared for equality, and 0.1 + 0.2 must equal a time written as 0.3.
    return [round(end_s, 9) for end_s in accumulate(lengths_s)]


def _pod_count(fields: Fields) -> object:
    workload = fields.get("workload", {})
    if not isinstance(workload, Mapping):
        return None
    return workload.get("pods", Workload().pods)


def _list_entries(fields: Fields, list_name: str) -> Iterator[tuple[int, Fields]]:
    """Yield each entry of a list such as `faults` with its index."""
    entries = fields.get(list_name)
    if not isinstance(entries, list):
        return

    for index, entry in enumerate(entries):
        if isinstance(entry, Mapping):
            yield index, entry
