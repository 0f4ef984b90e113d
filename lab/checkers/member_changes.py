"""Separates the changes of the gossip pool that follow from replacing pods on purpose from those that show a problem."""

import math
from bisect import bisect_right
from collections.abc import Iterator, Sequence

from lab.checkers.gossip_waves import GONE_STATES
from lab.checkers.pod_changes import PodChange, find_pod_changes
from lab.core.agents import pod_of_member
from lab.history.history import Event, History


def unplanned_member_changes(history: History) -> list[Event]:
    """Return the changes of members, without the first join and the departure of those that the lab's rolling update replaced."""
    return [event for event, pod in _changes_with_pod_change(history) if pod is None or pod.cause != "update"]


def count_orderly_departures(history: History, moments_s: Sequence[float], after_s: float) -> list[int]:
    """Count for each moment the members that have been gone for `after_s`, and that left gracefully or whose pod was deleted without an
    eviction. Those of the rolling update count at once.
    """
    begins_s, ends_s = [], []
    counted_from_s: dict[str, float] = {}
    for event, pod in _changes_with_pod_change(history):
        member = event["member"]
        if (begin_s := counted_from_s.pop(member, math.inf)) <= event.at_s:
            begins_s.append(begin_s)
            ends_s.append(event.at_s)
        cause = pod.cause if pod else None
        if event["state"] == "left" or (event["state"] == "failed" and cause in ("update", "lab", "outside")):
            counted_from_s[member] = min(begin_s, event.at_s + (0.0 if cause == "update" else after_s))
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
