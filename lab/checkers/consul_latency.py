"""Computes the p99 of the reads from Consul. A sample is one read, with its duration in ms.

One probe asks Consul's servers, and another the agent of a random pod. `p99_ms_between` is a figure
for the verdict, `sliding_p99` is the curve that decides whether Consul was slow, and the `*_chart`
functions prepare that curve for the reports.
"""

import math
from collections.abc import Sequence

from lab.checkers.consul_reads import READ_TIMEOUT_MS, READ_WINDOW_S, agent_reads, reads_at_servers
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    Series,
    peak_value,
    percentile,
    present_values,
    samples_between,
    series_percentile,
    sliding_windows,
    with_failures_as_timeouts,
    with_timeouts_as_values,
)
from lab.history.history import History, Sample

WINDOW_READS_MIN = 10
"""A window needs this many reads for a p99."""
SLOW_READS_MIN = 3
"""A high p99 needs this many slow reads, because a busy host delays single ones tenfold."""


def p99_ms_between(reads: Series, begin_s: float, end_s: float) -> float | None:
    """Return the p99 of the reads in a period. A read without an answer counts as a time-out."""
    reads = with_failures_as_timeouts(reads, READ_TIMEOUT_MS)
    return series_percentile([read for read in reads if begin_s <= read.at_s <= end_s], 0.99)


def capped_p99(numbers: Sequence[float]) -> float:
    """Return the p99, but at most the `SLOW_READS_MIN`-th largest number, to ignore outliers.

    For example, the result for [1, 2, 3, 900, 900] is 3.
    """
    p99 = percentile(numbers, 0.99)
    third_largest = min(sorted(numbers)[-SLOW_READS_MIN:])
    return min(p99, third_largest)


def sliding_p99(reads: Series) -> list[Sample]:
    """Return at each read the `capped_p99` of its window, if enough reads there have a value."""
    p99s = []
    for window in sliding_windows(reads, READ_WINDOW_S):
        values_ms = present_values(window)
        if len(values_ms) >= WINDOW_READS_MIN:
            p99s.append(Sample(window[-1].at_s, capped_p99(values_ms)))
        else:
            p99s.append(Sample(window[-1].at_s, None, reason="too few reads"))
    return p99s


def p99_chart(reads: Series) -> list[Sample]:
    """Return the `sliding_p99` for a chart. Time-outs count, and other failures have no latency."""
    reads = with_timeouts_as_values(reads, READ_TIMEOUT_MS)

    curve = []
    for read, p99 in zip(reads, sliding_p99(reads), strict=True):
        # A failed read stands in for a missing p99, so that the chart's legend says "no answer".
        has_no_figure = read.value is None and p99.value is None
        curve.append(read if has_no_figure else p99)
    return curve


def worst_p99_chart(history: History, times: RunTimes | None) -> list[Sample]:
    """Return at each read the higher `p99_chart` of the agents and the servers."""
    since_s = 0.0  # Until the steady phase has ended, there are no `times`, and all reads count.
    if times:
        # Start when the load has settled, but at least one window before the steady phase ends.
        since_s = min(times.settled_s, times.steady_end_s - READ_WINDOW_S)

    at_agents = p99_chart(samples_between(agent_reads(history), since_s, math.inf))
    at_servers = p99_chart(samples_between(reads_at_servers(history), since_s, math.inf))
    return merge_by_max(at_agents, at_servers)


def merge_by_max(at_agents: Series, at_servers: Series) -> list[Sample]:
    """Merge two series into the higher of their latest values. A value expires after a window."""
    timeline = [("agents", p99) for p99 in at_agents] + [("servers", p99) for p99 in at_servers]

    latest_by_probe: dict[str, Sample] = {}
    merged = []
    for probe, p99 in sorted(timeline, key=lambda entry: entry[1].at_s):
        latest_by_probe[probe] = p99
        recent = [last for last in latest_by_probe.values() if p99.at_s - last.at_s < READ_WINDOW_S]
        merged.append(Sample(p99.at_s, peak_value(recent)))
    return merged
