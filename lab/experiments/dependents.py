"""Finds the values of an experiment that must follow when another value changes.

For example, a fault that is healed at the end of the outage phase should still end with that phase
after `--set outage_s=90`. The functions here compare an experiment's fields before and after a
change. Those fields are converted but not yet validated, so values of a wrong type are skipped.
"""

from collections.abc import Collection, Iterator, Mapping
from itertools import accumulate
from typing import Any

from lab.experiments.experiment import Experiment
from lab.experiments.locations import Location
from lab.experiments.model import Workload

Fields = Mapping[str, Any]
"""The fields of an experiment, or of one entry of a list, as plain dicts, lists and scalars."""

BACKLOG = ("workload", "backlog_s")
OUTAGE = ("outage_s",)
PHASE_LENGTH_FIELDS = ("outage_s", "flood_s", "recovery_s")
CAUSES = (*((name,) for name in PHASE_LENGTH_FIELDS), ("workload", "pods"))
"""Other values follow these fields."""

_TIMES_THAT_FOLLOW_PHASES = (("faults", "heal_at_s"), ("limits", "from_s"), ("limits", "to_s"))
"""The entries of these lists have these times, in seconds after the steady phase."""


def dependent_changes(before: Fields, after: Fields) -> dict[Location, float]:
    """Return the new value of each field that follows the change from `before` to `after`.

    If `outage_s` goes from 60 to 90, the result may be `{("faults", 0, "heal_at_s"): 90}`.
    """
    return _moved_times(before, after) | _changed_pods_high(before, after)


def _moved_times(before: Fields, after: Fields) -> dict[Location, float]:
    """Keep each time that was exactly at the end of a phase at the end of that phase."""
    new_ends_s = _phase_ends_s(after)
    if new_ends_s is None or new_ends_s == _phase_ends_s(before):
        return {}

    return {
        location: new_ends_s[phase]
        for location, phase in times_at_phase_ends(after, phases_of=before)
    }


def times_at_phase_ends(fields: Fields, phases_of: Fields) -> Iterator[tuple[Location, int]]:
    """Yield each time in `fields` that ends a phase of `phases_of`, with that phase's index."""
    ends_s = _phase_ends_s(phases_of) or []
    for list_name, name in _TIMES_THAT_FOLLOW_PHASES:
        for index, entry in _list_entries(fields, list_name):
            at_s = entry.get(name)
            if at_s and at_s in ends_s:
                yield (list_name, index, name), ends_s.index(at_s)


def _changed_pods_high(before: Fields, after: Fields) -> dict[Location, float]:
    """Keep `pods_high` of a `churn-pods` fault equal to `workload.pods`, as validation requires."""
    pods = _pod_count(after)
    if pods == _pod_count(before) or not isinstance(pods, int):
        return {}

    faults = _list_entries(after, "faults")
    return {("faults", index, "pods_high"): pods for index, fault in faults if "pods_high" in fault}


def ends_time_lapse(before: Fields, after: Fields, written: Collection[Location]) -> bool:
    """Return whether a change sets the outage's length or Kafka's faults, as for real time."""
    workload = after.get("workload")
    if not isinstance(workload, Mapping) or not workload.get("backlog_s"):
        return False
    return OUTAGE in written or _broker_faults(before) != _broker_faults(after)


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
    default_times = {"inject_at_s": 0, "heal_at_s": fields.get("outage_s")}
    faults = [{**default_times, **fault} for _, fault in _list_entries(fields, "faults")]
    return [fault for fault in faults if str(fault.get("fault")).endswith("-broker")]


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
