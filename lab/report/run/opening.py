"""Opens the summary of a run with its trigger, and presents the trigger as the cause only if the effects followed it."""

import math
from collections.abc import Sequence

from lab.checkers.links.log_flood import broker_release_s
from lab.checkers.links.table import LINKS
from lab.checkers.run_times import RunTimes
from lab.checkers.verdict import Verdict
from lab.faults.effects import Effect
from lab.faults.table import ACTIONS
from lab.history.faults import InjectedFault
from lab.history.history import Event, History

EFFECT_DELAY_S_MAX = 60.0
"""An effect may follow from something that ended this long before it. Chosen: a starved node is lost after at most 50 s."""


def first_trigger_s(history: History, verdict: Verdict) -> float:
    """Return when the trigger that `describe_trigger` names began, or minus infinity if there is none."""
    if (away_s := verdict.link(0).fired_at_s) is not None:
        return away_s
    if burst := _log_burst(history):
        return burst.at_s
    return fault.opened_s if (fault := _first_fault(history)) else -math.inf


def describe_trigger(history: History, verdict: Verdict, times: RunTimes, first_s: float | None, pod_changes_s: Sequence[float]) -> str:
    """Return the words before the effects.

    Args:
        history: the run.
        verdict: its verdict.
        times: its main moments.
        first_s: when the first effect began, or None if there was none.
        pod_changes_s: when pods were changed by the rolling update or from outside the lab, which could explain the effects as well.
    """
    if verdict.link(0).fired_at_s is not None:
        return _describe_outage(history, verdict, times, first_s, pod_changes_s)
    burst, fault = _log_burst(history), _first_fault(history)
    early_s = 0.0 if first_s is None else first_trigger_s(history, verdict) - first_s
    if burst:
        return f"Starting {early_s:.0f} s before the log burst," if early_s > 0 else f"With {_describe_extra_lines(history)},"
    if fault is None:
        return "With no other fault," if history.faults else "Without an injected fault,"
    name = fault.name
    if early_s > 0:
        return f"Starting {early_s:.0f} s before the fault {name},"
    return f"{ACTIONS[name].agents_lost}, and" if name in ACTIONS and ACTIONS[name].agents_lost else f"With the fault {name},"


def _describe_outage(history: History, verdict: Verdict, times: RunTimes, first_s: float | None, pod_changes_s: Sequence[float]) -> str:
    """Relate the first effect to Kafka's outage. A synthetic log burst is named, so that it is not blamed on Kafka."""
    away, backlog, burst = verdict.link(0), verdict.link(1), _log_burst(history)
    away_s, outage = first_trigger_s(history, verdict), f"Kafka's outage of {away.peak or 0:.0f} s"
    back_s = broker_release_s(history, times) or away.recovered_at_s or math.inf
    extra = f", with {_describe_extra_lines(history)}" if burst else ""
    returned = f"When Kafka returned after {away.peak or 0:.0f} s{extra},"
    if verdict.backlog:
        returned = f"Kafka was {verdict.backlog.describe()}. When it returned{extra},"
    if first_s is None:
        return "While Kafka was away," if back_s > times.end_s else returned
    if first_s < away_s:
        return f"Starting {away_s - first_s:.0f} s before {outage},"
    has_other_cause = any(first_s - EFFECT_DELAY_S_MAX <= at_s <= first_s for at_s in pod_changes_s)
    if first_s < back_s:
        has_later_effect = _last_effect_s(verdict) >= back_s
        return f"Starting during {outage}," if has_other_cause or has_later_effect else "While Kafka was away,"
    drained_s = back_s if backlog.status != "fired" else backlog.recovered_at_s or math.inf
    loaded_until_s = max(back_s, drained_s, (times.flood_end_s or math.inf) if burst else 0.0)
    if has_other_cause or first_s > loaded_until_s + EFFECT_DELAY_S_MAX:
        return f"Starting {first_s - back_s:.0f} s after {outage},"
    return returned


def _last_effect_s(verdict: Verdict) -> float:
    """Return when the last of the links fired that the summary can name."""
    named = (result for result in verdict.links if LINKS[result.link].describe)
    return max((result.fired_at_s for result in named if result.fired_at_s is not None), default=-math.inf)


def _log_burst(history: History) -> Event | None:
    return history.first_event("locust", profile="flood")


def _describe_extra_lines(history: History) -> str:
    return f"{history.header['experiment']['workload']['flood_lines_per_s']:,.0f} extra log lines/s"


def _first_fault(history: History) -> InjectedFault | None:
    """Return the first fault that removes agents, or else any first fault but an update of the pods, which has its own sentence."""
    faults = history.faults_with(Effect.AGENTS_LOST) or [fault for fault in history.faults if Effect.PODS_UPDATED not in fault.effects]
    return faults[0] if faults else None
