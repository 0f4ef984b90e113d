"""Measures how a gossip pool recovers after a fault has killed agents.

A *phantom* is a dead member that the pool lists as alive again. A *false positive* (FP) is a
running member that the pool marks as failed. The pool is *restless* until it behaves as in the
steady phase, and *calm* once that has lasted. These figures compare runs, such as those with two
versions of Consul, and do not affect the verdict. The models' fields are those of verdict.json.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator
from itertools import pairwise
from statistics import fmean
from typing import NamedTuple

from pydantic import Field

from lab.checkers.members import FALSE_POSITIVES_ALLOWED, count_changed_members, steady_pool_size
from lab.checkers.periods import Period
from lab.checkers.result import VerdictPart
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    Series,
    attempted_samples,
    by_target,
    latencies_ms,
    percentile,
    present_values,
    samples_between,
    steady_peak,
    timed_values,
)
from lab.core.agents import parse_member_name
from lab.faults.effects import Effect
from lab.history.history import Event, History

EXTRA_MEMBER_CHANGES_MAX = 1
"""A calm window may have this many more changes than a steady one, as a large pool always flaps."""
PRESENT_MEMBERS_SHARE_MIN = 0.9
"""A calm pool needs this share of its members, since an almost empty one has no changes either."""
CALM_S_MIN = 30.0
"""The pool must stay calm for longer than the pause between two waves of phantoms."""
FINAL_WINDOW_S = 60.0
"""The figures for the end of a run cover this time, which has at least twelve samples."""
SAMPLE_GAP_S_MAX = 15.0
"""A sample counts for at most the interval plus the time-out of the slowest probe."""

# These series count false positives as one server, random agents, and healthy agents see them.
SERVER_FP_SERIES = "gossip_false_positives"
ANY_AGENT_FP_SERIES = "gossip_fp"
HEALTHY_AGENT_FP_SERIES = "gossip_fp_minus"

MISSING_MEMBERS_SERIES = "gossip_missing"
DROPPED_MESSAGES_SERIES = "gossip_handoff_dropped"


class MemberTime(VerdictPart):
    """Counts running members that were marked as failed, or not known as alive, after the last
    kill.
    """

    peak: float
    member_s: float = Field(description="member-seconds: number of members times duration")
    at_end: float | None = Field(
        description="mean number in the last 60 s of the run; null if not measured"
    )


class Latency(VerdictPart):
    """Holds latencies in milliseconds. A request without an answer counts with its time-out."""

    p50: float
    p99: float
    n: int  # It counts answers and time-outs. The percentiles also include the `failed` requests.
    failed: int = Field(description="requests that were refused or answered with an error")


class Pool(VerdictPart):
    """Shows how the pool recovered. Times ending in `_at_s` are on the run clock."""

    last_kill_at_s: float
    watched_s: float = Field(description="duration of the run after the last kill")
    calm_after_s: float | None = Field(
        description="seconds from the last kill until the pool was calm: as few members change "
        "or are wrongly marked as failed as in the steady state, and at least nine tenths are "
        "present; null if it was never calm for 30 s"
    )
    restless_until_s: float | None = Field(
        None,
        description="seconds from the last kill to the last sign of instability, "
        "a lower bound for calm_after_s; null if not measured",
    )

    phantoms: int = Field(
        description="returns of members without a running process, "
        "because they were replaced or their pod was deleted"
    )
    phantom_members: int = Field(description="distinct members among the phantoms")
    waves: int = Field(description="most returns of a single phantom")
    refuted: int = Field(description="returns of members that may have been running the whole time")

    false_positives: MemberTime | None = Field(description="as one server sees it")
    false_positives_at_any: MemberTime | None = Field(
        description="FP: as random agents see it; null if not measured"
    )
    false_positives_at_healthy: MemberTime | None = Field(
        description="FP-: as healthy random agents see it; null if not measured"
    )
    missing: MemberTime | None = Field(
        None,
        description="running agents that one server does not know as alive; null if not measured. "
        "Shows trouble that false positives miss when the pool is almost empty",
    )
    handoff_dropped: int | None = Field(
        None,
        description="messages that agents dropped because their hand-off queue was full, "
        "after the steady phase; null if not measured",
    )

    # "Steady" is in the steady phase, and "after" is from the last kill to the end of the run.
    agent_reads_steady: Latency | None
    agent_reads_after: Latency | None
    agent_reads_at_end: Latency | None = Field(
        None, description="in the last 60 s of the run; null if not measured"
    )
    server_reads_steady: Latency | None
    server_reads_after: Latency | None

    throttled_steady: float | None = Field(
        None,
        description="share of scheduler periods in which a node with agents was CPU-throttled, "
        "mean of these nodes; null if not measured",
    )
    throttled_at_end: float | None = Field(
        None, description="the same in the last 60 s of the run; null if not measured"
    )


def measure_pool_recovery(history: History, times: RunTimes) -> Pool | None:
    """Compute the figures, or return None unless the run went on after agents had been killed."""
    # Such a fault keeps killing agents until it is healed.
    kills = history.faults_with(Effect.AGENTS_LOST)
    last_kill_s = max((kill.healed_s for kill in kills if "healed" in kill.changes), default=None)
    if last_kill_s is None or last_kill_s >= times.end_s:
        return None

    steady = times.steady_period_s
    after_kills = (last_kill_s, times.end_s)
    at_end = (max(last_kill_s, times.end_s - FINAL_WINDOW_S), times.end_s)

    watched_s = round(times.end_s - last_kill_s, 3)
    restless_for_s = _restless_for_s(history, times, last_kill_s)
    is_calm = restless_for_s is not None and restless_for_s <= watched_s - CALM_S_MIN

    rejoins = [join for join in _find_rejoins(history) if last_kill_s <= join.at_s <= times.end_s]
    phantoms = [join.member for join in rejoins if join.is_phantom]
    rejoins_by_phantom = Counter(phantoms)
    return Pool(
        last_kill_at_s=last_kill_s,
        watched_s=watched_s,
        calm_after_s=restless_for_s if is_calm else None,
        restless_until_s=restless_for_s,
        phantoms=len(phantoms),
        phantom_members=len(rejoins_by_phantom),
        waves=max(rejoins_by_phantom.values(), default=0),
        refuted=len(rejoins) - len(phantoms),
        false_positives=_member_time(history, SERVER_FP_SERIES, after_kills),
        false_positives_at_any=_member_time(history, ANY_AGENT_FP_SERIES, after_kills),
        false_positives_at_healthy=_member_time(history, HEALTHY_AGENT_FP_SERIES, after_kills),
        missing=_member_time(history, MISSING_MEMBERS_SERIES, after_kills),
        handoff_dropped=_dropped_messages(history, times),
        agent_reads_steady=_latency(history, "agent_read_ms", steady),
        agent_reads_after=_latency(history, "agent_read_ms", after_kills),
        agent_reads_at_end=_latency(history, "agent_read_ms", at_end),
        server_reads_steady=_latency(history, "consul_read_ms", steady),
        server_reads_after=_latency(history, "consul_read_ms", after_kills),
        throttled_steady=_mean_throttled_ratio(history, steady),
        throttled_at_end=_mean_throttled_ratio(history, at_end),
    )


# Members that come back


class _Rejoin(NamedTuple):
    member: str
    at_s: float
    is_phantom: bool


def _find_rejoins(history: History) -> Iterator[_Rejoin]:
    """Yield each change of a member from failed or left to alive."""
    gone: set[str] = set()
    deaths = _InferredDeaths()

    for event in history.events:
        deaths.observe(event)
        if event.kind != "member_change":
            continue

        name = str(event["member"])
        if event["state"] != "alive":
            gone.add(name)
        elif name in gone:
            gone.remove(name)
            is_running = event.get("living")  # Not every run records this.
            is_dead = deaths.includes(name) if is_running is None else not is_running
            yield _Rejoin(name, event.at_s, is_phantom=is_dead)


class _InferredDeaths:
    """Infers from the events so far which members have no process any more.

    A member is named `<pod>-a<slot>-<generation>`. So `app-x7k2p-a2-0` is dead once its pod is
    deleted, or its successor `app-x7k2p-a2-1` has joined.
    """

    def __init__(self) -> None:
        self._deleted_pods: set[str] = set()
        self._newest_generation: defaultdict[tuple[str, int], int] = defaultdict(int)

    def observe(self, event: Event) -> None:
        if event.kind == "pod" and event["change"] == "deleted":
            self._deleted_pods.add(str(event["pod"]))
        elif event.kind == "member_change" and event["state"] == "alive":
            member = parse_member_name(str(event["member"]))
            key = (member.pod, member.slot)
            self._newest_generation[key] = max(self._newest_generation[key], member.generation)

    def includes(self, name: str) -> bool:
        member = parse_member_name(name)
        has_successor = member.generation < self._newest_generation[member.pod, member.slot]
        return has_successor or member.pod in self._deleted_pods


# Signs of a restless pool


def _restless_for_s(history: History, times: RunTimes, last_kill_s: float) -> float | None:
    """Return the time from the last kill to the last sign of instability, if that was measured."""
    alive = samples_between(history.samples("members_alive"), last_kill_s, times.end_s)
    pool_size = steady_pool_size(history, times)
    if not alive or not pool_size:
        return None

    restless_times_s = [
        *_times_of_many_changes_s(history, times, last_kill_s),
        *_times_of_many_false_positives_s(history, times, last_kill_s),
        *_times_of_few_members_s(alive, pool_size),
    ]
    return round(max(restless_times_s, default=last_kill_s) - last_kill_s, 3)


def _times_of_many_changes_s(history: History, times: RunTimes, since_s: float) -> list[float]:
    events = [event for event in history.events_of("member_change") if event.at_s <= times.end_s]
    changes = [(event.at_s, str(event["member"])) for event in events]

    steady_times_s = [at_s for at_s, _ in changes if times.settled_s <= at_s < times.steady_end_s]
    steady_max = max((count_changed_members(changes, at_s) for at_s in steady_times_s), default=0)
    calm_max = steady_max + EXTRA_MEMBER_CHANGES_MAX

    later_times_s = [at_s for at_s, _ in changes if at_s > since_s]
    return [at_s for at_s in later_times_s if count_changed_members(changes, at_s) > calm_max]


def _times_of_many_false_positives_s(
    history: History, times: RunTimes, since_s: float
) -> list[float]:
    samples = history.samples(SERVER_FP_SERIES)
    calm_max = steady_peak(samples, times) + FALSE_POSITIVES_ALLOWED
    counts = timed_values(samples_between(samples, since_s, times.end_s))
    return [at_s for at_s, count in counts if count > calm_max]


def _times_of_few_members_s(alive: Series, pool_size: int) -> list[float]:
    calm_min = PRESENT_MEMBERS_SHARE_MIN * pool_size
    times_s = [at_s for at_s, count in timed_values(alive) if count < calm_min]
    if alive[-1].value is None:  # Without its last count, the pool is not known to be calm.
        times_s.append(alive[-1].at_s)
    return times_s


# Further figures


def _member_time(history: History, series: str, period_s: Period) -> MemberTime | None:
    """Integrate a count of members over the period. Each sample holds until the next one."""
    begin_s, end_s = period_s
    counts = timed_values(samples_between(history.samples(series), begin_s, end_s))
    if not counts:
        return None

    member_s = sum(
        count * min(next_s - at_s, SAMPLE_GAP_S_MAX)
        for (at_s, count), (next_s, _) in pairwise([*counts, (end_s, 0)])
    )

    final_counts = [count for at_s, count in counts if at_s >= end_s - FINAL_WINDOW_S]
    return MemberTime(
        peak=max(count for _, count in counts),
        member_s=round(member_s, 1),
        at_end=round(fmean(final_counts), 1) if final_counts else None,
    )


def _dropped_messages(history: History, times: RunTimes) -> int | None:
    """Return how much the nodes' counters of dropped messages grew since the steady phase."""
    increases = []
    for samples in by_target(history.samples(DROPPED_MESSAGES_SERIES)).values():
        counts = timed_values(sample for sample in samples if sample.at_s <= times.end_s)
        if not counts:
            continue

        steady_counts = [count for at_s, count in counts if at_s < times.steady_end_s]
        count_before = steady_counts[-1] if steady_counts else 0
        _, last_count = counts[-1]
        increases.append(last_count - count_before)
    return round(sum(increases)) if increases else None


def _mean_throttled_ratio(history: History, period_s: Period) -> float | None:
    # The dropped messages come from the agents' logs, so only nodes with agents have that series.
    agent_nodes = set(history.targets(DROPPED_MESSAGES_SERIES))
    samples = samples_between(history.samples("node_throttled_ratio"), *period_s)
    ratios = present_values(sample for sample in samples if sample.target in agent_nodes)
    return round(fmean(ratios), 3) if ratios else None


def _latency(history: History, series: str, period_s: Period) -> Latency | None:
    values_ms = present_values(samples_between(latencies_ms(history, series), *period_s))
    if not values_ms:
        return None

    requests = samples_between(attempted_samples(history, series), *period_s)
    failed = sum(request.value is None and not request.timed_out for request in requests)
    return Latency(
        p50=percentile(values_ms, 0.5),
        p99=percentile(values_ms, 0.99),
        n=len(values_ms) - failed,
        failed=failed,
    )
