"""Checks link 6 of the cascade (`LINK`, at the end): Consul answers slowly, or fails to answer.

Probes read from Consul on two *routes*: through the pods' own agents, and directly at the servers.
The link *fires* if, in a sliding window on either route, the p99 reaches a threshold or too many
reads fail. Otherwise it is *quiet*. The threshold derives from the agents' reads in the steady
phase, before any fault.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Self

from lab.checkers.conditions import is_unanswered
from lab.checkers.consul_latency import (
    SLOW_READS_MIN,
    WINDOW_READS_MIN,
    capped_p99,
    p99_ms_between,
    sliding_p99,
)
from lab.checkers.consul_reads import (
    READ_TIMEOUT_MS,
    READ_WINDOW_S,
    agent_reads,
    found_no_agent,
    reads_at_servers,
    slow_threshold_ms,
)
from lab.checkers.links.link_numbers import CONSUL_LINK, EVICTION_LINK, GOSSIP_LINK, STARVATION_LINK
from lab.checkers.onset import bad_requests_onset_s
from lab.checkers.result import Link, LinkResult, Measurement, SteadyRange
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    Series,
    attempted_samples,
    failing_share,
    latencies_ms,
    latest_time_s,
    peak_after_steady,
    peak_value,
    percentile,
    periods_above,
    recovery_time_s,
    samples_after_steady,
    steady_peak,
    steady_values,
    with_timeouts_as_values,
)
from lab.core.formatting import number, pluralize
from lab.core.nodes import CAP_PERIOD_S as DEFAULT_CAP_PERIOD_S
from lab.history.history import Event, History

SLOW_P99_FACTOR = 10
"""The link fires at this multiple of the steady p99, which is clearly slow."""
RECOVERED_P99_FACTOR = 3
"""Recovery needs at most this multiple of the steady p99. The p99 of 30 reads varies twofold."""
FAILED_SHARE_MIN = 0.2
"""The link also fires if this share of a window's reads fails, as when there is no leader."""
RECOVERED_FAILED_SHARE_MAX = math.nextafter(FAILED_SHARE_MIN, 0)
"""Any smaller share counts as recovered."""
FAILED_READS_MIN = SLOW_READS_MIN
"""Single failed reads are ignored, like single slow ones."""
WINDOWS_MIN = WINDOW_READS_MIN
"""A quiet result needs this many windows after the steady phase. Each read ends one window."""

NO_LEADER_ERROR = "No cluster leader"
THROUGH_AGENTS = "through the agents"
AT_SERVERS = "at the servers"


@dataclass(frozen=True, slots=True)
class _Thresholds:
    """Holds the p99 at which the link fires, and that at which it has recovered."""

    slow_ms: float
    recovered_ms: float

    @classmethod
    def from_steady_p99(cls, history: History, steady_p99_ms: float) -> Self:
        """Multiply the steady p99 by the two factors, but stay above what users would notice.

        A CPU limit with a long CFS period stalls even a healthy node, which is not Consul's doing.
        With a period of 500 ms instead of 100 ms, a steady p99 of 600 ms counts as 200 ms.
        """
        extra_stall_ms = 1000 * (history.experiment.shape.cap_period_s - DEFAULT_CAP_PERIOD_S)
        noticeable_ms = slow_threshold_ms(history)
        return cls(
            slow_ms=max(SLOW_P99_FACTOR * (steady_p99_ms - extra_stall_ms), noticeable_ms),
            recovered_ms=max(RECOVERED_P99_FACTOR * steady_p99_ms, noticeable_ms / 2),
        )


@dataclass(frozen=True, slots=True)
class _Route:
    """Holds the reads on one route, and the figures of their windows after the steady phase."""

    name: str
    reads: Series
    p99s_ms: Series
    failed_shares: Series

    @classmethod
    def from_reads(cls, name: str, reads: Series, times: RunTimes) -> Self:
        reads = with_timeouts_as_values(reads, READ_TIMEOUT_MS)
        p99s_ms = samples_after_steady(sliding_p99(reads), times)
        failed_shares = failing_share(
            reads, READ_WINDOW_S, requests_min=WINDOW_READS_MIN, failures_min=FAILED_READS_MIN
        )
        return cls(name, reads, p99s_ms, samples_after_steady(failed_shares, times))

    def was_slow(self, slow_ms: float) -> bool:
        return bool(periods_above(self.p99s_ms, slow_ms, sustained_s=0))

    def first_bad_window_s(self, slow_ms: float) -> float | None:
        slow = periods_above(self.p99s_ms, slow_ms, sustained_s=0)
        failing = periods_above(self.failed_shares, FAILED_SHARE_MIN, sustained_s=0)
        return min((begin_s for begin_s, _ in slow + failing), default=None)

    def recovered_at_s(self, recovered_ms: float, since_s: float) -> float | None:
        fast_again_s = recovery_time_s(self.p99s_ms, recovered_ms, since_s)
        answering_again_s = recovery_time_s(self.failed_shares, RECOVERED_FAILED_SHARE_MAX, since_s)
        return latest_time_s([fast_again_s, answering_again_s])


