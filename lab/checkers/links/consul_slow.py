"""Checks link 6: Consul is slow for its users, at the pods' own agents."""

import math
from collections.abc import Sequence

from lab.checkers.conditions import is_unanswered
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
    series_percentile,
    sliding_windows,
    steady_values,
    with_timeouts_as_values,
)
from lab.core.formatting import number, pluralize
from lab.core.nodes import CAP_PERIOD_S
from lab.core.series import TIMED_OUT_MS
from lab.history.history import History, Sample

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
"""The link fires if this share of the reads in a window fails (refused, or no leader), so that a fifth of the users get errors."""


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire when the window's p99 reaches `SLOW_P99_FACTOR` times the steady one and `THRESHOLD_MS_MIN`, or when too many reads fail.

    The link is dated by the first of the bad reads that fired it.
    """
    reads = with_timeouts_as_values(attempted_samples(history, "agent_read_ms"), TIMED_OUT_MS["agent_read_ms"])
    steady_ms = steady_values(reads, times)
    if len(steady_ms) < WINDOW_READS_MIN:
        return LINK.result(
            "unknown", f"only {pluralize(len(steady_ms), 'answered read')} in the steady phase, {WINDOW_READS_MIN} are needed"
        )
    usual = SteadyRange(low=percentile(steady_ms, 0.01), high=capped_p99(steady_ms), n=len(steady_ms))
    p99 = samples_after_steady(sliding_p99(reads), times)
    failing = samples_after_steady(failing_share(reads, READ_WINDOW_S, WINDOW_READS_MIN, SLOW_READS_MIN), times)
    least_ms, longer_ms = _throttling_allowance_ms(history)
    bound = max(SLOW_P99_FACTOR * (usual.high - longer_ms), least_ms)
    evidence = {"threshold_ms": round(bound, 1), **_collect_evidence(history, times, steady_ms)}
    common = {"steady": usual, "peak": peak_value(p99), "evidence": evidence}
    slow_s = [point.at_s for point in p99 if point.value is not None and point.value >= bound]
    failed_s = [point.at_s for point in failing if (point.value or 0) >= FAILED_SHARE_MIN]
    confirmed = [*slow_s[:1], *failed_s[:1]]
    if not confirmed:
        if len(failing) < WINDOW_READS_MIN:
            return LINK.result("unknown", "too few reads after the steady phase", **common)
        return LINK.result("quiet", f"the p99 stayed below {bound:.0f} ms", **common)
    back_s = recovery_time_s(p99, max(RECOVERED_P99_FACTOR * usual.high, least_ms / 2), min(confirmed))
    served_s = recovery_time_s(failing, math.nextafter(FAILED_SHARE_MIN, 0), min(confirmed))
    reason = (
        f"at least {SLOW_READS_MIN} reads within {READ_WINDOW_S} s took {peak_value(p99) or 0:,.0f} ms or longer; "
        f"the steady p99 was {percentile(steady_ms, 0.99):,.0f} ms"
    )
    if not slow_s:  # The p99 of the answered reads would look fine.
        reason = f"up to {100 * (peak_value(failing) or 0):.0f} % of the reads within {READ_WINDOW_S} s got no answer"
        common["peak"] = TIMED_OUT_MS["agent_read_ms"]
    onset_s = max(failures_onset_s(reads, READ_WINDOW_S, min(confirmed), bound), times.steady_end_s)
    return LINK.result("fired", reason, fired_at_s=onset_s, recovered_at_s=latest_time_s([back_s, served_s]), **common)


def _throttling_allowance_ms(history: History) -> tuple[float, float]:
    """Return the lowest threshold, and the extra time for which the CPU cap can stall a healthy node, both in ms. Such a stall is not
    Consul's fault.
    """
    period_s = history.header["experiment"].get("shape", {}).get("cap_period_s", CAP_PERIOD_S)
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
    """Return the p99 of reads through the pods' own agents in this period. A read without an answer counts with its time-out."""
    return series_percentile([point for point in latencies_ms(history, "agent_read_ms") if begin_s <= point.at_s <= end_s], 0.99)


def _collect_evidence(history: History, times: RunTimes, steady_ms: Sequence[float]) -> dict[str, object]:
    reads = samples_after_steady(attempted_samples(history, "agent_read_ms"), times)
    return {
        "p99_ms_steady": percentile(steady_ms, 0.99),
        "p99_ms_after": read_ms_p99(history, times.steady_end_s, times.end_s),
        "p99_ms_after_release": read_ms_p99(history, times.from_release_s, times.end_s),
        "reads_after": len(reads),
        "timed_out": sum(point.timed_out for point in reads),
        "failed_otherwise": sum(point.value is None and not point.timed_out for point in reads),
        "servers_ms_peak": {
            name: peak_value(samples_after_steady(latencies_ms(history, name), times)) for name in ("consul_read_ms", "consul_write_ms")
        },
    }


def _describe_slowdown(result: LinkResult, _: RunTimes) -> str:
    before_ms, after_ms = result.evidence["p99_ms_steady"], result.evidence["p99_ms_after_release"]
    if result.steady and (after_ms is None or after_ms <= before_ms):
        before_ms, after_ms = result.steady.high, result.peak
    return f"Consul's p99 rose from {number(before_ms, 'answer ms')} to {number(after_ms, 'answer ms')}"


LINK = Link(
    number=6,
    title="Consul slow",
    short="Consul",
    measure="p99 of reads through a pod's own agent, over a sliding window",
    unit="ms",
    causes=(2, 4, 5),
    shown_if={
        "agent_read_ms": lambda sample, result: is_unanswered(sample, result) or (sample["value"] or 0) >= result.evidence["threshold_ms"]
    },
    check=check,
    describe=_describe_slowdown,
)
