"""Returns the samples with which a *limit*, an SLO on one series, is checked.

Many series are read as they are stored. Others are computed from events, or combine several
*targets*, such as nodes. The computations are the same as for the summary of a run, so that a limit
and the summary never disagree.
"""

from collections import defaultdict
from collections.abc import Sequence
from itertools import pairwise
from operator import attrgetter

from lab.checkers.consul_latency import SLOW_READS_MIN, capped_p99, merge_by_max
from lab.checkers.consul_reads import READ_WINDOW_S, agent_reads, reads_at_servers
from lab.checkers.failover import failover_samples
from lab.checkers.links import deploys_failed, nodes_not_ready, vault_down
from lab.checkers.periods import Period, clip_periods
from lab.checkers.run_times import RunTimes
from lab.checkers.running_nodes import samples_of_running_nodes
from lab.checkers.series import (
    INCLUSIVE_END_S,
    attempted_samples,
    by_target,
    combined_samples,
    latencies_ms,
    present_values,
    samples_between,
    sliding_windows,
    timed_values,
    with_failures_as_timeouts,
)
from lab.core.series import TIMED_OUT_MS
from lab.core.series_types import SeriesDefinition
from lab.history.history import History, Sample


def samples_for_limit(
    series: SeriesDefinition, history: History, times: RunTimes, period_s: Period
) -> list[Sample]:
    """Return the samples of a period. A counter starts at 0, so 40, 42, 45 becomes 0, 2, 5."""
    samples = _read_or_compute(series, history, times, period_s)

    # As in the summary of a run, its last moment counts for samples, but not for users' requests.
    begin_s, end_s = period_s
    if end_s == times.end_s and series.origin != "requests":
        end_s += INCLUSIVE_END_S
    in_period = samples_between(samples, begin_s, end_s)

    if series.is_counter:
        return _running_totals([Sample(begin_s, 0), *in_period], series)
    return in_period


def _read_or_compute(
    series: SeriesDefinition, history: History, times: RunTimes, period_s: Period
) -> Sequence[Sample]:
    """Return the samples of any series. For a counter, each sample is one increase."""
    samples: Sequence[Sample]
    match series.name:
        case "consul_p99_ms":
            at_agents = _sliding_p99_ms(agent_reads(history), period_s)
            at_servers = _sliding_p99_ms(reads_at_servers(history), period_s)
            samples = merge_by_max(at_agents, at_servers)
        case "pod_log_backlog_bytes":  # A limit would read the stored name's "_max" as a statistic.
            samples = attempted_samples(history, "log_backlog_bytes_max")
        case "lease_gap_s":  # A node that a fault has stopped does not count.
            samples = samples_of_running_nodes(history, "lease_gap_s")
        case "nodes_lost":
            begin_s, _ = period_s
            lost_at_s = nodes_not_ready.first_loss_times_s(history, times, since_s=begin_s)
            samples = [Sample(at_s, 1) for at_s in lost_at_s.values()]
        case "deploys_failed":
            deploys = deploys_failed.started_deploys(history)
            samples = [Sample(deploy.at_s, 1 if deploy.value is None else 0) for deploy in deploys]
        case "requests_failed":  # Each sample of the ratio is one request, with 1 for a failure.
            samples = history.samples("requests_failed_ratio")
        case "vault_outage_s":
            samples = _vault_outages_s(history, times, period_s)
        case _:
            samples = _samples_by_definition(series, history, times)
    return samples


def _samples_by_definition(
    series: SeriesDefinition, history: History, times: RunTimes
) -> Sequence[Sample]:
    if series.origin == "failover":
        return failover_samples(series.name, history, times.end_s)
    if series.is_counter:
        return _increases(history.samples(series.name))
    if series.targets in ("sum", "max"):
        return combined_samples(history, series.name)
    if series.timeout_ms:  # Each sample is a request.
        return latencies_ms(history, series.name)
    return attempted_samples(history, series.name)


def _sliding_p99_ms(all_reads: Sequence[Sample], period_s: Period) -> list[Sample]:
    """Return the p99 of Consul's reads in a sliding window. Only the reads of the period count."""
    reads = samples_between(all_reads, *period_s)
    reads = with_failures_as_timeouts(reads, TIMED_OUT_MS["consul_p99_ms"])

    # There is one window for each read. In the first few, a single slow read would be the p99.
    windows = list(sliding_windows(reads, READ_WINDOW_S))
    skipped = min(SLOW_READS_MIN, len(windows)) - 1  # At least one window remains.
    windows = windows[skipped:]
    return [Sample(window[-1].at_s, capped_p99(present_values(window))) for window in windows]


def _vault_outages_s(history: History, times: RunTimes, period_s: Period) -> list[Sample]:
    outages_s = clip_periods(vault_down.outage_periods_s(history, times), period_s)
    return [Sample(begin_s, end_s - begin_s) for begin_s, end_s in outages_s]


def _increases(counts: Sequence[Sample]) -> list[Sample]:
    increases = []
    for target, target_counts in by_target(counts).items():
        for (_, before), (at_s, after) in pairwise(timed_values(target_counts)):
            increase = max(0.0, after - before)  # The step of a reset counts as 0.
            increases.append(Sample(at_s, increase, target=target))
    return sorted(increases, key=attrgetter("at_s"))


def _running_totals(increases: Sequence[Sample], series: SeriesDefinition) -> list[Sample]:
    """Add up the increases. Unless the series sums its targets, the highest target counts."""
    total_by_target: defaultdict[str, float] = defaultdict(float)
    totals = []
    for increase in increases:
        target = "all" if series.targets == "sum" else increase.target
        total_by_target[target] += increase.value or 0
        totals.append(Sample(increase.at_s, round(max(total_by_target.values()), 4)))
    return totals
