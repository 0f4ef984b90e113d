"""Checks link 10 of the cascade: the failure outlasts its cause, which makes it metastable.

The *trigger* is a fault or a synthetic burst of logs. The *cause* is gone once the trigger has
ended and the backlog of logs has drained. From then on, the platform has `metastable_after_s` to
recover. The link *fires* if it does not, and is *quiet* otherwise.

This link has no probe. It is judged from the *platform links*, those from the loss of nodes (3) on.
A link whose evidence has `UNSEEN_AT_END` was not measured at the end, so it may have recovered.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from operator import itemgetter
from typing import Any

from lab.checkers.links.broker_away import answered_at_s
from lab.checkers.links.log_flood import burst_end_s, has_burst
from lab.checkers.log_backlog import LogBacklog, total_backlog
from lab.checkers.result import Link, LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import latest_time_s, samples_between, timed_values
from lab.checkers.sight import UNSEEN_AT_END, describe_gaps_at_end
from lab.core.formatting import join_with_and
from lab.experiments.links import FIRST_PLATFORM_LINK, METASTABLE_LINK
from lab.history.history import History
from lab.history.planned_losses import find_planned_losses

LINK_NUMBER_MAX = 99
LINKS_THAT_MUST_RECOVER = tuple(
    link for link in range(FIRST_PLATFORM_LINK, LINK_NUMBER_MAX + 1) if link != METASTABLE_LINK
)
"""The numbers of the platform links, including any that are added later."""
STALLED_S = 60.0
"""A backlog that has not shrunk for this long is no longer a flood. Chosen: Filebeat's longest
pause between two retries."""


@dataclass(frozen=True, slots=True)
class _CauseEnd:
    """Holds the time from which the platform must recover, and a clause for what happened then."""

    at_s: float
    clause: str


def check(history: History, times: RunTimes, earlier: Sequence[LinkResult]) -> LinkResult:
    """Fire if one of the `earlier` platform links has not recovered in time."""
    platform = [result for result in earlier if result.link in LINKS_THAT_MUST_RECOVER]

    # Nodes that a fault takes away have no time to return in a run without a recovery phase.
    nodes_stay_away = find_planned_losses(history) and not history.experiment.recovery_s
    if nodes_stay_away or (times.release_s is None and had_fault(history)):
        return LINK.result("unknown", "no fault was healed before the run ended")
    if not _had_trigger(history, times):
        return _judge_without_trigger(platform)

    trigger_end_s = _trigger_end_s(history, times)
    if trigger_end_s is None:
        return LINK.result("unknown", "the broker did not answer again before the run ended")

    cause_end = _find_cause_end(history, times, trigger_end_s)
    if cause_end is None:
        return _judge_during_flood(history, times, platform)
    return _judge_after_cause(history, times, platform, cause_end)


def _judge_without_trigger(platform: Sequence[LinkResult]) -> LinkResult:
    if not _is_failing_at_end(platform):
        return LINK.result("quiet", "there was no fault and no flood to recover from")

    reason = (
        "links were out of their steady range at the end, "
        "but their cause was not injected and may still act"
    )
    return LINK.result("unknown", reason)


def _judge_during_flood(
    history: History, times: RunTimes, platform: Sequence[LinkResult]
) -> LinkResult:
    if fired_platform_links(platform):
        gaps = describe_gaps_at_end(history, times, "log_backlog_bytes", total_backlog(history))
        if gaps:
            return LINK.result("unknown", f"the end of the flood is unknown, because {gaps}")

    if _is_failing_at_end(platform):
        return LINK.result("unknown", "the run ended before the backlog of logs had drained")
    return _quiet_unless_unseen(platform, {"still_out": []})


def _judge_after_cause(
    history: History, times: RunTimes, platform: Sequence[LinkResult], cause_end: _CauseEnd
) -> LinkResult:
    allowed_s = history.experiment.metastable_after_s
    deadline_s = cause_end.at_s + allowed_s
    evidence: dict[str, Any] = {"cause_gone_at_s": cause_end.at_s, "judged_at_s": deadline_s}

    if deadline_s > times.end_s and _is_failing_at_end(platform):
        reason = f"the run ended {math.ceil(deadline_s - times.end_s)} s too early to tell"
        if history.experiment.stop_early:
            reason += "; to watch for a recovery, run it without --stop-early"
        return LINK.result("unknown", reason, evidence=evidence)

    when = f"{allowed_s:.0f} s after {cause_end.clause}"
    fired = fired_platform_links(platform)
    failing = [result for result in fired if _was_failing_at(result, deadline_s)]
    evidence["still_out"] = [result.link for result in failing]
    if failing:
        evidence["explained_by"] = evidence["still_out"]
        names = ", ".join(f"{result.link} ({result.title})" for result in failing)
        return LINK.result(
            "fired",
            f"{when}, these links had not recovered: {names}",
            fired_at_s=deadline_s,
            peak=float(len(failing)),
            recovered_at_s=latest_time_s([result.recovered_at_s for result in failing]),
            evidence=evidence,
        )

    fired_later = [f"link {result.link}" for result in fired if _fired_after(result, deadline_s)]
    if fired_later:
        names = join_with_and(fired_later)
        reason = f"{when}, all links from 3 on were steady, but {names} fired later"
        return _quiet_unless_unseen(platform, evidence, reason)
    return _quiet_unless_unseen(platform, evidence)


def _was_failing_at(fired: LinkResult, at_s: float) -> bool:
    if _fired_after(fired, at_s) or UNSEEN_AT_END in fired.evidence:
        return False
    return not fired.recovered_at_s or fired.recovered_at_s > at_s


def _fired_after(result: LinkResult, at_s: float) -> bool:
    return result.fired_at_s is not None and result.fired_at_s > at_s


def _quiet_unless_unseen(
    platform: Sequence[LinkResult],
    evidence: dict[str, Any],
    reason: str = "all links from 3 on returned to their steady range in time",
) -> LinkResult:
    """Return a quiet result, unless a link could not be judged or its recovery was not measured."""
    unknown = []
    for result in platform:
        has_unseen_recovery = result.status == "fired" and UNSEEN_AT_END in result.evidence
        if result.status == "unknown" or has_unseen_recovery:
            unknown.append(result.link)
    if unknown:
        return LINK.result("unknown", f"links {unknown} are unknown", evidence=evidence)

    if first_failure_s(platform) is None:
        reason = "no link from 3 on fired"
    return LINK.result("quiet", reason, peak=0.0, evidence=evidence)


def _is_failing_at_end(platform: Sequence[LinkResult]) -> bool:
    return any(result.status == "fired" and result.recovered_at_s is None for result in platform)


def _had_trigger(history: History, times: RunTimes) -> bool:
    return times.release_s is not None or has_burst(history)


def _trigger_end_s(history: History, times: RunTimes) -> float | None:
    """Return when Kafka answered again and any burst was over. Without Kafka, the heal counts."""
    if not history.experiment.workload.logging:
        return times.from_release_s

    answered_s = answered_at_s(history, times.from_release_s)
    if answered_s is not None and has_burst(history):
        return max(answered_s, burst_end_s(times))
    return answered_s


def _find_cause_end(history: History, times: RunTimes, trigger_end_s: float) -> _CauseEnd | None:
    """Return the end of the cause, or None while the backlog is still draining."""
    if not history.experiment.workload.logging:
        return _CauseEnd(trigger_end_s, "the cause was gone")

    backlog = LogBacklog.from_history(history, times)
    drained_s = backlog.drained_at_s(trigger_end_s)
    if drained_s is not None:
        clause = "the flood had ended" if drained_s > trigger_end_s else "the cause was gone"
        return _CauseEnd(drained_s, clause)

    # The backlog never drained. If it has stalled, the flood ended at its lowest point.
    sizes = timed_values(samples_between(backlog.samples, trigger_end_s, times.end_s))
    if not _has_stalled(sizes):
        return None
    lowest_at_s, _ = min(sizes, key=itemgetter(1))
    return _CauseEnd(lowest_at_s, "the backlog of logs had stopped draining")


def _has_stalled(sizes: Sequence[tuple[float, float]]) -> bool:
    """Return whether the backlog ends no smaller than it was `STALLED_S` before."""
    if not sizes:
        return False
    last_s, last_size = sizes[-1]
    earlier_sizes = [size for at_s, size in sizes if at_s <= last_s - STALLED_S]
    return bool(earlier_sizes) and last_size >= earlier_sizes[-1]


def decided_at_s(history: History, times: RunTimes) -> float | None:
    """Return the time until which a run must last to decide this link.

    The result is None while Kafka is away or the backlog is draining.
    """
    # Waiting decides nothing if there is nothing to recover from, or no probe for Kafka's return.
    lacks_probe = history.experiment.workload.logging and not history.targets("kafka_answer_ms")
    if not _had_trigger(history, times) or lacks_probe:
        return times.steady_end_s

    trigger_end_s = _trigger_end_s(history, times)
    if trigger_end_s is None:
        return None

    cause_end = _find_cause_end(history, times, trigger_end_s)
    if cause_end is None:
        return None
    return cause_end.at_s + history.experiment.metastable_after_s


def fired_platform_links(links: Sequence[LinkResult]) -> list[LinkResult]:
    """Return the results of the platform links that fired."""
    fired = [result for result in links if result.status == "fired"]
    return [result for result in fired if result.link in LINKS_THAT_MUST_RECOVER]


def first_failure_s(links: Sequence[LinkResult]) -> float | None:
    """Return when the first platform link fired, or None if none did."""
    fired_at_s = [result.fired_at_s for result in links if result.link in LINKS_THAT_MUST_RECOVER]
    return min((at_s for at_s in fired_at_s if at_s is not None), default=None)


def had_fault(history: History) -> bool:
    """Return whether a fault was injected. Countermeasures are recorded alike, but do not count."""
    return any(not fault.is_remedy for fault in history.faults)


LINK = Link(
    number=METASTABLE_LINK,
    title="Does not calm down",
    short="no calm",
    measure="links from 3 on still out of their steady range after the cause is gone",
    unit="links",
    causes=LINKS_THAT_MUST_RECOVER,
    check=None,
    describe=None,
)
