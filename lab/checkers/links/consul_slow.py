"""Checks link 6 of the cascade: Consul answers slowly, or fails to answer.

Probes read from Consul on two *routes*: through the pods' own agents, and directly at the servers.
The link *fires* if, in a sliding window on either route, the p99 is far above normal or too many
reads fail. Otherwise it is *quiet*. The agents' reads in the steady phase define what is normal.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple, Self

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
    slow_read_ms_min,
)
from lab.checkers.links.link_numbers import CONSUL_LINK, EVICTION_LINK, GOSSIP_LINK, STARVATION_LINK
from lab.checkers.onset import bad_requests_onset_s
from lab.checkers.periods import Period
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

THROUGH_AGENTS = "through the agents"
AT_SERVERS = "at the servers"
CAUSES_BY_ROUTE = {
    AT_SERVERS: (EVICTION_LINK, GOSSIP_LINK),
    THROUGH_AGENTS: (STARVATION_LINK, GOSSIP_LINK),
}
"""The links that can slow down each route, the likeliest first. Evictions change the catalog, which
wakes the blocking queries at the servers. A starved node slows down only its own agents."""


@dataclass(frozen=True, slots=True)
class _Route:
    """Holds the reads on one route, and their sliding figures after the steady phase."""

    name: str
    reads: Series
    p99_ms: Series
    failed_share: Series

    @classmethod
    def from_reads(cls, name: str, reads: Series, times: RunTimes) -> Self:
        reads = with_timeouts_as_values(reads, READ_TIMEOUT_MS)
        p99_ms = samples_after_steady(sliding_p99(reads), times)
        failed_share = failing_share(
            reads, READ_WINDOW_S, requests_min=WINDOW_READS_MIN, failures_min=SLOW_READS_MIN
        )
        return cls(name, reads, p99_ms, samples_after_steady(failed_share, times))

    def slow_periods_s(self, threshold_ms: float) -> list[Period]:
        return periods_above(self.p99_ms, threshold_ms, sustained_s=0)

    def recovered_at_s(self, p99_ms_max: float, since_s: float) -> float | None:
        failed_share_max = math.nextafter(FAILED_SHARE_MIN, 0)  # The threshold itself still fires.
        answered_again_at_s = recovery_time_s(self.failed_share, failed_share_max, since_s)
        fast_again_at_s = recovery_time_s(self.p99_ms, p99_ms_max, since_s)
        return latest_time_s([fast_again_at_s, answered_again_at_s])


class _Slowdown(NamedTuple):
    """Holds a route that fires the link, its first bad read, and the first window to confirm it."""

    route: _Route
    onset_s: float
    confirmed_s: float


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire if a window's p99 is far above the steady one, or if too many of its reads fail."""
    raw_agent_reads = agent_reads(history)  # A route gives their time-outs a value.
    agents = _Route.from_reads(THROUGH_AGENTS, raw_agent_reads, times)
    servers = _Route.from_reads(AT_SERVERS, reads_at_servers(history), times)

    steady_ms = steady_values(agents.reads, times)
    if len(steady_ms) < WINDOW_READS_MIN:
        answered = pluralize(len(steady_ms), "answered read")
        reason = f"only {answered} in the steady phase, {WINDOW_READS_MIN} are needed"
        return LINK.result("unknown", reason)

    steady_p99_ms = capped_p99(steady_ms)
    threshold_ms = _threshold_ms(history, steady_p99_ms)
    evidence = {
        "threshold_ms": round(threshold_ms, 1),
        **_collect_evidence(history, times, raw_agent_reads, steady_ms),
        "failed_share_peak": peak_value([*agents.failed_share, *servers.failed_share]),
    }
    steady = SteadyRange(low=percentile(steady_ms, 0.01), high=steady_p99_ms, n=len(steady_ms))
    measurement = Measurement(LINK, steady, peak_value([*agents.p99_ms, *servers.p99_ms]), evidence)

    if slowdowns := _find_slowdowns([agents, servers], threshold_ms):
        return _fired_result(history, times, slowdowns, threshold_ms, measurement)

    if max(len(agents.failed_share), len(servers.failed_share)) < WINDOW_READS_MIN:
        return measurement.unknown("too few reads after the steady phase")
    return measurement.quiet(_quiet_reason(threshold_ms, evidence["reads_left_out"]))


def _quiet_reason(threshold_ms: float, reads_left_out: int) -> str:
    reason = f"the p99 stayed below {number(threshold_ms, 'ms')}"
    if reads_left_out:
        reads = pluralize(reads_left_out, "read")
        reason += f", without {reads} of pods that were gone, ending or starting"
    return reason


def _threshold_ms(history: History, steady_p99_ms: float) -> float:
    """Return the p99 that fires the link.

    A CPU limit with a long CFS period stalls even a healthy node, which is not Consul's doing. With
    a period of 500 ms instead of 100 ms, a steady p99 of 600 ms counts as 200 ms, and gives 2 s.
    """
    extra_stall_ms = 1000 * (history.experiment.shape.cap_period_s - DEFAULT_CAP_PERIOD_S)
    return max(SLOW_P99_FACTOR * (steady_p99_ms - extra_stall_ms), slow_read_ms_min(history))


