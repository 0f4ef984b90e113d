"""Checks link 6: Consul answers slowly, or fails to answer.

A *link* is one step of the cascade. It *fires* if that step happened, and is *quiet* otherwise.

Probes read from Consul in two *places*: through the pods' own agents, and at the servers. The link
follows the p99 and the share of failures of each place in a sliding window. Both places have the
same threshold, which derives from the agents' reads in the steady phase.
"""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Self

from lab.checkers.conditions import is_unanswered
from lab.checkers.consul_reads import found_no_agent, reads_at_servers, reads_that_reached_consul
from lab.checkers.links.link_numbers import CONSUL_LINK, EVICTION_LINK, GOSSIP_LINK, STARVATION_LINK
from lab.checkers.onset import failures_onset_s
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
    present_values,
    recovery_time_s,
    samples_after_steady,
    samples_between,
    series_percentile,
    sliding_windows,
    steady_values,
    with_timeouts_as_values,
)
from lab.core.formatting import number, pluralize
from lab.core.nodes import CAP_PERIOD_S
from lab.core.series import TIMED_OUT_MS
from lab.history.history import Event, History, Sample

READ_TIMEOUT_MS = TIMED_OUT_MS["agent_read_ms"]
READ_WINDOW_S = 20
"""A sliding window of this length has about 30 reads, and is much shorter than the flood."""
WINDOW_READS_MIN = 10
"""A window needs this many reads for a p99."""
SLOW_READS_MIN = 3
"""This many reads must be slow, because on a busy host single reads take ten times as long."""

SLOW_P99_FACTOR = 10
"""The link fires at this multiple of the steady p99, which is clearly slow."""
THRESHOLD_MS_MIN = 250
"""Users do not notice a shorter read, and a throttled node stalls for up to 100 ms."""
RECOVERED_P99_FACTOR = 3
"""Recovery needs at most this multiple of the steady p99. The p99 of 30 reads varies twofold."""
FAILED_SHARE_MIN = 0.2
"""The link also fires if this share of a window's reads fails, as when there is no leader."""

THROUGH_AGENTS = "through the agents"
AT_SERVERS = "at the servers"
CAUSES_BY_PLACE = {
    AT_SERVERS: (EVICTION_LINK, GOSSIP_LINK),
    THROUGH_AGENTS: (STARVATION_LINK, GOSSIP_LINK),
}
"""The links that can slow down each place. Evictions change the catalog, which wakes the blocking
queries at the servers. A starved node slows down only its own agents."""


