"""Checks link 10: the bad state stays after the cause is gone (metastable failure)."""

import math
from collections.abc import Sequence
from typing import Any

from lab.checkers.links.broker_away import answered_at_s
from lab.checkers.links.log_flood import burst_end_s, drained_at_s, total_backlog
from lab.checkers.result import Link, LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import latest_time_s, samples_between, timed_values
from lab.checkers.sight import UNSEEN_AT_END, describe_gaps_at_end
from lab.core.formatting import join_with_and
from lab.experiments.links import FIRST_PLATFORM_LINK, METASTABLE_LINK
from lab.history.history import History
from lab.history.planned_losses import find_planned_losses

LINK_NUMBER = METASTABLE_LINK
LINKS_THAT_MUST_RECOVER = tuple(link for link in range(FIRST_PLATFORM_LINK, 100) if link != LINK_NUMBER)
"""These links must recover, including any that are added later."""
STALLED_S = 60.0
"""A backlog that has not shrunk for this long is no longer a flood. Chosen: Filebeat's longest pause between two retries."""


def check(history: History, times: RunTimes, earlier: Sequence[LinkResult]) -> LinkResult:
    """The link fires when a link from 3 on has fired and not recovered `metastable_after_s` after the measured end of the flood."""
    effects = [result for result in earlier if result.link in LINKS_THAT_MUST_RECOVER]
    lost_until_the_end = find_planned_losses(history) and not history.experiment.recovery_s
    if lost_until_the_end or (times.release_s is None and had_fault(history)):
        return LINK.result("unknown", "no fault was healed before the run ended")
    if not _had_trigger(history, times):
        return _judge_without_trigger(effects)
    if (ended_s := trigger_ended_at_s(history, times)) is None:
        return LINK.result("unknown", "the broker did not answer again before the run ended")
    return _judge_after_trigger(history, times, effects, ended_s)


def _judge_after_trigger(history: History, times: RunTimes, effects: Sequence[LinkResult], ended_s: float) -> LinkResult:
    fired = [result for result in effects if result.status == "fired"]
    is_failing = any(result.recovered_at_s is None for result in fired)
    if (gone := _cause_gone(history, times, ended_s)) is None:
        if fired and (gaps := describe_gaps_at_end(history, times, "log_backlog_bytes", total_backlog(history))):
            return LINK.result("unknown", f"the end of the flood is unknown, because {gaps}")
        if is_failing:
            return LINK.result("unknown", "the run ended before the backlog of logs had drained")
        return _judge_calm(effects, {"still_out": []})
    gone_s, event = gone
    judged_s, when = gone_s + history.experiment.metastable_after_s, f"{history.experiment.metastable_after_s:.0f} s after {event}"
    evidence: dict[str, Any] = {"cause_gone_at_s": gone_s, "judged_at_s": judged_s}
    if judged_s > times.end_s and is_failing:
        advice = "; to watch for a recovery, run it without --stop-early" if history.experiment.stop_early else ""
        return LINK.result("unknown", f"the run ended {math.ceil(judged_s - times.end_s)} s too early to tell{advice}", evidence=evidence)
    later = [result for result in fired if (result.fired_at_s or 0.0) > judged_s]
    out = [r for r in fired if r not in later and UNSEEN_AT_END not in r.evidence and (r.recovered_at_s or math.inf) > judged_s]
    evidence["still_out"] = [result.link for result in out]
    if not out:
        late = join_with_and([f"link {result.link}" for result in later])
        return _judge_calm(effects, evidence, f"{when}, all links from 3 on were steady, but {late} fired later" if later else "")
    evidence["explained_by"] = evidence["still_out"]
    back_s = latest_time_s([result.recovered_at_s for result in out])
    reason = f"{when}, these links had not recovered: {', '.join(f'{result.link} ({result.title})' for result in out)}"
    return LINK.result("fired", reason, fired_at_s=judged_s, peak=float(len(out)), recovered_at_s=back_s, evidence=evidence)


def _judge_calm(effects: Sequence[LinkResult], evidence: dict[str, Any], reason: str = "") -> LinkResult:
    """Return a quiet result, unless a link could not be judged or its recovery was not measured."""
    if unknown := [r.link for r in effects if r.status == "unknown" or (r.status == "fired" and UNSEEN_AT_END in r.evidence)]:
        return LINK.result("unknown", f"links {unknown} are unknown", evidence=evidence)
    if first_failure_s(effects) is None:
        reason = "no link from 3 on fired"
    return LINK.result("quiet", reason or "all links from 3 on returned to their steady range in time", peak=0.0, evidence=evidence)


def _cause_gone(history: History, times: RunTimes, ended_s: float) -> tuple[float, str] | None:
    """Return the time from which the platform must recover and what happened then, or None while the backlog is draining."""
    if (drained_s := drained_at_s(history, times, ended_s) if history.experiment.workload.logging else ended_s) is not None:
        return drained_s, "the flood had ended" if drained_s > ended_s else "the cause was gone"
    points = timed_values(samples_between(total_backlog(history), ended_s, times.end_s))
    earlier = [size for at_s, size in points if at_s <= points[-1][0] - STALLED_S]
    if not earlier or points[-1][1] < earlier[-1]:
        return None
    return min(points, key=lambda point: point[1])[0], "the backlog of logs had stopped draining"


def decided_at_s(history: History, times: RunTimes) -> float | None:
    """Return the time until which a run must last to decide this link, or None while Kafka is away or the backlog is draining.

    If the run has nothing to recover from, or no probe for Kafka's return, waiting decides nothing, so this is the end of the steady phase.
    """
    if not _had_trigger(history, times) or (history.experiment.workload.logging and not history.targets("kafka_answer_ms")):
        return times.steady_end_s
    ended_at_s = trigger_ended_at_s(history, times)
    gone = None if ended_at_s is None else _cause_gone(history, times, ended_at_s)
    return None if gone is None else gone[0] + history.experiment.metastable_after_s


def _had_trigger(history: History, times: RunTimes) -> bool:
    return times.release_s is not None or history.first_event("locust", profile="flood") is not None


def _judge_without_trigger(effects: Sequence[LinkResult]) -> LinkResult:
    if any(result.status == "fired" and result.recovered_at_s is None for result in effects):
        return LINK.result("unknown", "links were out of their steady range at the end, but their cause was not injected and may still act")
    return LINK.result("quiet", "there was no fault and no flood to recover from")


def first_failure_s(links: Sequence[LinkResult]) -> float | None:
    """Return when the first of the `LINKS_THAT_MUST_RECOVER` fired, or None if none did."""
    return min((link.fired_at_s for link in links if link.link in LINKS_THAT_MUST_RECOVER and link.fired_at_s is not None), default=None)


def trigger_ended_at_s(history: History, times: RunTimes) -> float | None:
    """Return when Kafka answered again and any synthetic burst was over, or None if it never did. Without Kafka, return the last heal."""
    released_s = times.from_release_s
    if not history.experiment.workload.logging:
        return released_s
    answered_s = answered_at_s(history, released_s)
    return None if answered_s is None else max(answered_s, burst_end_s(history, times))


def had_fault(history: History) -> bool:
    """Return whether any fault was injected. Remedies have the same kind of events, but do not count."""
    return any(not fault.is_remedy for fault in history.faults)


LINK = Link(
    number=LINK_NUMBER,
    title="Does not calm down",
    short="no calm",
    measure="links from 3 on still out of their steady range after the cause is gone",
    unit="links",
    causes=LINKS_THAT_MUST_RECOVER,
    check=None,
    describe=None,
)
