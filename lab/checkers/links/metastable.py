"""Checks link 10 of the cascade (`LINK`): the failure outlasts its cause, so it is metastable.

The link *fires* if a *platform link*, one from the loss of nodes (3) on, has not recovered at the
deadline. It is *quiet* if all of them had, and *unknown* if the run cannot tell.

The deadline follows from three moments:

1. The *trigger* ends: the fault is healed, Kafka's broker answers, and any burst of logs is over.
2. The *cause* is gone: the backlog of logs that the trigger left has drained, or has stalled.
3. The *deadline* is `metastable_after_s` later.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from operator import itemgetter
from typing import Any

from lab.checkers.links.broker_away import answered_at_s
from lab.checkers.links.link_numbers import is_platform_link
from lab.checkers.links.log_flood import burst_end_s, has_burst
from lab.checkers.log_backlog import LogBacklog, total_backlog
from lab.checkers.poison import was_poisoned
from lab.checkers.result import Link, LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import latest_time_s, samples_between, timed_values
from lab.checkers.sight import UNSEEN_AT_END, describe_gaps_at_end
from lab.core.formatting import join_with_and
from lab.experiments.links import FIRST_PLATFORM_LINK, METASTABLE_LINK
from lab.history.history import History
from lab.history.planned_losses import find_planned_losses

PLATFORM_LINKS = tuple(filter(is_platform_link, range(100)))
"""The numbers of all platform links, with room for links that are added later."""
STALLED_S = 60.0
"""A backlog that has not shrunk for this long is no longer a flood. Chosen: Filebeat's longest
pause between two retries."""


@dataclass(frozen=True, slots=True)
class _CauseEnd:
    """Holds when the cause was gone, and when the platform must have recovered."""

    at_s: float
    allowed_s: float
    event: str  # What happened at `at_s`, as in "the flood had ended".

    @property
    def deadline_s(self) -> float:
        return self.at_s + self.allowed_s

    def describe_deadline(self) -> str:
        return f"{self.allowed_s:.0f} s after {self.event}"

    def as_evidence(self) -> dict[str, Any]:
        return {"cause_gone_at_s": self.at_s, "judged_at_s": self.deadline_s}


def check(history: History, times: RunTimes, earlier: Sequence[LinkResult]) -> LinkResult:
    """Follow the run from its trigger to the deadline, and judge it at the last step it reached."""
    platform = [result for result in earlier if is_platform_link(result.link)]

    if _has_lasting_fault(history, times):
        return LINK.result("unknown", "no fault was healed before the run ended")
    if not _has_healed_fault_or_burst(history, times):
        return _judge_without_trigger(platform)

    trigger_end_s = _trigger_end_s(history, times)
    if trigger_end_s is None:
        return LINK.result("unknown", "the broker did not answer again before the run ended")

    cause_end = _find_cause_end(history, times, trigger_end_s)
    if cause_end is None:
        return _judge_during_flood(history, times, platform)
    return _judge_at_deadline(history, times, platform, cause_end)


def _has_lasting_fault(history: History, times: RunTimes) -> bool:
    """Return whether a fault was never healed, or the nodes that it took had no time to return."""
    if find_planned_losses(history) and not history.experiment.recovery_s:
        return True
    return had_fault(history) and not times.has_healed_fault


def _has_healed_fault_or_burst(history: History, times: RunTimes) -> bool:
    return times.has_healed_fault or has_burst(history)


def _has_kafka(history: History) -> bool:
    return bool(history.experiment.workload.logging)


def _judge_without_trigger(platform: Sequence[LinkResult]) -> LinkResult:
    if _have_all_recovered(platform):
        return LINK.result("quiet", "there was no fault and no flood to recover from")

    reason = (
        "links were out of their steady range at the end, "
        "but their cause was not injected and may still act"
    )
    return LINK.result("unknown", reason)


def _judge_during_flood(
    history: History, times: RunTimes, platform: Sequence[LinkResult]
) -> LinkResult:
    """Judge a run that ended while its backlog was draining, and so has no deadline."""
    if fired_platform_links(platform):
        gaps = describe_gaps_at_end(history, times, "log_backlog_bytes", total_backlog(history))
        if gaps:
            return LINK.result("unknown", f"the end of the flood is unknown, because {gaps}")

    if not _have_all_recovered(platform):
        return LINK.result("unknown", "the run ended before the backlog of logs had drained")
    return _quiet_if_measured(platform, _describe_recovery(platform), {"still_out": []})


def _judge_at_deadline(
    history: History, times: RunTimes, platform: Sequence[LinkResult], cause_end: _CauseEnd
) -> LinkResult:
    missing_s = cause_end.deadline_s - times.end_s
    if missing_s > 0 and not _have_all_recovered(platform):
        reason = f"the run ended {math.ceil(missing_s)} s too early to tell"
        if history.experiment.stop_early:
            reason += "; to watch for a recovery, run it without --stop-early"
        return LINK.result("unknown", reason, evidence=cause_end.as_evidence())

    if late := _late_links(platform, cause_end.deadline_s):
        return _fired_result(late, cause_end)
    return _in_time_result(platform, cause_end)


def _late_links(platform: Sequence[LinkResult], deadline_s: float) -> list[LinkResult]:
    """Return the links that had fired, and are known not to have recovered, by the deadline."""
    late = []
    for result in fired_platform_links(platform):
        # A link that was not measured at the end has no time of recovery, but may have recovered.
        if _fired_after(result, deadline_s) or UNSEEN_AT_END in result.evidence:
            continue
        if result.recovered_at_s is None or result.recovered_at_s > deadline_s:
            late.append(result)
    return late


def _fired_result(late: Sequence[LinkResult], cause_end: _CauseEnd) -> LinkResult:
    numbers = [result.link for result in late]
    names = ", ".join(f"{result.link} ({result.title})" for result in late)
    # Poison keeps itself alive, so it is the likeliest reason why the others stay out too.
    causes = [result.link for result in sorted(late, key=was_poisoned, reverse=True)]
    poisoned = "the gossip pool was still poisoned, and " if any(map(was_poisoned, late)) else ""
    reason = f"{cause_end.describe_deadline()}, {poisoned}these links had not recovered: {names}"

    # A platform that is only slow to replace its pods misses the deadline too.
    recovered_at_s = latest_time_s([result.recovered_at_s for result in late])
    if recovered_at_s is not None:
        reason += f"; they had recovered {recovered_at_s - cause_end.deadline_s:.0f} s later"
    return LINK.result(
        "fired",
        reason,
        fired_at_s=cause_end.deadline_s,
        peak=float(len(late)),
        recovered_at_s=recovered_at_s,
        evidence={**cause_end.as_evidence(), "still_out": numbers, "explained_by": causes},
    )


def _in_time_result(platform: Sequence[LinkResult], cause_end: _CauseEnd) -> LinkResult:
    fired = fired_platform_links(platform)
    deadline_s = cause_end.deadline_s
    later = [f"link {result.link}" for result in fired if _fired_after(result, deadline_s)]
    if later:
        reason = (
            f"{cause_end.describe_deadline()}, all links from {FIRST_PLATFORM_LINK} on "
            f"were steady, but {join_with_and(later)} fired later"
        )
    else:
        reason = _describe_recovery(platform)
    return _quiet_if_measured(platform, reason, {**cause_end.as_evidence(), "still_out": []})


def _have_all_recovered(platform: Sequence[LinkResult]) -> bool:
    return all(result.recovered_at_s is not None for result in fired_platform_links(platform))


def _fired_after(result: LinkResult, at_s: float) -> bool:
    return result.fired_at_s is not None and result.fired_at_s > at_s


def _describe_recovery(platform: Sequence[LinkResult]) -> str:
    if fired_platform_links(platform):
        return f"all links from {FIRST_PLATFORM_LINK} on returned to their steady range in time"
    return f"no link from {FIRST_PLATFORM_LINK} on fired"


def _quiet_if_measured(
    platform: Sequence[LinkResult], reason: str, evidence: dict[str, Any]
) -> LinkResult:
    unknown = []
    for result in platform:
        has_unseen_recovery = result.status == "fired" and UNSEEN_AT_END in result.evidence
        if result.status == "unknown" or has_unseen_recovery:
            unknown.append(result.link)
    if unknown:
        return LINK.result("unknown", f"links {unknown} are unknown", evidence=evidence)
    return LINK.result("quiet", reason, peak=0.0, evidence=evidence)


def _trigger_end_s(history: History, times: RunTimes) -> float | None:
    """Return when Kafka answered again and any burst was over, or None if it never answered."""
    last_heal_s = times.from_release_s
    if not _has_kafka(history):
        return last_heal_s

    answered_s = answered_at_s(history, last_heal_s)
    if answered_s is not None and has_burst(history):
        return max(answered_s, burst_end_s(times))
    return answered_s


def _find_cause_end(history: History, times: RunTimes, trigger_end_s: float) -> _CauseEnd | None:
    """Return the end of the cause, or None while the backlog is still draining."""
    allowed_s = history.experiment.metastable_after_s
    if not _has_kafka(history):
        return _CauseEnd(trigger_end_s, allowed_s, "the cause was gone")

    backlog = LogBacklog.from_history(history, times)
    drained_s = backlog.drained_at_s(trigger_end_s)
    if drained_s is not None:
        event = "the flood had ended" if drained_s > trigger_end_s else "the cause was gone"
        return _CauseEnd(drained_s, allowed_s, event)

    # The backlog never drained. If it has stalled, the flood ended at its lowest point.
    sizes = timed_values(samples_between(backlog.samples, trigger_end_s, times.end_s))
    if not _has_stalled(sizes):
        return None
    lowest_at_s, _ = min(sizes, key=itemgetter(1))
    return _CauseEnd(lowest_at_s, allowed_s, "the backlog of logs had stopped draining")


def _has_stalled(sizes: Sequence[tuple[float, float]]) -> bool:
    if not sizes:
        return False
    last_s, last_size = sizes[-1]
    earlier_sizes = [size for at_s, size in sizes if at_s <= last_s - STALLED_S]
    return bool(earlier_sizes) and last_size >= earlier_sizes[-1]


def decided_at_s(history: History, times: RunTimes) -> float | None:
    """Return until when the runner must wait before it may stop early, or None if not yet known.

    That is the deadline. A run without a trigger, or without a probe for Kafka's return, never gets
    one, and may stop at any time after its steady phase.
    """
    lacks_probe = _has_kafka(history) and not history.targets("kafka_answer_ms")
    if not _has_healed_fault_or_burst(history, times) or lacks_probe:
        return times.steady_end_s

    trigger_end_s = _trigger_end_s(history, times)
    if trigger_end_s is None:
        return None
    cause_end = _find_cause_end(history, times, trigger_end_s)
    return cause_end.deadline_s if cause_end else None


def fired_platform_links(links: Sequence[LinkResult]) -> list[LinkResult]:
    """Return the results of the platform links that fired."""
    fired = [result for result in links if result.status == "fired"]
    return [result for result in fired if is_platform_link(result.link)]


def first_failure_s(links: Sequence[LinkResult]) -> float | None:
    """Return when the first platform link fired, or None if none did."""
    fired_at_s = [result.fired_at_s for result in links if is_platform_link(result.link)]
    return min((at_s for at_s in fired_at_s if at_s is not None), default=None)


def had_fault(history: History) -> bool:
    """Return whether a fault was injected."""
    return bool(history.faults)


LINK = Link(
    number=METASTABLE_LINK,
    title="Does not calm down",
    short="no calm",
    measure="links from 3 on still out of their steady range after the cause is gone",
    unit="links",
    causes=PLATFORM_LINKS,
    check=None,  # The `check` above needs the other links' results, so the judge calls it itself.
    describe=None,
)