@dataclass(frozen=True, slots=True)
class _Place:
    """Holds the reads in one place, and their sliding figures after the steady phase."""

    name: str
    reads: Series
    p99_ms: Series
    failed_share: Series

    @classmethod
    def from_reads(cls, name: str, reads: Series, times: RunTimes) -> Self:
        reads = with_timeouts_as_values(reads, READ_TIMEOUT_MS)
        p99_ms = samples_after_steady(_sliding_p99(reads), times)
        failed_share = failing_share(reads, READ_WINDOW_S, WINDOW_READS_MIN, SLOW_READS_MIN)
        return cls(name, reads, p99_ms, samples_after_steady(failed_share, times))

    def first_bad_window_s(self, threshold_ms: float) -> float | None:
        """Return the end of the first window that was too slow or had too many failures."""
        slow_s = periods_above(self.p99_ms, threshold_ms, sustained_s=0)
        failing_s = periods_above(self.failed_share, FAILED_SHARE_MIN, sustained_s=0)
        return min((begin_s for begin_s, _ in slow_s + failing_s), default=None)

    def recovered_at_s(self, fast_ms: float, since_s: float) -> float | None:
        just_below_threshold = math.nextafter(FAILED_SHARE_MIN, 0)
        answered_s = recovery_time_s(self.failed_share, just_below_threshold, since_s)
        fast_s = recovery_time_s(self.p99_ms, fast_ms, since_s)
        return latest_time_s([fast_s, answered_s])


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire if a window's p99 is far above the steady one, or if too many of its reads fail."""
    reads = agent_reads(history)
    agents = _Place.from_reads(THROUGH_AGENTS, reads, times)
    servers = _Place.from_reads(AT_SERVERS, reads_at_servers(history), times)

    steady_ms = steady_values(agents.reads, times)
    if len(steady_ms) < WINDOW_READS_MIN:
        answered = pluralize(len(steady_ms), "answered read")
        reason = f"only {answered} in the steady phase, {WINDOW_READS_MIN} are needed"
        return LINK.result("unknown", reason)

    steady_p99_ms = capped_p99(steady_ms)
    threshold_ms = _threshold_ms(history, steady_p99_ms)
    evidence = {
        "threshold_ms": round(threshold_ms, 1),
        **_collect_evidence(history, times, reads, steady_ms),
        "failed_share_peak": peak_value([*agents.failed_share, *servers.failed_share]),
    }
    steady = SteadyRange(low=percentile(steady_ms, 0.01), high=steady_p99_ms, n=len(steady_ms))
    measurement = Measurement(LINK, steady, peak_value([*agents.p99_ms, *servers.p99_ms]), evidence)

    bad_places = []
    for place in (agents, servers):
        confirmed_s = place.first_bad_window_s(threshold_ms)
        if confirmed_s is not None:
            bad_places.append((place, confirmed_s))
    if bad_places:
        return _fired_result(history, times, bad_places, threshold_ms, measurement)

    if max(len(agents.failed_share), len(servers.failed_share)) < WINDOW_READS_MIN:
        return measurement.unknown("too few reads after the steady phase")

    reason = f"the p99 stayed below {number(threshold_ms, 'ms')}"
    if evidence["reads_left_out"]:
        left_out = pluralize(evidence["reads_left_out"], "read")
        reason += f", without {left_out} of pods that were gone, ending or starting"
    return measurement.quiet(reason)


def _threshold_ms(history: History, steady_p99_ms: float) -> float:
    # A node's CPU limit (its cap) is enforced per period, and a longer period stalls even a healthy
    # node for longer. Consul does not cause that part of the steady p99, so it is not multiplied.
    extra_stall_ms = 1000 * (history.experiment.shape.cap_period_s - CAP_PERIOD_S)
    return max(SLOW_P99_FACTOR * (steady_p99_ms - extra_stall_ms), _lowest_threshold_ms(history))


def _lowest_threshold_ms(history: History) -> float:
    """Return `THRESHOLD_MS_MIN`, scaled to the time for which this run's cap can stall a node."""
    return THRESHOLD_MS_MIN * history.experiment.shape.cap_period_s / CAP_PERIOD_S


def _fired_result(
    history: History,
    times: RunTimes,
    bad_places: Sequence[tuple[_Place, float]],
    threshold_ms: float,
    measurement: Measurement,
) -> LinkResult:
    """Build the result from the places that fired, each with the end of its first bad window."""
    places = [place for place, _ in bad_places]

    # The link is dated by the first of the bad reads, not by the window that confirmed them.
    onset_s = min(
        failures_onset_s(place.reads, READ_WINDOW_S, confirmed_s, threshold_ms)
        for place, confirmed_s in bad_places
    )
    fired_at_s = max(onset_s, times.steady_end_s)

    first_confirmed_s = min(confirmed_s for _, confirmed_s in bad_places)
    fast_ms = max(RECOVERED_P99_FACTOR * measurement.steady.high, _lowest_threshold_ms(history) / 2)
    recoveries_s = [place.recovered_at_s(fast_ms, first_confirmed_s) for place in places]

    reason = _describe_bad_places(places, threshold_ms)
    if (measurement.peak or 0) >= threshold_ms:
        reason = f"the {_describe_rise(measurement.steady.high, measurement.peak)}; {reason}"

    # The servers are the last place, and their causes rank first.
    causes = [cause for place in reversed(places) for cause in CAUSES_BY_PLACE[place.name]]
    measurement.evidence["explained_by"] = list(dict.fromkeys(causes))
    return measurement.fired(reason, fired_at_s, latest_time_s(recoveries_s))


