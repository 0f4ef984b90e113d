"""Counts the members of Consul's gossip pool that fail, leave or join.

Each Consul agent is a *member* of the pool. The history has one server's view of the pool: a
`member_change` event for each change of state, and sampled counts such as `members_alive`. A
member is *gone* if its state is failed or left. A departure is *planned* if a fault replaces the
member's pod on purpose, and *orderly* if the member left gracefully or its pod was deleted.
"""

import math
from bisect import bisect_right
from collections import deque
from collections.abc import Iterator, Sequence
from operator import attrgetter, itemgetter
from statistics import median_low

from lab.checkers.run_times import RunTimes
from lab.checkers.series import steady_values
from lab.core.agents import pod_of_member
from lab.history.history import Event, History, Sample
from lab.history.pod_changes import PodChange, find_pod_changes

GONE_STATES = ("failed", "left")
CHURN_WINDOW_S = 20
"""The sliding window is about as long as a false suspicion, and much shorter than the flood."""
SAMPLE_TIME_TOLERANCE_S = 0.5
"""Readings within this time belong to one sample. It is half of the shortest interval."""
FALSE_POSITIVES_ALLOWED = 2.0
"""A calm pool may mark this many running members as failed, since one or two always flap."""
DELIBERATE_POD_ENDS = ("update", "kill", "lab", "outside")
"""With these causes, a pod was deleted on purpose and not evicted."""


def steady_pool_size(history: History, times: RunTimes) -> int:
    """Return the median number of members alive in the steady phase, or 0 without samples."""
    alive = steady_values(history.samples("members_alive"), times)
    return int(median_low(alive)) if alive else 0


def changes_with_causes(history: History) -> Iterator[tuple[Event, PodChange | None]]:
    """Yield each change of a member, with the change of its pod that explains it, if any.

    The end of a pod explains that its members are gone. The creation of a pod explains only the
    first join of each of its members.
    """
    upcoming = deque(find_pod_changes(history))
    latest_by_pod: dict[str, PodChange] = {}
    explained_joins: set[tuple[str, int]] = set()

    for event in history.events_of("member_change"):
        # Catch up with the changes of pods that came before this event.
        while upcoming and upcoming[0].event.seq < event.seq:
            passed = upcoming.popleft()
            latest_by_pod[passed.event["pod"]] = passed

        pod_change = latest_by_pod.get(pod_of_member(str(event["member"])))
        is_departure = event["state"] in GONE_STATES
        if pod_change is None or pod_change.is_end != is_departure:
            yield event, None
        elif is_departure:
            yield event, pod_change
        else:
            join = (event["member"], pod_change.event.seq)
            yield event, None if join in explained_joins else pod_change
            explained_joins.add(join)


def unplanned_member_changes(history: History) -> list[Event]:
    """Return the changes of members, except where a fault replaced their pod on purpose."""
    return [event for event, cause in changes_with_causes(history) if not _is_planned(cause)]


def _is_planned(cause: PodChange | None) -> bool:
    return cause is not None and cause.is_planned


def count_changed_members(changes: Sequence[tuple[float, str]], at_s: float) -> int:
    """Count the distinct members that changed in the window before `at_s`.

    Args:
        changes: the time and the member of each change, in order of time.
        at_s: the end of the window.
    """
    first = bisect_right(changes, at_s - CHURN_WINDOW_S, key=itemgetter(0))
    last = bisect_right(changes, at_s, key=itemgetter(0))
    return len({member for _, member in changes[first:last]})


def gone_members(history: History, times: RunTimes) -> set[str]:
    """Return the members that failed or left after the steady phase, except planned departures."""
    changes = [event for event in unplanned_member_changes(history) if times.is_judged(event.at_s)]
    return {str(event["member"]) for event in changes if event["state"] in GONE_STATES}


def gone_share(history: History, times: RunTimes) -> list[Sample]:
    """Return the members that are gone at each sample, as a share of the steady pool.

    The share exceeds 1 if the members' replacements were lost too.
    """
    pool_size = max(1, steady_pool_size(history, times))
    nobody_left = [Sample(at_s=0.0, value=0.0)]
    left_counts = history.samples("members_left") or nobody_left

    shares = []
    for failed in history.samples("members_failed"):
        # Pair the count of failed members with the latest count of those that left.
        until_s = failed.at_s + SAMPLE_TIME_TOLERANCE_S
        index = bisect_right(left_counts, until_s, key=attrgetter("at_s"))
        left = left_counts[index - 1].value if index else None

        if failed.value is None or left is None:
            shares.append(Sample(failed.at_s, None))
        else:
            shares.append(Sample(failed.at_s, (failed.value + left) / pool_size))
    return shares


def lost_share(history: History, times: RunTimes) -> list[Sample]:
    """Return `gone_share` without orderly departures, which Consul lists for at least a day."""
    pool_size = max(1, steady_pool_size(history, times))
    gone_shares = gone_share(history, times)
    moments_s = [share.at_s + SAMPLE_TIME_TOLERANCE_S for share in gone_shares]
    orderly_counts = _count_orderly_departures(history, moments_s)

    shares = []
    for share, orderly in zip(gone_shares, orderly_counts, strict=True):
        if share.value is None:
            shares.append(share)
        else:
            lost = max(0, round(share.value * pool_size) - orderly)
            shares.append(Sample(share.at_s, lost / pool_size))
    return shares


def _count_orderly_departures(history: History, moments_s: Sequence[float]) -> list[int]:
    """Count for each moment the members that are gone after an orderly departure.

    Such a member counts from `CHURN_WINDOW_S` after its departure, or at once if that was planned,
    until its next change. The count at a moment is the number of these periods that have begun,
    minus the number that have ended.
    """
    begins_s = []
    ends_s = []
    counted_from_s: dict[str, float] = {}
    for event, pod_change in changes_with_causes(history):
        # Any change of the member ends its period, if that has begun.
        member = event["member"]
        begin_s = counted_from_s.pop(member, math.inf)
        if begin_s <= event.at_s:
            begins_s.append(begin_s)
            ends_s.append(event.at_s)

        was_deleted = pod_change is not None and pod_change.cause in DELIBERATE_POD_ENDS
        if event["state"] == "left" or (event["state"] == "failed" and was_deleted):
            delay_s = 0.0 if _is_planned(pod_change) else CHURN_WINDOW_S
            counted_from_s[member] = min(begin_s, event.at_s + delay_s)

    begins_s = sorted([*begins_s, *counted_from_s.values()])
    return [bisect_right(begins_s, at_s) - bisect_right(ends_s, at_s) for at_s in moments_s]
