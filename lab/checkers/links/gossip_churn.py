"""Checks link 5: many members fail, leave or join the gossip pool.

The pool's errors are counted as one server sees them: running members declared failed, and members that returned. The server is normally
a healthy member, so its false positives are the FP- of the literature; FP at any member is sampled (`gossip_fp`).
"""

import math
from bisect import bisect_right
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from operator import itemgetter
from statistics import median_low
from typing import Any

from lab.checkers.result import Link, LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    Series,
    first_target_to_reach,
    has_enough_samples,
    latest_time_s,
    peak_value,
    present_values,
    recovery_time_s,
    samples_after_steady,
    steady_range,
    steady_values,
)
from lab.core.agents import pod_of_member
from lab.core.formatting import pluralize
from lab.faults.effects import Effect
from lab.history.history import Event, History, Sample
from lab.history.pod_changes import PodChange, find_pod_changes

CHURN_WINDOW_S = 20
"""The sliding window is this many seconds long, about as long as a false suspicion lasts and much shorter than the flood."""
CHURN_SHARE_MIN = 0.10
"""This share of the pool must change within the window, or be gone at the same time. It is above normal flapping and below the loss of
one node in five."""
CHANGED_MEMBERS_MIN = 4
"""At least this many members must change, because two flapping members are already a tenth of a small pool."""
CHURN_DURATION_S_MIN = 2
"""The churn must last this many seconds, which is more than one sample."""
GONE_STATES = ("failed", "left")


def count_gossip_errors(history: History, times: RunTimes) -> dict[str, object]:
    """Return the counts after the steady phase. A count is None if the run did not record it.

    `returns` counts how often members came back after they were gone, and `waves` is the most returns of one member. `phantoms` counts
    returns of members without a running process. `false_positive_events` counts how often a running member was declared failed.
    """
    returned = Counter(str(event["member"]) for event in _rejoin_events(history) if times.is_judged(event.at_s))
    changes = times.judged_events(history, "member_change")
    recorded = any("living" in event.fields for event in history.events_of("member_change"))
    wrong = [event for event in changes if event["state"] == "failed" and event.get("living")]
    dead = [event for event in _rejoin_events(history) if times.is_judged(event.at_s) and event.get("living") is False]
    return {
        "returns": returned.total(),
        "members_returned": len(returned),
        "waves": max(returned.values(), default=0),
        "phantoms": len(dead) if recorded else None,
        "false_positive_events": len(wrong) if recorded else None,
        "members_falsely_failed": len({event["member"] for event in wrong}) if recorded else None,
        "fp_any_peak": peak_value(samples_after_steady(history.samples("gossip_fp"), times)),
        "fp_minus_peak": peak_value(samples_after_steady(history.samples("gossip_fp_minus"), times)),
    }


def _rejoin_events(history: History) -> Iterator[Event]:
    gone: set[str] = set()
    for event in history.events_of("member_change"):
        if event["state"] in GONE_STATES:
            gone.add(event["member"])
        elif event["state"] == "alive" and event["member"] in gone:
            yield event


def unplanned_member_changes(history: History) -> list[Event]:
    """Return the changes of members, without the first join and the departure of those whose pod a fault replaced on purpose."""
    return [event for event, pod in _changes_with_pod_change(history) if pod is None or not pod.is_planned]


def count_orderly_departures(history: History, moments_s: Sequence[float], after_s: float) -> list[int]:
    """Count for each moment the members that have been gone for `after_s`, and that left gracefully or whose pod was deleted without an
    eviction. Those of a planned replacement count at once.
    """
    begins_s, ends_s = [], []
    counted_from_s: dict[str, float] = {}
    for event, pod in _changes_with_pod_change(history):
        member = event["member"]
        if (begin_s := counted_from_s.pop(member, math.inf)) <= event.at_s:
            begins_s.append(begin_s)
            ends_s.append(event.at_s)
        cause = pod.cause if pod else None
        if event["state"] == "left" or (event["state"] == "failed" and cause in ("update", "kill", "lab", "outside")):
            counted_from_s[member] = min(begin_s, event.at_s + (0.0 if pod and pod.is_planned else after_s))
    begins_s = sorted([*begins_s, *counted_from_s.values()])
    return [bisect_right(begins_s, at_s) - bisect_right(ends_s, at_s) for at_s in moments_s]


