"""Writes the opening of a run's summary, which names the trigger of the incident.

The *trigger* is Kafka's outage, or else a synthetic log burst, or else the first fault. The opening
presents the trigger as the cause ("When Kafka returned after 60 s,") only if the effects followed
it. Otherwise it only gives the order of events ("Starting 12 s before Kafka's outage of 60 s,").
"""

import math
from collections.abc import Sequence

from lab.checkers.links.broker_away import silences_s
from lab.checkers.links.link_numbers import FLOOD_LINK, KAFKA_LINK
from lab.checkers.links.log_flood import broker_release_s
from lab.checkers.links.table import LINKS
from lab.checkers.periods import Period
from lab.checkers.run_times import RunTimes
from lab.checkers.verdict import Verdict
from lab.core.formatting import long_duration
from lab.faults.effects import Effect
from lab.faults.table import FAULTS
from lab.history.faults import InjectedFault
from lab.history.history import Event, History

EFFECT_DELAY_S_MAX = 60.0
"""An effect may follow from something that ended this long before it. Chosen: a starved node is
lost after at most 50 s."""
_DURING_OUTAGE = "While Kafka was away,"


def first_trigger_s(history: History, verdict: Verdict) -> float:
    """Return when the trigger began, or minus infinity if the run has none."""
    outage_s = verdict.link(KAFKA_LINK).fired_at_s
    if outage_s is not None:
        return outage_s

    burst = _log_burst(history)
    if burst:
        return burst.at_s

    fault = _first_fault(history)
    return fault.opened_s if fault else -math.inf


def describe_trigger(
    history: History,
    verdict: Verdict,
    times: RunTimes,
    first_effect_s: float | None,
    pod_changes_s: Sequence[float],
) -> str:
    """Return the words that the summary puts before the effects.

    `first_effect_s` is None if there was no effect. `pod_changes_s` says when pods were changed by
    the rolling update or from outside the lab, which could explain the effects as well.
    """
    outage_link = verdict.link(KAFKA_LINK)
    if outage_link.fired_at_s is not None:
        # A broker that flaps has many returns, so the effects are dated from its first outage.
        released_s = broker_release_s(history, times) or math.inf
        outages = [period for period in silences_s(history, times) if period[0] < released_s]
        if len(outages) > 1:
            return _describe_repeated_outages(outages, outage_link.peak or 0, first_effect_s)
        return _describe_outage(history, verdict, times, first_effect_s, pod_changes_s)

    early_s = 0.0
    if first_effect_s is not None:
        early_s = first_trigger_s(history, verdict) - first_effect_s

    if _log_burst(history):
        if early_s > 0:
            return f"Starting {early_s:.0f} s before the log burst,"
        return f"With {_describe_extra_lines(history)},"
    return _describe_first_fault(history, early_s)


def _describe_first_fault(history: History, early_s: float) -> str:
    """Name the first fault. `early_s` is how long before it the first effect began."""
    fault = _first_fault(history)
    if fault is None:
        return "With no other fault," if history.faults else "Without an injected fault,"
    if early_s > 0:
        return f"Starting {early_s:.0f} s before the fault {fault.name},"
    if fault.name in FAULTS and FAULTS[fault.name].agents_lost:
        return f"{FAULTS[fault.name].agents_lost}, and"
    return f"With the fault {fault.name},"


def _describe_outage(
    history: History,
    verdict: Verdict,
    times: RunTimes,
    first_effect_s: float | None,
    pod_changes_s: Sequence[float],
) -> str:
    """Relate the first effect to Kafka's outage: before it, during it, upon its end, or later."""
    outage_link = verdict.link(KAFKA_LINK)
    outage = f"Kafka's outage of {outage_link.peak or 0:.0f} s"
    away_s = first_trigger_s(history, verdict)
    back_s = broker_release_s(history, times) or outage_link.recovered_at_s or math.inf

    if first_effect_s is None:
        has_returned = back_s <= times.end_s
        return _describe_kafkas_return(history, verdict) if has_returned else _DURING_OUTAGE

    if first_effect_s < away_s:
        return f"Starting {away_s - first_effect_s:.0f} s before {outage},"

    has_other_cause = any(
        first_effect_s - EFFECT_DELAY_S_MAX <= at_s <= first_effect_s for at_s in pod_changes_s
    )
    if first_effect_s < back_s:
        if has_other_cause or _last_effect_s(verdict) >= back_s:
            return f"Starting during {outage},"
        return _DURING_OUTAGE

    load_end_s = _extra_load_end_s(history, verdict, times, back_s)
    if has_other_cause or first_effect_s > load_end_s + EFFECT_DELAY_S_MAX:
        return f"Starting {first_effect_s - back_s:.0f} s after {outage},"
    return _describe_kafkas_return(history, verdict)


def _describe_repeated_outages(
    outages: Sequence[Period], longest_s: float, first_effect_s: float | None
) -> str:
    name = f"Kafka's {len(outages)} outages of up to {longest_s:.0f} s"
    away_s, back_s = outages[0]
    if first_effect_s is None:
        return f"With {name},"
    if first_effect_s < away_s:
        return f"Starting {away_s - first_effect_s:.0f} s before {name},"
    if first_effect_s < back_s:
        return f"Starting during the first of {name},"
    return f"Starting {first_effect_s - back_s:.0f} s after the first of {name},"


def _describe_kafkas_return(history: History, verdict: Verdict) -> str:
    # A synthetic log burst is named, so that its effects are not blamed on Kafka.
    burst = f", with {_describe_extra_lines(history)}" if _log_burst(history) else ""
    if verdict.backlog:
        pause_s = verdict.backlog.pause_s
        logs = f"the logs of {long_duration(verdict.backlog.written_s)}"
        return f"When Kafka returned after {pause_s:.0f} s, with {logs} waiting{burst},"

    outage_s = verdict.link(KAFKA_LINK).peak or 0
    return f"When Kafka returned after {outage_s:.0f} s{burst},"


def _extra_load_end_s(history: History, verdict: Verdict, times: RunTimes, back_s: float) -> float:
    """Return when Kafka was back, the backlog had drained and any log burst had ended."""
    ends_s = [back_s]
    backlog = verdict.link(FLOOD_LINK)
    if backlog.status == "fired":
        ends_s.append(backlog.recovered_at_s or math.inf)
    if _log_burst(history):
        ends_s.append(times.flood_end_s or math.inf)
    return max(ends_s)


def _last_effect_s(verdict: Verdict) -> float:
    """Return when the last link fired, among the links that the summary can name."""
    named = [result for result in verdict.links if LINKS[result.link].describe]
    fired_s = [result.fired_at_s for result in named if result.fired_at_s is not None]
    return max(fired_s, default=-math.inf)


def _log_burst(history: History) -> Event | None:
    return history.first_event("locust", profile="flood")


def _describe_extra_lines(history: History) -> str:
    lines_per_s = history.header["experiment"]["workload"]["flood_lines_per_s"]
    return f"{lines_per_s:,.0f} extra log lines/s"


def _first_fault(history: History) -> InjectedFault | None:
    """Return the first fault that removes Consul agents, or else the first other fault."""
    faults = history.faults_with(Effect.AGENTS_LOST)
    if not faults:
        # An update of the pods has its own sentence.
        faults = [fault for fault in history.faults if Effect.PODS_UPDATED not in fault.effects]
    return faults[0] if faults else None
