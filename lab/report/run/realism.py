"""Says in one line what was simulated and what was exaggerated in a run.

The line is part of the overview, so that it stays with the picture when that is saved or shown to a
room. The report's section on the real system has the whole list.
"""

from lab.checkers.run_times import RunTimes
from lab.checkers.series import peak_value
from lab.checkers.system_cpu import margin_of_app_nodes
from lab.core.formatting import join_with_and, pluralize
from lab.core.margin import LOW_MARGIN
from lab.history.history import History


def describe_realism(history: History, times: RunTimes | None) -> str:
    """Return up to two sentences, on what was simulated and on what was exaggerated."""
    if history.is_simulated:
        return "Simulated: every figure comes from a model, and no real program ran."

    members = round(peak_value(history.samples("stand_in_members_total")) or 0)
    if members:
        simulated = f"Simulated: a program sent {pluralize(members, 'gossip member')}."
    else:
        simulated = "Real programs ran at a small scale, under simulated load."

    exaggerations = _list_exaggerations(history, times)
    if not exaggerations:
        return simulated
    return f"{simulated} Exaggerated: {join_with_and(exaggerations)}."


def _list_exaggerations(history: History, times: RunTimes | None) -> list[str]:
    clauses = []

    margin = margin_of_app_nodes(history, times) if times else None
    if margin is not None and margin < LOW_MARGIN:
        clauses.append(f"the nodes' CPU margin was {margin:.2f} ({LOW_MARGIN:g} is safe)")

    caps = history.sizing.caps
    if caps and caps.consul_cap_cores:
        clauses.append("Consul's CPU was capped")

    # Only the lab's own cluster records its timers, and some of them are always shortened.
    settings = history.header.get("settings") or {}
    if settings.get("timers"):
        clauses.append("timers were shortened")
    return clauses
