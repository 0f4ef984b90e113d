"""Checks link 6: Consul was asked and was slow, through the pods' own agents or at its servers."""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from lab.checkers.conditions import is_unanswered
from lab.checkers.consul_reads import found_no_agent, reads_at_servers, reads_that_reached_consul
from lab.checkers.onset import failures_onset_s
from lab.checkers.result import Link, LinkResult, SteadyRange
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    Series,
    attempted_samples,
    failing_share,
    latencies_ms,
    latest_time_s,
    peak_value,
    percentile,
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

READ_WINDOW_S = 20
"""The sliding window is this many seconds long, so it has about 30 reads and is much shorter than the flood."""
WINDOW_READS_MIN = 10
"""A window needs this many reads for a p99."""
SLOW_READS_MIN = 3
"""At least this many reads must be slow, because on a busy host single reads are ten times slower without a cascade."""
SLOW_P99_FACTOR = 10
"""The link fires at this multiple of the steady p99, which is clearly slow."""
THRESHOLD_MS_MIN = 250
"""The threshold is at least this many ms, because users do not notice less and a throttled node stalls for up to 100 ms. It grows with
`shape.cap_period_s`."""
RECOVERED_P99_FACTOR = 3
"""The link has recovered below this multiple of the steady p99, because the p99 of 30 reads varies by a factor of two."""
FAILED_SHARE_MIN = 0.2
"""The link fires if this share of the reads in a window fails (for example without a leader), so that a fifth of the users get errors."""
THROUGH_AGENTS, AT_SERVERS = "through the agents", "at the servers"
CAUSES_BY_PLACE = {AT_SERVERS: (4, 5), THROUGH_AGENTS: (2, 5)}
"""Evictions change the catalog, which wakes the blocking queries at the servers. A starved node slows down only its own agents."""