@dataclass(frozen=True, slots=True)
class _Slowdown:
    """Holds the routes that fire the link, the time of the first bad read, and the recovery."""

    routes: list[_Route]
    onset_s: float
    recovered_at_s: float | None


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire if a window's p99 is far above the steady one, or if too many of its reads fail."""
    kept_reads = agent_reads(history)  # It drops the bad reads of pods that were gone or changing.
    agents = _Route.from_reads(THROUGH_AGENTS, kept_reads, times)
    servers = _Route.from_reads(AT_SERVERS, reads_at_servers(history), times)

    steady_ms = steady_values(agents.reads, times)
    if len(steady_ms) < WINDOW_READS_MIN:
        answered = pluralize(len(steady_ms), "answered read")
        reason = f"only {answered} in the steady phase, {WINDOW_READS_MIN} are needed"
        return LINK.result("unknown", reason)

    steady = SteadyRange(
        low=percentile(steady_ms, 0.01), high=capped_p99(steady_ms), n=len(steady_ms)
    )
    thresholds = _Thresholds.from_steady_p99(history, steady.high)
    evidence = {
        "threshold_ms": round(thresholds.slow_ms, 1),
        "p99_ms_steady": percentile(steady_ms, 0.99),
        **_summarize_later_reads(history, times, kept_reads),
        "failed_share_peak": peak_value([*agents.failed_shares, *servers.failed_shares]),
    }
    peak_ms = peak_value([*agents.p99s_ms, *servers.p99s_ms])
    measurement = Measurement(LINK, steady, peak_ms, evidence)

    if slowdown := _find_slowdown([agents, servers], thresholds):
        measurement.rank_causes(_likely_causes(slowdown))
        evidence |= _count_leader_trouble(history, times)
        reason = _fired_reason(slowdown.routes, thresholds.slow_ms, measurement)
        fired_at_s = max(slowdown.onset_s, times.steady_end_s)
        return measurement.fired(reason, fired_at_s, slowdown.recovered_at_s)

    if all(len(route.failed_shares) < WINDOWS_MIN for route in (agents, servers)):
        return measurement.unknown("too few reads after the steady phase")
    return measurement.quiet(_quiet_reason(thresholds.slow_ms, evidence["reads_left_out"]))


def _find_slowdown(routes: Sequence[_Route], thresholds: _Thresholds) -> _Slowdown | None:
    """Find the routes with a bad window. It only confirms trouble that began at an earlier read."""
    slow_ms = thresholds.slow_ms
    first_windows = [(route, route.first_bad_window_s(slow_ms)) for route in routes]
    bad_windows = [(route, at_s) for route, at_s in first_windows if at_s is not None]
    if not bad_windows:
        return None

    onset_s = min(
        bad_requests_onset_s(route.reads, READ_WINDOW_S, at_s, slow_ms)
        for route, at_s in bad_windows
    )
    confirmed_s = min(at_s for _, at_s in bad_windows)
    bad_routes = [route for route, _ in bad_windows]
    ends_s = [route.recovered_at_s(thresholds.recovered_ms, confirmed_s) for route in bad_routes]
    return _Slowdown(bad_routes, onset_s, recovered_at_s=latest_time_s(ends_s))


def _likely_causes(slowdown: _Slowdown) -> list[int]:
    """Return the links that can slow down the affected routes, the likeliest first."""
    route_names = {route.name for route in slowdown.routes}

    causes = []
    if AT_SERVERS in route_names:
        # Evictions change the catalog, which wakes the blocking queries at the servers.
        causes += [EVICTION_LINK, GOSSIP_LINK]
    if THROUGH_AGENTS in route_names:
        # A starved node slows down only its own agents.
        causes += [STARVATION_LINK, GOSSIP_LINK]
    return causes


def _quiet_reason(threshold_ms: float, reads_left_out: int) -> str:
    reason = f"the p99 stayed below {number(threshold_ms, 'ms')}"
    if reads_left_out:
        reads = pluralize(reads_left_out, "read")
        reason += f", without {reads} of pods that were gone, ending or starting"
    return reason


