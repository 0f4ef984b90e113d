"""Counts the members of Consul's gossip pool that fail, leave or join.

Each Consul agent is a *member* of the pool, and is *gone* if its state is failed or left. The
history has one server's view of the pool: a `member_change` event for each change of state, and
sampled counts such as `members_alive`.

A departure is *orderly* if the member left gracefully or someone deleted its pod. Otherwise the
member is *lost*. A change is *planned* if a fault of the experiment replaced exactly that pod.
"""

import math
from bisect import bisect_right
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from operator import attrgetter, itemgetter
from statistics import median_low

from lab.checkers.periods import Period, PeriodCounter
from lab.checkers.poison import first_arrival_at_s
from lab.checkers.run_times import RunTimes
from lab.checkers.series import samples_between, steady_values
from lab.core.agents import pod_of_member
from lab.history.history import Event, History, Sample
from lab.history.pod_changes import PodChange, find_pod_changes

GONE_STATES = ("failed", "left")
CHURN_WINDOW_S = 20
"""Changes are counted in this window. A wrongly suspected member is gone about as long."""
SAMPLE_TIME_TOLERANCE_S = 0.5
"""Readings within this time belong to one sample. It is half of the shortest interval."""
FALSE_POSITIVES_ALLOWED = 2.0
"""A calm pool may mark this many running members as failed, since one or two always flap."""
ORDERLY_POD_ENDS = ("update", "kill", "lab", "outside")
"""A rolling update, a fault, a step that scales the app, or a user's kubectl deleted the pod."""


@dataclass(frozen=True, slots=True)
class ChangeWithCause:
    """Holds a `member_change` event, and the end or creation of a pod that explains it, if any."""

    event: Event
    pod_change: PodChange | None

    @property
    def is_planned(self) -> bool:
        return self.pod_change is not None and self.pod_change.is_planned

    @property
    def is_orderly_departure(self) -> bool:
        was_deleted = self.pod_change is not None and self.pod_change.cause in ORDERLY_POD_ENDS
        return self.event["state"] == "left" or (self.event["state"] == "failed" and was_deleted)


def steady_pool_size(history: History, times: RunTimes) -> int:
    """Return the median number of members alive in the steady phase, or 0 without samples."""
    alive = steady_values(history.samples("members_alive"), times)
    return int(median_low(alive)) if alive else 0


def samples_of_real_pool(history: History, series: str) -> Sequence[Sample]:
    """Return the samples of a count of members, until it includes those of a stand-in."""
    first_arrival_s = first_arrival_at_s(history)
    samples = history.samples(series)
    return samples if first_arrival_s is None else samples_between(samples, 0, first_arrival_s)


def member_changes(history: History) -> Iterator[ChangeWithCause]:
    """Yield each change of a member, with the change of its pod if that explains it.

    The end of a pod explains that its members are gone. The creation of a pod explains only the
    first join of each of its members.
    """
    explained_joins: set[tuple[str, int]] = set()
    for event, pod_change in _with_latest_pod_change(history):
        is_departure = event["state"] in GONE_STATES
        if pod_change is None:
            is_explained = False
        elif pod_change.is_end:
            is_explained = is_departure
        elif is_departure:
            is_explained = False  # The pod was created, and still exists.
        else:
            join = (event["member"], pod_change.event.seq)
            is_explained = join not in explained_joins
            explained_joins.add(join)
        yield ChangeWithCause(event, pod_change if is_explained else None)


def _with_latest_pod_change(history: History) -> Iterator[tuple[Event, PodChange | None]]:
    upcoming = deque(find_pod_changes(history))
    latest_by_pod: dict[str, PodChange] = {}

    for event in history.events_of("member_change"):
        while upcoming and upcoming[0].event.seq < event.seq:
            earlier = upcoming.popleft()
            latest_by_pod[earlier.event["pod"]] = earlier
        yield event, latest_by_pod.get(pod_of_member(str(event["member"])))


def unplanned_member_changes(history: History) -> list[Event]:
    """Return the changes of members, except where a fault replaced their pod on purpose."""
    return [change.event for change in member_changes(history) if not change.is_planned]


def count_changed_members(changes: Sequence[tuple[float, str]], at_s: float) -> int:
    """Count the distinct members in the window before `at_s`, from sorted (time, member) pairs."""
    first = bisect_right(changes, at_s - CHURN_WINDOW_S, key=itemgetter(0))
    last = bisect_right(changes, at_s, key=itemgetter(0))
    return len({member for _, member in changes[first:last]})


def gone_members(history: History, times: RunTimes) -> set[str]:
    """Return the members that failed or left after the steady phase, except planned departures."""
    changes = [event for event in unplanned_member_changes(history) if times.is_judged(event.at_s)]
    return {str(event["member"]) for event in changes if event["state"] in GONE_STATES}


def gone_share(history: History, times: RunTimes) -> list[Sample]:
    """Return the gone members as a share of the steady pool. With replacements, it can exceed 1."""
    return _as_shares(_gone_counts(history), steady_pool_size(history, times))


def lost_share(history: History, times: RunTimes) -> list[Sample]:
    """Return `gone_share` without orderly departures, which Consul keeps listing as gone."""
    orderly_absences = PeriodCounter(_orderly_absences_s(history))

    lost_counts = []
    for gone in _gone_counts(history):
        orderly = orderly_absences.count_at(gone.at_s + SAMPLE_TIME_TOLERANCE_S)
        lost = None if gone.value is None else max(0, round(gone.value) - orderly)
        lost_counts.append(Sample(gone.at_s, lost))
    return _as_shares(lost_counts, steady_pool_size(history, times))


def _gone_counts(history: History) -> Iterator[Sample]:
    zero_departures = [Sample(at_s=0.0, value=0.0)]
    left_counts = history.samples("members_left") or zero_departures

    for failed in samples_of_real_pool(history, "members_failed"):
        left = _latest_value(left_counts, until_s=failed.at_s + SAMPLE_TIME_TOLERANCE_S)
        if failed.value is None or left is None:
            yield Sample(failed.at_s, None)
        else:
            yield Sample(failed.at_s, failed.value + left)


def _latest_value(samples: Sequence[Sample], until_s: float) -> float | None:
    earlier_count = bisect_right(samples, until_s, key=attrgetter("at_s"))
    return samples[earlier_count - 1].value if earlier_count else None


def _as_shares(counts: Iterable[Sample], pool_size: int) -> list[Sample]:
    return [
        count if count.value is None else Sample(count.at_s, count.value / max(1, pool_size))
        for count in counts
    ]


def _orderly_absences_s(history: History) -> list[Period]:
    """Return the periods in which a member was gone after an orderly departure.

    After an unplanned departure, a member still counts as lost for `CHURN_WINDOW_S`. If it leaves
    at 100 s and rejoins at 150 s, its absence is (120, 150). It has none if it rejoins at 110 s.
    """
    absences_s: list[Period] = []
    absent_from_s: dict[str, float] = {}  # The absences that have not ended yet, by member.
    for change in member_changes(history):
        member = change.event["member"]
        at_s = change.event.at_s

        if change.is_orderly_departure:
            begin_s = at_s if change.is_planned else at_s + CHURN_WINDOW_S
            # If it is gone already, as when "left" follows "failed", the same absence goes on.
            absent_from_s[member] = min(begin_s, absent_from_s.get(member, begin_s))
        elif member in absent_from_s:
            begin_s = absent_from_s.pop(member)
            if begin_s <= at_s:
                absences_s.append((begin_s, at_s))

    return absences_s + [(begin_s, math.inf) for begin_s in absent_from_s.values()]