@dataclass(frozen=True, slots=True)
class _Reads:
    """Holds the reads of one probe, and their sliding p99 and share of failures after the steady phase."""

    place: str
    samples: Series
    p99: Series
    failing: Series

    @classmethod
    def from_samples(cls, place: str, samples: Series, times: RunTimes) -> "_Reads":
        reads = with_timeouts_as_values(samples, TIMED_OUT_MS["agent_read_ms"])
        p99, failing = sliding_p99(reads), failing_share(reads, READ_WINDOW_S, WINDOW_READS_MIN, SLOW_READS_MIN)
        return cls(place, reads, samples_after_steady(p99, times), samples_after_steady(failing, times))

    def confirmed_at_s(self, threshold_ms: float) -> float | None:
        """Return the first time at which a window was too slow or had too many failures."""
        slow_s = (point.at_s for point in self.p99 if (point.value or 0) >= threshold_ms)
        failed_s = (point.at_s for point in self.failing if (point.value or 0) >= FAILED_SHARE_MIN)
        return min((*slow_s, *failed_s), default=None)

    def recovered_at_s(self, fast_ms: float, since_s: float) -> float | None:
        """Return the time from which the reads stayed fast and were answered."""
        answered_s = recovery_time_s(self.failing, math.nextafter(FAILED_SHARE_MIN, 0), since_s)
        return latest_time_s([recovery_time_s(self.p99, fast_ms, since_s), answered_s])


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire when a window's p99 reaches `SLOW_P99_FACTOR` times the steady one and `THRESHOLD_MS_MIN`, or when too many reads fail.

    Reads through agents and at the servers have the same threshold. The link is dated by the first of the bad reads that fired it.
    """
    reached = agent_reads(history)
    agents = _Reads.from_samples(THROUGH_AGENTS, reached, times)
    servers = _Reads.from_samples(AT_SERVERS, reads_at_servers(history), times)
    steady_ms = steady_values(agents.samples, times)
    if len(steady_ms) < WINDOW_READS_MIN:
        return LINK.result(
            "unknown", f"only {pluralize(len(steady_ms), 'answered read')} in the steady phase, {WINDOW_READS_MIN} are needed"
        )
    usual = SteadyRange(low=percentile(steady_ms, 0.01), high=capped_p99(steady_ms), n=len(steady_ms))
    least_ms, longer_ms = _throttling_allowance_ms(history)
    bound = max(SLOW_P99_FACTOR * (usual.high - longer_ms), least_ms)
    evidence = {"threshold_ms": round(bound, 1), **_collect_evidence(history, times, reached, steady_ms)}
    evidence["failed_share_peak"] = peak_value([*agents.failing, *servers.failing])
    peak_ms = peak_value([*agents.p99, *servers.p99])
    common = {"steady": usual, "peak": peak_ms, "evidence": evidence}
    bad = [(reads, at_s) for reads in (agents, servers) if (at_s := reads.confirmed_at_s(bound)) is not None]
    if not bad:
        if max(len(agents.failing), len(servers.failing)) < WINDOW_READS_MIN:
            return LINK.result("unknown", "too few reads after the steady phase", **common)
        left_out = evidence["reads_left_out"]
        note = f", without {pluralize(left_out, 'read')} of pods that were gone, ending or starting" if left_out else ""
        return LINK.result("quiet", f"the p99 stayed below {number(bound, 'ms')}{note}", **common)
    confirmed_s = min(at_s for _, at_s in bad)
    back_s = latest_time_s([reads.recovered_at_s(max(RECOVERED_P99_FACTOR * usual.high, least_ms / 2), confirmed_s) for reads, _ in bad])
    rise = f"the {_describe_rise(usual.high, peak_ms)}; " if (peak_ms or 0) >= bound else ""
    reason = f"{rise}{_describe_bad_reads([reads for reads, _ in bad], bound)}"
    onset_s = max(min(failures_onset_s(reads.samples, READ_WINDOW_S, at_s, bound) for reads, at_s in bad), times.steady_end_s)
    evidence["explained_by"] = list(dict.fromkeys(cause for reads, _ in reversed(bad) for cause in CAUSES_BY_PLACE[reads.place]))
    return LINK.result("fired", reason, fired_at_s=onset_s, recovered_at_s=back_s, **common)


def _describe_rise(steady_ms: float | None, peak_ms: float | None) -> str:
    return f"p99 rose from {number(steady_ms, 'answer ms')} to {number(peak_ms, 'answer ms')}"


def _describe_bad_reads(bad: Sequence[_Reads], threshold_ms: float) -> str:
    """Say where the reads were slow, and how many failed if that alone fires the link."""
    slow = [reads.place for reads in bad if (peak_value(reads.p99) or 0) >= threshold_ms]
    failed = [
        f"up to {number(share, 'share')} of the reads {reads.place} within {READ_WINDOW_S} s failed"
        for reads in bad
        if (share := peak_value(reads.failing) or 0) >= FAILED_SHARE_MIN
    ]
    return "; ".join([*([f"it passed the threshold of {number(threshold_ms, 'ms')} {' and '.join(slow)}"] if slow else []), *failed])


def agent_reads(history: History) -> list[Sample]:
    """Return the reads through the pods' agents that reached Consul."""
    return reads_that_reached_consul(history, _throttling_allowance_ms(history)[0], READ_WINDOW_S)


def judged_p99(samples: Series) -> list[Sample]:
    """Return the sliding p99 that charts show. A read that timed out counts with its time-out, and other failures have no latency."""
    reads = with_timeouts_as_values(samples, TIMED_OUT_MS["agent_read_ms"])
    # A failed read stands in for a missing p99, so that the chart's legend says "no answer".
    return [read if read.value is None and p99.value is None else p99 for read, p99 in zip(reads, sliding_p99(reads), strict=True)]


def slowest_p99(history: History, times: RunTimes | None) -> list[Sample]:
    """Return the higher `judged_p99` of the agents and the servers at each read. Its peak after the steady phase is that of the link.

    Reads from before the load had settled are left out, as they are in the steady p99.
    """
    since_s = min(times.settled_s, times.steady_end_s - READ_WINDOW_S) if times else 0.0
    places = (judged_p99(samples_between(reads, since_s, math.inf)) for reads in (agent_reads(history), reads_at_servers(history)))
    return highest_recent_values(places)