def _find_slowdowns(routes: Sequence[_Route], threshold_ms: float) -> list[_Slowdown]:
    slowdowns = []
    for route in routes:
        failing_periods = periods_above(route.failed_share, FAILED_SHARE_MIN, sustained_s=0)
        if bad_periods := [*route.slow_periods_s(threshold_ms), *failing_periods]:
            confirmed_s = min(begin_s for begin_s, _ in bad_periods)
            onset_s = bad_requests_onset_s(route.reads, READ_WINDOW_S, confirmed_s, threshold_ms)
            slowdowns.append(_Slowdown(route, onset_s, confirmed_s))
    return slowdowns


def _fired_result(
    history: History,
    times: RunTimes,
    slowdowns: Sequence[_Slowdown],
    threshold_ms: float,
    measurement: Measurement,
) -> LinkResult:
    routes = [slowdown.route for slowdown in slowdowns]
    onset_s = min(slowdown.onset_s for slowdown in slowdowns)
    confirmed_s = min(slowdown.confirmed_s for slowdown in slowdowns)

    # Half of the shortest slow read is always fast enough, however low the steady p99 was.
    fast_ms = max(RECOVERED_P99_FACTOR * measurement.steady.high, slow_read_ms_min(history) / 2)
    recovered_at_s = latest_time_s([route.recovered_at_s(fast_ms, confirmed_s) for route in routes])

    names = {route.name for route in routes}
    ranked_names = [name for name in CAUSES_BY_ROUTE if name in names]
    measurement.rank_causes(cause for name in ranked_names for cause in CAUSES_BY_ROUTE[name])

    reason = _fired_reason(routes, threshold_ms, measurement)
    return measurement.fired(reason, max(onset_s, times.steady_end_s), recovered_at_s)


def _fired_reason(routes: Sequence[_Route], threshold_ms: float, measurement: Measurement) -> str:
    clauses = []

    slow = [route.name for route in routes if route.slow_periods_s(threshold_ms)]
    if slow:
        rise = _describe_rise(measurement.steady.high, measurement.peak)
        where = " and ".join(slow)
        threshold = number(threshold_ms, "ms")
        clauses.append(f"the {rise}; it passed the threshold of {threshold} {where}")

    for route in routes:
        failed_share = peak_value(route.failed_share) or 0
        if failed_share >= FAILED_SHARE_MIN:
            share = number(failed_share, "share")
            clauses.append(
                f"up to {share} of the reads {route.name} within {READ_WINDOW_S} s failed"
            )
    return "; ".join(clauses)


def _describe_rise(steady_ms: float | None, peak_ms: float | None) -> str:
    """Return, say, "p99 rose from 3 ms to >10 s". The unit "answer ms" marks a time-out so."""
    return f"p99 rose from {number(steady_ms, 'answer ms')} to {number(peak_ms, 'answer ms')}"


def _collect_evidence(
    history: History, times: RunTimes, counted_reads: Series, steady_ms: Sequence[float]
) -> dict[str, Any]:
    all_reads = samples_after_steady(attempted_samples(history, "agent_read_ms"), times)
    return {
        "p99_ms_steady": percentile(steady_ms, 0.99),
        "p99_ms_after": p99_ms_between(counted_reads, times.steady_end_s, times.end_s),
        "p99_ms_after_release": p99_ms_between(counted_reads, times.from_release_s, times.end_s),
        "reads_after": len(all_reads),
        "reads_left_out": len(all_reads) - len(samples_after_steady(counted_reads, times)),
        "timed_out": sum(read.timed_out for read in all_reads),
        "failed_otherwise": sum(read.value is None and not read.timed_out for read in all_reads),
        "servers_ms_peak": {
            series: peak_after_steady(latencies_ms(history, series), times)
            for series in ("consul_read_ms", "consul_write_ms")
        },
    }


def _describe_slowdown(result: LinkResult, _: RunTimes) -> str:
    failed_share = result.evidence.get("failed_share_peak")
    if failed_share and (result.peak or 0) < result.evidence["threshold_ms"]:
        return f"up to {number(failed_share, 'share')} of Consul's reads failed"

    steady_ms = result.steady.high if result.steady else None
    return f"Consul's {_describe_rise(steady_ms, result.peak)}"


def _is_bad_read(read: Event, result: LinkResult) -> bool:
    return is_unanswered(read, result) or (read["value"] or 0) >= result.evidence["threshold_ms"]


LINK = Link(
    number=CONSUL_LINK,
    title="Consul slow",
    short="Consul",
    measure="p99 of reads through a pod's own agent or at the servers, over a sliding window",
    unit="ms",
    causes=(STARVATION_LINK, EVICTION_LINK, GOSSIP_LINK),
    sources=("agent_read_ms", "consul_read_ms"),
    used_samples=agent_reads,  # The reads that this leaves out count as gaps in the measurement.
    shown_if={  # These select the reads that `lab why` quotes.
        "agent_read_ms": lambda read, link: _is_bad_read(read, link) and not found_no_agent(read),
        "consul_read_ms": _is_bad_read,
    },
    check=check,
    describe=_describe_slowdown,
)
