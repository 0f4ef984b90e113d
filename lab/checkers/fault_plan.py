"""Compares each injected fault with its plan in the experiment.

A fault can begin late, end early, hit too few pods, or let packets through. The run is then milder
than its plan, and proves less if the platform holds. `lab.checkers.doubts.faults` reports each such
*shortfall* in the verdict. A *hit* is one time that a repeating fault acts, such as one kill.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from pydantic import ValidationError

from lab.checkers.run_times import RunTimes
from lab.faults.fault import Fault as FaultPlan
from lab.faults.table import FAULTS
from lab.history.experiment import StoredFault
from lab.history.faults import InjectedFault
from lab.history.history import History

START_DELAY_S_MAX = 5.0
"""A fault may begin this late. Chosen: an injection takes under a second, also on starved nodes."""
PLANNED_SHARE_MIN = 0.8
"""A fault needs this share of its length and hits. Chosen: the injection takes some of the time."""
LENGTH_TOLERANCE_S = 0.5
"""Even a short fault may lack this much. Chosen: an injection takes a few tenths of a second."""
CAUGHT_SHARE_MIN = 0.9
"""A network fault must delay or drop this share of its packets. Chosen: it misses packets only
while its queue of delayed packets is full."""


@dataclass(frozen=True, slots=True)
class Shortfall:
    """Says how a fault did less than planned, and from when on that made the run milder."""

    reason: str
    since_s: float


def find_shortfalls(history: History, times: RunTimes) -> list[Shortfall]:
    """Return the shortfalls of all injected faults, in the order of their injection."""
    shortfalls: list[Shortfall] = []
    for fault in history.faults:
        if "injected" not in fault.changes:
            continue

        if plan := _find_plan(history, fault):
            shortfalls += _compare_with_plan(fault, plan, times)
        if reason := _describe_missed_packets(fault):
            shortfalls.append(Shortfall(reason, fault.opened_s))
    return shortfalls


def _compare_with_plan(
    fault: InjectedFault, plan: FaultPlan, times: RunTimes
) -> Iterator[Shortfall]:
    subject = f"fault {plan.exclusive_name}"
    due_s = times.steady_end_s + plan.inject_at_s

    delay_s = fault.injected_s - due_s
    if delay_s > START_DELAY_S_MAX:
        yield Shortfall(f"{subject} began {delay_s:.0f} s late", due_s)

    if fault.healed_s > times.end_s:
        return  # The run ended first, and the time after its end is not judged.

    planned_s = plan.heal_at_s - plan.inject_at_s
    lasted_s = fault.healed_s - fault.injected_s
    is_cut_short = lasted_s < PLANNED_SHARE_MIN * planned_s
    if is_cut_short and planned_s - lasted_s > LENGTH_TOLERANCE_S and not plan.acts_once:
        yield Shortfall(f"{subject} lasted {lasted_s:.1f} s instead of {planned_s:g} s", due_s)

    planned_hits = len(plan.hit_times_s)
    if fault.hits < PLANNED_SHARE_MIN * planned_hits:
        yield Shortfall(f"{subject} hit pods {fault.hits} of {planned_hits} planned times", due_s)


def _describe_missed_packets(fault: InjectedFault) -> str | None:
    # The fault counts the packets that it delayed ("held"), dropped, or passed on at once.
    missed = fault.measured.get("not_held", 0)
    caught = fault.measured.get("held", 0) + fault.measured.get("dropped", 0)
    total = caught + missed
    if caught >= CAUGHT_SHARE_MIN * total:
        return None

    path = fault.measured.get("path", "its path")
    return f"fault {fault.name} on {path} missed {missed:,} of {total:,} packets"


def _find_plan(history: History, fault: InjectedFault) -> FaultPlan | None:
    """Return the experiment's entry for an injected fault. The fault's number is its index."""
    entries = history.experiment.faults
    number = fault.number
    if number is not None and number < len(entries) and entries[number].fault == fault.name:
        return _parse_plan(entries[number])
    return None


def _parse_plan(entry: StoredFault) -> FaultPlan | None:
    """Return the plan, or None if it has no times or is from an incompatible version of the lab."""
    model = FAULTS.get(entry.fault)
    settings = entry.model_dump()
    if model is None or "heal_at_s" not in settings:
        return None

    known_settings = {name: value for name, value in settings.items() if name in model.model_fields}
    try:
        return model.model_validate(known_settings)
    except ValidationError:
        return None
