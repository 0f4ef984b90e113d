"""Measures how a gossip pool recovers after agents were killed: time until calm, returning members, false positives.

These figures compare arms, such as Consul versions or pool sizes. They do not affect the links.
"""

from collections import Counter
from statistics import fmean

from pydantic import Field

from lab.checkers.links.gossip_churn import FALSE_POSITIVES_ALLOWED, count_changed_members, steady_pool_size
from lab.checkers.result import VerdictPart
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    attempted_samples,
    by_target,
    latencies_ms,
    percentile,
    present_values,
    samples_between,
    steady_values,
    timed_values,
)
from lab.core.agents import parse_member_name
from lab.faults.effects import Effect
from lab.history.history import Event, History

EXTRA_MEMBER_CHANGES_MAX = 1
"""The pool still counts as calm if this many more members change in a window than in the steady state, because a large pool always flaps
a little."""
PRESENT_MEMBERS_SHARE_MIN = 0.9
"""A calm pool must have this share of its steady members, because an almost empty pool has no changes either."""
SETTLED_AFTER_S = 30.0
"""The pool must stay calm for this many seconds, which is longer than the pause between two waves."""
SERVER_FP_SERIES, ANY_AGENT_FP_SERIES, HEALTHY_AGENT_FP_SERIES = "gossip_false_positives", "gossip_fp", "gossip_fp_minus"
"""These series count running members that are marked as failed, as seen by one server, by random agents, and by healthy agents."""
MISSING_MEMBERS_SERIES = "gossip_missing"
FINAL_WINDOW_S = 60.0
"""The figures for the end of a run cover this many seconds, which gives at least twelve samples."""
DROPPED_MESSAGES_SERIES = "gossip_handoff_dropped"
SAMPLE_GAP_S_MAX = 15.0
"""A sample counts for at most this many seconds, which is the interval plus the time-out of the slowest probe."""


class MemberTime(VerdictPart):
    """Counts running members that were marked as failed, or not known as alive, after the last kill."""

    peak: float
    member_s: float = Field(description="member-seconds: number of members times duration")
    at_end: float | None = Field(description="mean number in the last 60 s of the run; null if not measured")


class Latency(VerdictPart):
    """Holds latencies in milliseconds. A request without an answer counts with its time-out."""

    p50: float
    p99: float
    n: int
    failed: int = Field(description="requests that were refused or answered with an error")


class Pool(VerdictPart):
    """Shows how the pool recovered. Times ending in `_at_s` are on the run clock."""

    last_kill_at_s: float
    watched_s: float = Field(description="duration of the run after the last kill")
    calm_after_s: float | None = Field(
        description="seconds from the last kill until the pool was calm: as few members change or are wrongly marked as failed "
        "as in the steady state, and at least nine tenths are present; null if it was never calm for 30 s"
    )
    restless_until_s: float | None = Field(
        None, description="seconds from the last kill to the last sign of instability, a lower bound for calm_after_s; null if not measured"
    )
    phantoms: int = Field(description="returns of members without a running process, because they were replaced or their pod was deleted")
    phantom_members: int = Field(description="distinct members among the phantoms")
    waves: int = Field(description="most returns of a single phantom")
    refuted: int = Field(description="returns of members that may have been running the whole time")
    false_positives: MemberTime | None = Field(description="as one server sees it")
    false_positives_at_any: MemberTime | None = Field(description="FP: as random agents see it; null if not measured")
    false_positives_at_healthy: MemberTime | None = Field(description="FP-: as healthy random agents see it; null if not measured")
    missing: MemberTime | None = Field(
        None,
        description="running agents that one server does not know as alive; null if not measured. "
        "Shows trouble that false positives miss when the pool is almost empty",
    )
    handoff_dropped: int | None = Field(
        None,
        description="messages that agents dropped because their hand-off queue was full, after the steady phase; null if not measured",
    )
    agent_reads_steady: Latency | None
    agent_reads_after: Latency | None
    agent_reads_at_end: Latency | None = Field(None, description="in the last 60 s of the run; null if not measured")
    server_reads_steady: Latency | None
    server_reads_after: Latency | None
    throttled_steady: float | None = Field(
        None,
        description="share of scheduler periods in which a node with agents was CPU-throttled, mean of these nodes; null if not measured",
    )
    throttled_at_end: float | None = Field(None, description="the same in the last 60 s of the run; null if not measured")


def measure_pool_recovery(history: History, times: RunTimes) -> Pool | None:
    """Compute the figures, or return None if no agents were killed or the fault was never healed."""
    ends = [fault.healed_s for fault in history.faults_with(Effect.AGENTS_LOST) if "healed" in fault.changes]
    if not ends or max(ends) >= times.end_s:
        return None
    killed_s = max(ends)
    watched_s = round(times.end_s - killed_s, 3)
    unstable_s = _unstable_until_s(history, times, killed_s)
    phantoms, refuted = rejoined_members(history, killed_s, times.end_s)
    returned = Counter(str(event["member"]) for event in phantoms)
    return Pool(
        last_kill_at_s=killed_s,
        watched_s=watched_s,
        calm_after_s=None if unstable_s is None or unstable_s > watched_s - SETTLED_AFTER_S else unstable_s,
        restless_until_s=unstable_s,
        phantoms=returned.total(),
        phantom_members=len(returned),
        waves=max(returned.values(), default=0),
        refuted=len(refuted),
        false_positives=_sum_member_seconds(history, SERVER_FP_SERIES, killed_s, times.end_s),
        false_positives_at_any=_sum_member_seconds(history, ANY_AGENT_FP_SERIES, killed_s, times.end_s),
        false_positives_at_healthy=_sum_member_seconds(history, HEALTHY_AGENT_FP_SERIES, killed_s, times.end_s),
        missing=_sum_member_seconds(history, MISSING_MEMBERS_SERIES, killed_s, times.end_s),
        handoff_dropped=_dropped_messages(history, times),
        agent_reads_steady=_summarize_latency(history, "agent_read_ms", times.settled_s, times.steady_end_s),
        agent_reads_after=_summarize_latency(history, "agent_read_ms", killed_s, times.end_s),
        agent_reads_at_end=_summarize_latency(history, "agent_read_ms", max(killed_s, times.end_s - FINAL_WINDOW_S), times.end_s),
        server_reads_steady=_summarize_latency(history, "consul_read_ms", times.settled_s, times.steady_end_s),
        server_reads_after=_summarize_latency(history, "consul_read_ms", killed_s, times.end_s),
        throttled_steady=_mean_throttled_ratio(history, times.settled_s, times.steady_end_s),
        throttled_at_end=_mean_throttled_ratio(history, max(killed_s, times.end_s - FINAL_WINDOW_S), times.end_s),
    )