def _changes_with_pod_change(history: History) -> Iterator[tuple[Event, PodChange | None]]:
    """Yield each change of a member with the change of its pod that explains it, if there is one."""
    pod_changes = find_pod_changes(history)[::-1]
    latest: dict[str, PodChange] = {}
    joined: set[tuple[str, int]] = set()
    for event in history.events_of("member_change"):
        while pod_changes and pod_changes[-1].event.seq < event.seq:
            change = pod_changes.pop()
            latest[change.event["pod"]] = change
        pod = latest.get(pod_of_member(str(event["member"])))
        if pod is None or pod.is_end != (event["state"] in GONE_STATES) or (event["member"], pod.event.seq) in joined:
            yield event, None
            continue
        if not pod.is_end:
            joined.add((event["member"], pod.event.seq))
        yield event, pod


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire when `CHURN_SHARE_MIN` of the steady pool changes within `CHURN_WINDOW_S`, or is gone at once, beyond the steady state.

    The members whose pods a fault replaces on purpose do not count, and others that left in good order count only within the window.
    """
    churn, gone = churn_share(history, times), _lost_share(history, times)
    usual = steady_range(churn, times)
    later = samples_after_steady(churn, times)
    pool = steady_pool_size(history, times)
    if usual is None or not present_values(later) or not pool:
        return LINK.result("unknown", "too few member samples")
    least = max(CHURN_SHARE_MIN, CHANGED_MEMBERS_MIN / pool)
    evidence = _collect_evidence(history, times, pool)
    common = {"steady": usual, "peak": peak_value(later), "evidence": evidence}
    gone_high = max(steady_values(gone, times), default=0.0)
    changed = first_target_to_reach(later, usual.high + least, CHURN_DURATION_S_MIN)
    lost = first_target_to_reach(samples_after_steady(gone, times), gone_high + least, CHURN_DURATION_S_MIN)
    onsets = [onset[0] for onset in (changed, lost) if onset]
    if onsets:
        back_s = _recovered_at_s(history, times, later, usual.high + least / 2, min(onsets))
        distinct = len(gone_members(history, times))
        if faults := sorted({fault.name for fault in history.faults_with(Effect.AGENTS_LOST) if fault.injected_s <= min(onsets)}):
            evidence["faults"] = faults
        evidence["explained_by"] = _causes_of_departures(history, times, min(onsets))
        evidence["includes_replacements"] = distinct > pool or _was_newcomer_lost(history, times)
        replacements = " and replacements" if evidence["includes_replacements"] else ""
        reason = f"{pluralize(distinct, 'member')}{replacements} {_departure_verb(evidence)}, in a pool of {pool:,}; "
        reason += f"up to {100 * (peak_value(later) or 0):.0f} % of it changed within {CHURN_WINDOW_S} s"
        return LINK.result("fired", reason, fired_at_s=min(onsets), recovered_at_s=back_s, **common)
    if not has_enough_samples(later):
        return LINK.result("unknown", "more than half of the member samples are missing", **common)
    reason = f"fewer than {100 * least:.0f} % of a pool of {pool} changed within {CHURN_WINDOW_S} s"
    return LINK.result("quiet", reason, **common)


def _causes_of_departures(history: History, times: RunTimes, until_s: float) -> list[int]:
    """Return the links that explain the members that were gone until then, the one that explains the most first."""
    causes: Counter[int] = Counter()
    for event, pod in _changes_with_pod_change(history):
        if event["state"] not in GONE_STATES or not times.steady_end_s <= event.at_s <= until_s + SAMPLE_TIME_TOLERANCE_S:
            continue
        if pod and pod.cause == "eviction":
            causes[4] += 1
        elif event["state"] == "failed" and event.get("living", True):  # Its agent ran, but did not answer in time.
            causes[2] += 1
    return [link for link, _ in causes.most_common()]


def churn_share(history: History, times: RunTimes) -> list[Sample]:
    """Return the share of the steady pool that changed state in the last `CHURN_WINDOW_S`, at each sample."""
    pool = max(1, steady_pool_size(history, times))
    changes = sorted((event.at_s, str(event["member"])) for event in unplanned_member_changes(history))
    alive = history.samples("members_alive")
    return [Sample(point.at_s, None if point.value is None else count_changed_members(changes, point.at_s) / pool) for point in alive]


def count_changed_members(changes: Sequence[tuple[float, str]], at_s: float) -> int:
    """Count the distinct members that changed in the window before `at_s`. `changes` must be in order of time."""
    first, last = (bisect_right(changes, moment_s, key=itemgetter(0)) for moment_s in (at_s - CHURN_WINDOW_S, at_s))
    return len({name for _, name in changes[first:last]})


def gone_members(history: History, times: RunTimes) -> set[str]:
    """Return the distinct members that failed or left after the steady phase, other than by a planned replacement."""
    changes = unplanned_member_changes(history)
    return {str(event["member"]) for event in changes if times.is_judged(event.at_s) and event["state"] in GONE_STATES}


def _was_newcomer_lost(history: History, times: RunTimes) -> bool:
    """Return whether a member that joined after the steady phase failed or left again."""
    first_states: dict[str, str] = {}
    for event in times.judged_events(history, "member_change"):
        first_states.setdefault(event["member"], event["state"])
    return any(first_states[member] not in GONE_STATES for member in gone_members(history, times))


def steady_pool_size(history: History, times: RunTimes) -> int:
    """Return the median number of members alive in the steady phase, or 0 without samples."""
    alive = steady_values(history.samples("members_alive"), times)
    return int(median_low(alive)) if alive else 0


def gone_share(history: History, times: RunTimes) -> list[Sample]:
    """Return the failed and left members as a share of the steady pool, at each sample. It exceeds 1 if replacements were lost too."""
    pool = max(1, steady_pool_size(history, times))
    leavers = history.samples("members_left") or [Sample(0.0, 0.0)]
    shares = []
    for failed in history.samples("members_failed"):
        place = bisect_right(leavers, failed.at_s + SAMPLE_TIME_TOLERANCE_S, key=lambda point: point.at_s)
        left = leavers[place - 1].value if place else None
        shares.append(Sample(failed.at_s, None if failed.value is None or left is None else (failed.value + left) / pool))
    return shares


def _lost_share(history: History, times: RunTimes) -> list[Sample]:
    """Return `gone_share` without the members that left in good order, which Consul keeps in its list for at least a day."""
    pool, gone = max(1, steady_pool_size(history, times)), gone_share(history, times)
    orderly = count_orderly_departures(history, [point.at_s + SAMPLE_TIME_TOLERANCE_S for point in gone], CHURN_WINDOW_S)
    return [
        point if point.value is None else Sample(point.at_s, max(0, round(point.value * pool) - count) / pool)
        for point, count in zip(gone, orderly, strict=True)
    ]


SAMPLE_TIME_TOLERANCE_S = 0.5
"""Readings within this time belong to one sample; it is half of the shortest interval."""


def _recovered_at_s(history: History, times: RunTimes, churn: Series, bound: float, fired_at_s: float) -> float | None:
    """Return the time from which few members change and no more are wrongly marked as failed than in the steady state.

    The number of failed members does not matter: Consul lists them for 72 h (reconnect_timeout).
    """
    false_positives = history.samples("gossip_false_positives")
    moments = [recovery_time_s(churn, bound, fired_at_s)]
    if present_values(samples_after_steady(false_positives, times)):
        slack = max(steady_values(false_positives, times), default=0.0) + FALSE_POSITIVES_ALLOWED
        moments.append(recovery_time_s(samples_after_steady(false_positives, times), slack, fired_at_s))
    return latest_time_s(moments)


FALSE_POSITIVES_ALLOWED = 2.0
"""The pool still counts as calm with this many false positives, because one or two members also flap in a steady run."""


def _collect_evidence(history: History, times: RunTimes, pool: int) -> dict[str, object]:
    return {
        "pool": pool,
        "members_gone": len(gone_members(history, times)),
        "gone_states": sorted({e["state"] for e in unplanned_member_changes(history) if times.is_judged(e.at_s)} & set(GONE_STATES)),
        "gone_share_at_once_peak": peak_value(samples_after_steady(gone_share(history, times), times)),
        "joins_per_s_peak": peak_value(samples_after_steady(history.samples("joins_per_s"), times)),
        "false_positives_peak": peak_value(samples_after_steady(history.samples("gossip_false_positives"), times)),
        "queue_intent_peak": peak_value(samples_after_steady(history.samples("serf_queue_intent"), times)),
        "health_score_peak": peak_value(samples_after_steady(history.samples("memberlist_health_score"), times)),
        **count_gossip_errors(history, times),
    }


def _departure_verb(evidence: Mapping[str, Any]) -> str:
    return " or ".join(evidence.get("gone_states") or GONE_STATES)


def _describe_churn(result: LinkResult, _: RunTimes) -> str:
    """Describe the churn. With their replacements, more members can be gone than the pool had."""
    gone, pool = result.evidence["members_gone"], result.evidence["pool"]
    members = f"{gone} gossip members and replacements" if result.evidence["includes_replacements"] else f"{gone} of {pool} gossip members"
    return f"{members} {_departure_verb(result.evidence)}"


LINK = Link(
    number=5,
    title="Gossip churns",
    short="gossip",
    measure="members that failed, left or joined in the last 20 s, as a share of the steady pool",
    unit="share",
    causes=(2, 4),
    sources=("members_alive", "members_failed"),
    shown_by=("member_change", "members_failed", "members_left", "joins_per_s"),
    check=check,
    describe=_describe_churn,
)
