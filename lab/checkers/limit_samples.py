"""Returns the samples that a limit judges. They come from the functions that also give the figures of the summary."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from itertools import pairwise

from lab.checkers.consul_reads import reads_at_servers
from lab.checkers.failover import failover_samples
from lab.checkers.links import consul_slow, deploys_failed, node_starved, nodes_not_ready, vault_down
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    attempted_samples,
    by_target,
    combined_samples,
    latencies_ms,
    present_values,
    samples_between,
    sliding_windows,
    with_timeouts_as_values,
)
from lab.core.series import TIMED_OUT_MS
from lab.core.series_types import Series
from lab.history.history import History, Sample

Period = tuple[float, float]


def _vault_outages_s(history: History, times: RunTimes, period_s: Period) -> list[Sample]:
    outages = ((max(begin_s, period_s[0]), min(end_s, period_s[1])) for begin_s, end_s in vault_down.outage_periods_s(history, times))
    return [Sample(begin_s, end_s - begin_s) for begin_s, end_s in outages if begin_s < end_s]


def _consul_p99_ms(history: History, _: RunTimes, period_s: Period) -> list[Sample]:
    """Return at each read the higher sliding p99 of the agents and the servers. Only the period's reads count, also the failed ones."""
    p99s = []
    for all_reads in (consul_slow.agent_reads(history), reads_at_servers(history)):
        reads = with_timeouts_as_values(samples_between(all_reads, *period_s), TIMED_OUT_MS["consul_p99_ms"], refused=True)
        windows = list(sliding_windows(reads, consul_slow.READ_WINDOW_S))
        windows = windows[consul_slow.SLOW_READS_MIN - 1 :] or windows[-1:]  # In the first ones, a single slow read would be the p99.
        p99s.append([Sample(window[-1].at_s, consul_slow.capped_p99(present_values(window))) for window in windows])
    return consul_slow.highest_recent_values(p99s)


_COMPUTED: dict[str, Callable[[History, RunTimes, Period], Sequence[Sample]]] = {
    "consul_p99_ms": _consul_p99_ms,
    "pod_log_backlog_bytes": lambda history, *_: attempted_samples(history, "log_backlog_bytes_max"),
    "lease_gap_s": lambda history, *_: node_starved.of_running_nodes(history, "lease_gap_s"),
    "nodes_lost": lambda history, times, period_s: [
        Sample(at_s, 1) for at_s in nodes_not_ready.first_loss_times_s(history, times, since_s=period_s[0]).values()
    ],
    "deploys_failed": lambda history, *_: [Sample(one.at_s, one.value is None) for one in deploys_failed.started_deploys(history)],
    "requests_failed": lambda history, *_: history.samples("requests_failed_ratio"),
    "vault_outage_s": _vault_outages_s,
}
"""These series are not read as they are stored. For a counter, each sample is one increase."""


def limited_samples(series: Series, history: History, times: RunTimes, period_s: Period) -> list[Sample]:
    """Return the samples of the period, with their targets combined. Those of a counter are its increase since the period began."""
    begin_s, end_s = period_s
    includes_end = end_s == times.end_s and series.origin != "requests"  # The links include it, and the summary of the requests does not.
    points = samples_between(_all_samples(series, history, times, period_s), begin_s, end_s + 1e-6 * includes_end)
    return list(_running_totals([Sample(begin_s, 0), *points], series)) if series.is_counter else points


def _all_samples(series: Series, history: History, times: RunTimes, period_s: Period) -> Sequence[Sample]:
    if series.name in _COMPUTED:
        return _COMPUTED[series.name](history, times, period_s)
    if series.origin == "failover":
        return failover_samples(series.name, history, times.end_s)
    if series.is_counter:
        return _increases(history.samples(series.name))
    if series.targets != "each":
        return combined_samples(history, series.name)
    return latencies_ms(history, series.name) if series.timeout_ms else attempted_samples(history, series.name)


def _increases(counts: Sequence[Sample]) -> list[Sample]:
    """Return by how much each target has counted up at each of its samples. A counter that was reset counts on from there."""
    increases = []
    for target, points in by_target([point for point in counts if point.value is not None]).items():
        for before, point in pairwise(points):
            increases.append(Sample(point.at_s, max(0.0, (point.value or 0) - (before.value or 0)), target=target))
    return sorted(increases, key=lambda point: point.at_s)


def _running_totals(increases: Sequence[Sample], series: Series) -> Iterator[Sample]:
    """Add up the increases of all targets, or else those of the target that has counted the most."""
    totals = defaultdict[str, float](float)
    for point in increases:
        totals["" if series.targets == "sum" else point.target] += point.value or 0
        yield Sample(point.at_s, round(max(totals.values()), 4))