def highest_recent_values(places: Iterable[Series]) -> list[Sample]:
    """Return at each sample the highest of the latest values of all places, without those that are older than a window."""
    newest: dict[int, Sample] = {}
    highest = []
    for place, point in sorted(((place, point) for place, p99 in enumerate(places) for point in p99), key=lambda pair: pair[1].at_s):
        newest[place] = point
        highest.append(Sample(point.at_s, peak_value([other for other in newest.values() if point.at_s - other.at_s < READ_WINDOW_S])))
    return highest


def _throttling_allowance_ms(history: History) -> tuple[float, float]:
    """Return the lowest threshold, and the extra time for which the CPU cap can stall a healthy node, both in ms. Such a stall is not
    Consul's fault.
    """
    period_s = history.experiment.shape.cap_period_s
    return THRESHOLD_MS_MIN * period_s / CAP_PERIOD_S, 1000 * (period_s - CAP_PERIOD_S)


def capped_p99(numbers: Sequence[float]) -> float:
    """Return the p99, capped at the `SLOW_READS_MIN`-th largest number."""
    rank = min(math.ceil(0.99 * len(numbers)), len(numbers) - SLOW_READS_MIN + 1)
    return sorted(numbers)[max(rank, 1) - 1]


def sliding_p99(reads: Series) -> list[Sample]:
    """Return `capped_p99` over the last `READ_WINDOW_S` seconds at each read. It is missing with fewer than `WINDOW_READS_MIN` values."""
    latencies = ((window[-1].at_s, present_values(window)) for window in sliding_windows(reads, READ_WINDOW_S))
    return [Sample(at_s, capped_p99(numbers) if len(numbers) >= WINDOW_READS_MIN else None, "too few reads") for at_s, numbers in latencies]


def read_ms_p99(history: History, begin_s: float, end_s: float) -> float | None:
    """Return the p99 of `agent_reads` in this period. A read without an answer counts with its time-out."""
    return _p99_between(agent_reads(history), begin_s, end_s)


def _p99_between(samples: Series, begin_s: float, end_s: float) -> float | None:
    reads = with_timeouts_as_values(samples, TIMED_OUT_MS["agent_read_ms"], refused=True)
    return series_percentile([point for point in reads if begin_s <= point.at_s <= end_s], 0.99)


def _collect_evidence(history: History, times: RunTimes, reached: Series, steady_ms: Sequence[float]) -> dict[str, Any]:
    reads = samples_after_steady(attempted_samples(history, "agent_read_ms"), times)
    return {
        "p99_ms_steady": percentile(steady_ms, 0.99),
        "p99_ms_after": _p99_between(reached, times.steady_end_s, times.end_s),
        "p99_ms_after_release": _p99_between(reached, times.from_release_s, times.end_s),
        "reads_after": len(reads),
        "reads_left_out": len(reads) - len(samples_after_steady(reached, times)),
        "timed_out": sum(point.timed_out for point in reads),
        "failed_otherwise": sum(point.value is None and not point.timed_out for point in reads),
        "servers_ms_peak": {
            name: peak_value(samples_after_steady(latencies_ms(history, name), times)) for name in ("consul_read_ms", "consul_write_ms")
        },
    }


def _describe_slowdown(result: LinkResult, _: RunTimes) -> str:
    if (failed := result.evidence.get("failed_share_peak")) and (result.peak or 0) < result.evidence["threshold_ms"]:
        return f"up to {number(failed, 'share')} of Consul's reads failed"
    return f"Consul's {_describe_rise(result.steady.high if result.steady else None, result.peak)}"


def _is_bad_read(sample: Event, result: LinkResult) -> bool:
    return is_unanswered(sample, result) or (sample["value"] or 0) >= result.evidence["threshold_ms"]


LINK = Link(
    number=6,
    title="Consul slow",
    short="Consul",
    measure="p99 of reads through a pod's own agent or at the servers, over a sliding window",
    unit="ms",
    causes=(2, 4, 5),
    sources=("agent_read_ms", "consul_read_ms"),
    used_samples=agent_reads,
    shown_if={
        "agent_read_ms": lambda sample, result: _is_bad_read(sample, result) and not found_no_agent(sample),
        "consul_read_ms": _is_bad_read,
    },
    check=check,
    describe=_describe_slowdown,
)