def rejoined_members(history: History, begin_s: float, end_s: float) -> tuple[list[Event], list[Event]]:
    """Return the events of members that came back in this period, in two lists: those known to be dead, and the others.

    A member is dead if it had no running process. Without that record, it is dead if its replacement has joined or its pod was deleted.
    """
    gone: set[str] = set()
    newest: dict[tuple[str, int], int] = {}
    deleted: set[str] = set()
    phantoms: list[Event] = []
    others: list[Event] = []
    for event in history.events:
        if event.kind == "pod" and event["change"] == "deleted":
            deleted.add(str(event["pod"]))
        if event.kind != "member_change":
            continue
        name = str(event["member"])
        who = parse_member_name(name)
        if event["state"] != "alive":
            gone.add(name)
            continue
        newest[who.pod, who.slot] = max(who.generation, newest.get((who.pod, who.slot), 0))
        if name in gone and begin_s <= event.at_s <= end_s:
            living = event.get("living")
            dead = who.generation < newest[who.pod, who.slot] or who.pod in deleted if living is None else not living
            (phantoms if dead else others).append(event)
        gone.discard(name)
    return phantoms, others


def _unstable_until_s(history: History, times: RunTimes, killed_s: float) -> float | None:
    """Return the seconds from the last kill to the last sign of instability, or None if no members were recorded."""
    changes = [(event.at_s, str(event["member"])) for event in history.events_of("member_change") if event.at_s <= times.end_s]
    seen = samples_between(history.samples("members_alive"), killed_s, times.end_s)
    size = steady_pool_size(history, times)
    if not seen or not size:
        return None
    usual = max((count_changed_members(changes, at_s) for at_s, _ in changes if times.settled_s <= at_s < times.steady_end_s), default=0)
    unstable_at_s = [
        at_s for at_s, _ in changes if at_s > killed_s and count_changed_members(changes, at_s) > usual + EXTRA_MEMBER_CHANGES_MAX
    ]
    false_positives = history.samples(SERVER_FP_SERIES)
    slack = max(steady_values(false_positives, times), default=0) + FALSE_POSITIVES_ALLOWED
    unstable_at_s += [at_s for at_s, count in timed_values(samples_between(false_positives, killed_s, times.end_s)) if count > slack]
    unstable_at_s += [at_s for at_s, alive in timed_values(seen) if alive < PRESENT_MEMBERS_SHARE_MIN * size]
    unstable_at_s += [point.at_s for point in seen[-1:] if point.value is None]  # A missing sample does not prove calm.
    return round(max(unstable_at_s, default=killed_s) - killed_s, 3)


def _sum_member_seconds(history: History, series: str, begin_s: float, end_s: float) -> MemberTime | None:
    counts = timed_values(samples_between(history.samples(series), begin_s, end_s))
    if not counts:
        return None
    last = [value for at_s, value in counts if at_s >= end_s - FINAL_WINDOW_S]
    ends_s = [*(at_s for at_s, _ in counts[1:]), end_s]
    total = sum(value * min(until_s - at_s, SAMPLE_GAP_S_MAX) for (at_s, value), until_s in zip(counts, ends_s, strict=True))
    return MemberTime(peak=max(value for _, value in counts), member_s=round(total, 1), at_end=round(fmean(last), 1) if last else None)


def _dropped_messages(history: History, times: RunTimes) -> int | None:
    """Return how much the nodes' counters of dropped messages grew since the steady phase."""
    grown: list[float] = []
    for points in by_target(history.samples(DROPPED_MESSAGES_SERIES)).values():
        counts = timed_values(point for point in points if point.at_s <= times.end_s)
        before = [value for at_s, value in counts if at_s < times.steady_end_s]
        grown += [counts[-1][1] - (before[-1] if before else 0)] if counts else []
    return round(sum(grown)) if grown else None


def _mean_throttled_ratio(history: History, begin_s: float, end_s: float) -> float | None:
    """Return the mean throttled share of the nodes that run agents, which are those with samples from agents' logs."""
    nodes = set(history.targets(DROPPED_MESSAGES_SERIES))
    ratios = samples_between(history.samples("node_throttled_ratio"), begin_s, end_s)
    shares = present_values(point for point in ratios if point.target in nodes)
    return round(fmean(shares), 3) if shares else None


def _summarize_latency(history: History, series: str, begin_s: float, end_s: float) -> Latency | None:
    numbers = present_values(samples_between(latencies_ms(history, series), begin_s, end_s))
    if not numbers:
        return None
    attempts = samples_between(attempted_samples(history, series), begin_s, end_s)
    failed = sum(point.value is None and not point.timed_out for point in attempts)
    return Latency(p50=percentile(numbers, 0.5), p99=percentile(numbers, 0.99), n=len(numbers) - failed, failed=failed)