def _fired_reason(routes: Sequence[_Route], threshold_ms: float, measurement: Measurement) -> str:
    clauses = []

    slow = [route.name for route in routes if route.was_slow(threshold_ms)]
    if slow:
        rise = _describe_rise(measurement.steady.high, measurement.peak)
        where = " and ".join(slow)
        threshold = number(threshold_ms, "ms")
        clauses.append(f"the {rise}; it passed the threshold of {threshold} {where}")

    for route in routes:
        failed_share = peak_value(route.failed_shares) or 0
        if failed_share >= FAILED_SHARE_MIN:
            share = number(failed_share, "share")
            clauses.append(
                f"up to {share} of the reads {route.name} within {READ_WINDOW_S} s failed"
            )
    return "; ".join(clauses + _leader_clauses(measurement.evidence))


def _count_leader_trouble(history: History, times: RunTimes) -> dict[str, int]:
    elections = history.samples("leader_changes")
    elections_before = steady_peak(elections, times)
    elections_at_end = peak_after_steady(elections, times) or elections_before
    reads = samples_after_steady(history.samples("consul_read_ms"), times)
    return {
        "elections": round(elections_at_end - elections_before),
        "reads_without_leader": sum(NO_LEADER_ERROR in (read.reason or "") for read in reads),
    }


def _leader_clauses(evidence: Mapping[str, Any]) -> list[str]:
    clauses = []
    if elections := evidence.get("elections"):
        clauses.append(f"it held {pluralize(elections, 'leader election')}")
    if reads := evidence.get("reads_without_leader"):
        clauses.append(f"{pluralize(reads, 'read')} found no leader")
    return clauses


def _describe_rise(steady_ms: float | None, peak_ms: float | None) -> str:
    """Return, say, "p99 rose from 3 ms to >10 s". The unit "answer ms" puts ">" on a time-out."""
    return f"p99 rose from {number(steady_ms, 'answer ms')} to {number(peak_ms, 'answer ms')}"


def _summarize_later_reads(history: History, times: RunTimes, kept_reads: Series) -> dict[str, Any]:
    all_reads = samples_after_steady(attempted_samples(history, "agent_read_ms"), times)
    return {
        "p99_ms_after": p99_ms_between(kept_reads, times.steady_end_s, times.end_s),
        "p99_ms_after_release": p99_ms_between(kept_reads, times.from_release_s, times.end_s),
        "reads_after": len(all_reads),
        "reads_left_out": len(all_reads) - len(samples_after_steady(kept_reads, times)),
        "timed_out": sum(read.timed_out for read in all_reads),
        "failed_otherwise": sum(read.value is None and not read.timed_out for read in all_reads),
        "servers_ms_peak": {
            series: peak_after_steady(latencies_ms(history, series), times)
            for series in ("consul_read_ms", "consul_write_ms")
        },
    }


def _describe_result(result: LinkResult, _: RunTimes) -> str:
    leader_clauses = _leader_clauses(result.evidence)
    remark = f" ({'; '.join(leader_clauses)})" if leader_clauses else ""

    failed_share = result.evidence.get("failed_share_peak")
    if failed_share and (result.peak or 0) < result.evidence["threshold_ms"]:
        return f"up to {number(failed_share, 'share')} of Consul's reads failed{remark}"

    steady_ms = result.steady.high if result.steady else None
    return f"Consul's {_describe_rise(steady_ms, result.peak)}{remark}"


def _is_bad_read(read: Event, result: LinkResult) -> bool:
    return is_unanswered(read, result) or (read["value"] or 0) >= result.evidence["threshold_ms"]


def _is_bad_agent_read(read: Event, result: LinkResult) -> bool:
    return _is_bad_read(read, result) and not found_no_agent(read)


LINK = Link(
    number=CONSUL_LINK,
    title="Consul slow",
    short="Consul",
    measure="p99 of reads through a pod's own agent or at the servers, over a sliding window",
    unit="ms",
    causes=(STARVATION_LINK, EVICTION_LINK, GOSSIP_LINK),
    sources=("agent_read_ms", "consul_read_ms"),
    used_samples=agent_reads,  # The reads that this leaves out count as gaps in the measurement.
    # These select the reads that `lab why` quotes.
    shown_if={"agent_read_ms": _is_bad_agent_read, "consul_read_ms": _is_bad_read},
    check=check,
    describe=_describe_result,
)
