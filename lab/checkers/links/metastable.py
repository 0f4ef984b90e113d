"""Checks link 10: the bad state stays after the cause is gone (metastable failure)."""

from collections.abc import Sequence
from typing import Any

from lab.checkers.links.broker_away import answered_at_s
from lab.checkers.links.nodes_not_ready import injected_nodes
from lab.checkers.result import Link, LinkResult
from lab.checkers.run_times import RunTimes, has_kafka
from lab.checkers.series import latest_time_s
from lab.checkers.sight import UNSEEN_AT_END
from lab.history.history import History

LINK_NUMBER = 10
LINKS_THAT_MUST_RECOVER = tuple(link for link in range(3, 100) if link != LINK_NUMBER)
"""These links must recover, including any that are added later. Links 0 to 2 only show the outage, the flood and its load."""


def check(history: History, times: RunTimes, earlier: Sequence[LinkResult]) -> LinkResult:
    """The link fires when a link from 3 on has not recovered `metastable_after_s` after Kafka answers and the flood is over."""
    effects = [result for result in earlier if result.link in LINKS_THAT_MUST_RECOVER]
    lost_until_the_end = injected_nodes(history) and not history.header["experiment"].get("recovery_s")
    if lost_until_the_end or (times.release_s is None and had_fault(history)):
        return LINK.result("unknown", "no fault was healed before the run ended")
    if not _had_trigger(history, times):
        return _judge_without_trigger(effects)
    ended_at_s = trigger_ended_at_s(history, times)
    if ended_at_s is None:
        return LINK.result("unknown", "the broker did not answer again before the run ended")
    judged_s = ended_at_s + _allowed_s(history)
    evidence: dict[str, Any] = {"cause_gone_at_s": ended_at_s, "judged_at_s": judged_s}
    if judged_s > times.end_s and any(result.status == "fired" and result.recovered_at_s is None for result in effects):
        advice = "; to watch for a recovery, run it without --stop-early" if history.header["experiment"].get("stop_early") else ""
        return LINK.result("unknown", f"the run ended {judged_s - times.end_s:.0f} s too early to tell{advice}", evidence=evidence)
    out = [result for result in effects if result.status == "fired" and (result.recovered_at_s is None or result.recovered_at_s > judged_s)]
    unseen, out = [result for result in out if UNSEEN_AT_END in result.evidence], [r for r in out if UNSEEN_AT_END not in r.evidence]
    evidence["still_out"] = [result.link for result in out]
    if not out:
        unknown = [result.link for result in effects if result.status == "unknown" or result in unseen]
        calm = LINK.result("quiet", "all links from 3 on returned to their steady range in time", peak=0.0, evidence=evidence)
        return LINK.result("unknown", f"links {unknown} are unknown", evidence=evidence) if unknown else calm
    back_s = latest_time_s([result.recovered_at_s for result in out])
    names = ", ".join(f"{result.link} ({result.title})" for result in out)
    reason = f"{judged_s - ended_at_s:.0f} s after the cause was gone, still out of the steady range: {names}"
    return LINK.result("fired", reason, fired_at_s=judged_s, peak=float(len(out)), recovered_at_s=back_s, evidence=evidence)


def decided_at_s(history: History, times: RunTimes) -> float | None:
    """Return the time until which a run must last to decide this link, or None while Kafka has not answered again.

    If the run has nothing to recover from, or no probe for Kafka's return, waiting decides nothing, so this is the end of the steady phase.
    """
    if not _had_trigger(history, times) or (has_kafka(history) and not history.targets("kafka_answer_ms")):
        return times.steady_end_s
    ended_at_s = trigger_ended_at_s(history, times)
    return None if ended_at_s is None else ended_at_s + _allowed_s(history)


def _had_trigger(history: History, times: RunTimes) -> bool:
    return times.release_s is not None or history.first_event("locust", profile="flood") is not None


def _allowed_s(history: History) -> float:
    return float(history.header["experiment"]["metastable_after_s"])


def _judge_without_trigger(effects: Sequence[LinkResult]) -> LinkResult:
    if any(result.status == "fired" and result.recovered_at_s is None for result in effects):
        return LINK.result("unknown", "links were out of their steady range at the end, but their cause was not injected and may still act")
    return LINK.result("quiet", "there was no fault and no flood to recover from")


def first_failure_s(links: Sequence[LinkResult]) -> float | None:
    """Return when the first of the `LINKS_THAT_MUST_RECOVER` fired, or None if none did."""
    return min((link.fired_at_s for link in links if link.link in LINKS_THAT_MUST_RECOVER and link.fired_at_s is not None), default=None)


def trigger_ended_at_s(history: History, times: RunTimes) -> float | None:
    """Return the time at which Kafka answered again and the flood was over, or None if the broker never answered. Without Kafka, return
    the time of the last heal.
    """
    released_s = times.from_release_s
    if not has_kafka(history):
        return released_s
    answered_s = answered_at_s(history, released_s)
    return None if answered_s is None else max(answered_s, times.flood_end_s or 0.0)


def had_fault(history: History) -> bool:
    """Return whether any fault was injected. Remedies have the same kind of events, but do not count."""
    faults = {fault["fault"] for fault in history.header["experiment"].get("faults", [])}
    return any(event["fault"] in faults for event in history.events_of("fault"))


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
