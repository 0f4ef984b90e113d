"""Compares each fault with its plan: its start, its length, its number of hits, and the share of packets that it held."""

from collections.abc import Iterator
from dataclasses import dataclass

from pydantic import ValidationError

from lab.checkers.run_times import RunTimes
from lab.faults.fault import Fault
from lab.faults.table import FAULTS
from lab.history.experiment import StoredFault
from lab.history.faults import InjectedFault
from lab.history.history import History

START_DELAY_S_MAX = 5.0
"""A fault may begin this long after its time. Chosen: an injection takes less than a second, also on starved nodes."""
PLANNED_SHARE_MIN = 0.8
"""A fault must have this share of its planned length and of its planned hits. Chosen: the injection itself takes some of the time."""
INJECTION_S = 0.5
"""Even a fault of a second or two may lack this much of its length. Chosen: an injection takes a few tenths of a second."""
HELD_SHARE_MIN = 0.9
"""A network fault must hold or drop this share of its packets. Chosen: the queue misses packets only while it is full."""


@dataclass(frozen=True, slots=True)
class Shortfall:
    """Describes one way in which a fault did clearly less than planned.

    Args:
        reason: what it did, and what was planned.
        since_s: from when on the run was milder than its plan, on the run clock.
    """

    reason: str
    since_s: float


def find_shortfalls(history: History, times: RunTimes) -> list[Shortfall]:
    """Return the shortfalls of all injected faults, in the order of their injection."""
    shortfalls: list[Shortfall] = []
    for fault in history.faults:
        if fault.is_remedy or "injected" not in fault.changes:
            continue
        if plan := _find_plan(history, fault):
            shortfalls += _compare_with_plan(fault, plan, times)
        if reason := _describe_missed_packets(fault):
            shortfalls.append(Shortfall(reason, fault.opened_s))
    return shortfalls


def _compare_with_plan(fault: InjectedFault, plan: Fault, times: RunTimes) -> Iterator[Shortfall]:
    start_s = times.steady_end_s + plan.inject_at_s
    delay_s = fault.injected_s - start_s
    if delay_s > START_DELAY_S_MAX:
        yield Shortfall(f"fault {plan.exclusive_name} began {delay_s:.0f} s late", start_s)
    if fault.healed_s > times.end_s:  # The run ended first, and the time after its end is not judged.
        return
    planned_s = plan.heal_at_s - plan.inject_at_s
    lasted_s = fault.healed_s - fault.injected_s
    if not plan.acts_once and _is_cut_short(lasted_s, planned_s):
        yield Shortfall(f"fault {plan.exclusive_name} lasted {lasted_s:.1f} s instead of {planned_s:g} s", start_s)
    planned_hits = len(plan.hit_times_s)
    if fault.hits < PLANNED_SHARE_MIN * planned_hits:
        yield Shortfall(f"fault {plan.exclusive_name} hit pods {fault.hits} of {planned_hits} planned times", start_s)


def _is_cut_short(lasted_s: float, planned_s: float) -> bool:
    return lasted_s < PLANNED_SHARE_MIN * planned_s and planned_s - lasted_s > INJECTION_S


def _describe_missed_packets(fault: InjectedFault) -> str | None:
    missed = fault.measured.get("not_held", 0)
    caught = fault.measured.get("held", 0) + fault.measured.get("dropped", 0)
    total = caught + missed
    if caught >= HELD_SHARE_MIN * total:
        return None
    return f"fault {fault.name} on {fault.measured.get('path', 'its path')} missed {missed:,} of {total:,} packets"


def _find_plan(history: History, fault: InjectedFault) -> Fault | None:
    """Return the fault as the experiment has it. Without a number, the faults of one name are paired in order of time."""
    stored = history.experiment.faults
    if fault.number is not None:
        candidates = stored[fault.number : fault.number + 1]
        return next((_parse_plan(one) for one in candidates if one.fault == fault.name), None)
    plans = [_parse_plan(one) for one in stored if one.fault == fault.name]
    in_order = sorted(filter(None, plans), key=lambda plan: plan.inject_at_s)
    earlier = sum(other.name == fault.name and other.opened_s < fault.opened_s for other in history.faults)
    return in_order[earlier] if earlier < len(in_order) else None


def _parse_plan(stored: StoredFault) -> Fault | None:
    """Return None if the settings have no times, or are those of another version of the lab that this one cannot read."""
    kind = FAULTS.get(stored.fault)
    settings = stored.model_dump()
    if kind is None or "heal_at_s" not in settings:
        return None
    try:
        return kind.model_validate({name: value for name, value in settings.items() if name in kind.model_fields})
    except ValidationError:
        return None