def _describe_bad_places(places: Sequence[_Place], threshold_ms: float) -> str:
    """Say where the reads were slow, and how many failed if that alone fires the link."""
    clauses = []

    peaks_ms = {place.name: peak_value(place.p99_ms) or 0 for place in places}
    slow = [name for name, peak_ms in peaks_ms.items() if peak_ms >= threshold_ms]
    if slow:
        where = " and ".join(slow)
        clauses.append(f"it passed the threshold of {number(threshold_ms, 'ms')} {where}")

    for place in places:
        failed_share = peak_value(place.failed_share) or 0
        if failed_share >= FAILED_SHARE_MIN:
            share = number(failed_share, "share")
            clauses.append(
                f"up to {share} of the reads {place.name} within {READ_WINDOW_S} s failed"
            )
    return "; ".join(clauses)


def _describe_rise(steady_ms: float | None, peak_ms: float | None) -> str:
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


def agent_reads(history: History) -> list[Sample]:
    """Return the reads through the pods' agents that reached Consul."""
    return reads_that_reached_consul(history, _lowest_threshold_ms(history), READ_WINDOW_S)


def p99_ms_between(reads: Series, begin_s: float, end_s: float) -> float | None:
    """Return the p99 of the reads in a period. A read without an answer counts as a time-out."""
    reads = with_timeouts_as_values(reads, READ_TIMEOUT_MS, include_failures=True)
    return series_percentile([read for read in reads if begin_s <= read.at_s <= end_s], 0.99)


def capped_p99(numbers: Sequence[float]) -> float:
    """Return the p99, but at most the `SLOW_READS_MIN`-th largest number, to ignore outliers."""
    rank = min(math.ceil(0.99 * len(numbers)), len(numbers) - SLOW_READS_MIN + 1)
    return sorted(numbers)[max(rank, 1) - 1]


def _sliding_p99(reads: Series) -> list[Sample]:
    p99s = []
    for window in sliding_windows(reads, READ_WINDOW_S):
        values_ms = present_values(window)
        p99_ms = capped_p99(values_ms) if len(values_ms) >= WINDOW_READS_MIN else None
        p99s.append(Sample(window[-1].at_s, p99_ms, "too few reads"))
    return p99s


def judged_p99(samples: Series) -> list[Sample]:
    """Return the sliding p99 that charts show.

    A read that timed out counts with its time-out. Other failures have no latency.
    """
    reads = with_timeouts_as_values(samples, READ_TIMEOUT_MS)

    shown = []
    for read, p99 in zip(reads, _sliding_p99(reads), strict=True):
        # A failed read stands in for a missing p99, so that the chart's legend says "no answer".
        has_no_figure = read.value is None and p99.value is None
        shown.append(read if has_no_figure else p99)
    return shown


def slowest_p99(history: History, times: RunTimes | None) -> list[Sample]:
    """Return the higher `judged_p99` of both places at each read. Its peak is that of the link."""
    # Reads from before the load had settled are left out, as they are in the steady p99.
    since_s = min(times.settled_s, times.steady_end_s - READ_WINDOW_S) if times else 0.0

    at_agents = judged_p99(samples_between(agent_reads(history), since_s, math.inf))
    at_servers = judged_p99(samples_between(reads_at_servers(history), since_s, math.inf))
    return highest_recent_values([at_agents, at_servers])


def highest_recent_values(places: Iterable[Series]) -> list[Sample]:
    """Merge one series per place into a series of the highest of their latest values.

    A value that is older than a window no longer counts.
    """
    timeline = [(sample, place) for place, series in enumerate(places) for sample in series]
    timeline.sort(key=lambda entry: entry[0].at_s)

    latest_by_place: dict[int, Sample] = {}
    highest = []
    for sample, place in timeline:
        latest_by_place[place] = sample
        now_s = sample.at_s
        recent = [last for last in latest_by_place.values() if now_s - last.at_s < READ_WINDOW_S]
        highest.append(Sample(now_s, peak_value(recent)))
    return highest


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
    used_samples=agent_reads,
    shown_if={
        "agent_read_ms": lambda read, link: _is_bad_read(read, link) and not found_no_agent(read),
        "consul_read_ms": _is_bad_read,
    },
    check=check,
    describe=_describe_slowdown,
)
