"""Returns the samples that a limit judges.

A *limit* is an SLO on one series. Many series are read as they are stored, but some are computed,
and those of several *targets*, such as nodes, may be combined. The computations are the same as for
the summary of a run, so that a limit and the summary never disagree.
"""

from collections import defaultdict
from collections.abc import Sequence
from itertools import pairwise
from operator import attrgetter

from lab.checkers.consul_reads import reads_at_servers
from lab.checkers.failover import failover_samples
from lab.checkers.links import consul_slow, deploys_failed, nodes_not_ready, vault_down
from lab.checkers.periods import Period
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
    with_timeouts_as_values,
)
from lab.core.series import TIMED_OUT_MS
from lab.core.series_types import SeriesDefinition
from lab.history.history import History, Sample


def limited_samples(
    series: SeriesDefinition, history: History, times: RunTimes, period_s: Period
) -> list[Sample]:
    """Return the samples of a period. Those of a counter are its increase since the begin."""
    samples = _read_or_compute(series, history, times, period_s)

    # As in the rest of the verdict, the last moment of the run counts, except for requests.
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
            samples = _consul_p99_ms(history, period_s)
        case "pod_log_backlog_bytes":
            samples = attempted_samples(history, "log_backlog_bytes_max")
        case "lease_gap_s":
            samples = samples_of_running_nodes(history, "lease_gap_s")
        case "nodes_lost":
            lost_at_s = nodes_not_ready.first_loss_times_s(history, times, since_s=period_s[0])
            samples = [Sample(at_s, 1) for at_s in lost_at_s.values()]
        case "deploys_failed":
            deploys = deploys_failed.started_deploys(history)
            samples = [Sample(deploy.at_s, 1 if deploy.value is None else 0) for deploy in deploys]
        case "requests_failed":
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
    if series.targets != "each":
        return combined_samples(history, series.name)
    if series.timeout_ms:
        return latencies_ms(history, series.name)
    return attempted_samples(history, series.name)


def _consul_p99_ms(history: History, period_s: Period) -> list[Sample]:
    """Return at each read the higher sliding p99 of the agents and the servers.

    Only the reads of the period count, also the failed ones.
    """
    places = []
    for all_reads in (consul_slow.agent_reads(history), reads_at_servers(history)):
        reads = samples_between(all_reads, *period_s)
        reads = with_timeouts_as_values(reads, TIMED_OUT_MS["consul_p99_ms"], include_failures=True)

        # Skip the first windows, in which a single slow read would be the p99, but keep one.
        windows = list(sliding_windows(reads, consul_slow.READ_WINDOW_S))
        windows = windows[consul_slow.SLOW_READS_MIN - 1 :] or windows[-1:]

        p99s = [
            Sample(window[-1].at_s, consul_slow.capped_p99(present_values(window)))
            for window in windows
        ]
        places.append(p99s)
    return consul_slow.highest_recent_values(places)


def _vault_outages_s(history: History, times: RunTimes, period_s: Period) -> list[Sample]:
    """Return the length of each outage within the period, as a sample at its begin."""
    outages = []
    for outage_begin_s, outage_end_s in vault_down.outage_periods_s(history, times):
        begin_s = max(outage_begin_s, period_s[0])
        end_s = min(outage_end_s, period_s[1])
        if begin_s < end_s:
            outages.append(Sample(begin_s, end_s - begin_s))
    return outages


def _increases(counts: Sequence[Sample]) -> list[Sample]:
    """Return by how much each target has counted up at each of its samples."""
    present = [count for count in counts if count.value is not None]

    increases = []
    for target, target_counts in by_target(present).items():
        for before, after in pairwise(target_counts):
            # A counter that was reset counts on from there.
            increase = max(0.0, (after.value or 0) - (before.value or 0))
            increases.append(Sample(after.at_s, increase, target=target))
    return sorted(increases, key=attrgetter("at_s"))


def _running_totals(increases: Sequence[Sample], series: SeriesDefinition) -> list[Sample]:
    """Add up the increases of all targets, or else those of the target that has counted most."""
    total_by_target: defaultdict[str, float] = defaultdict(float)
    totals = []
    for increase in increases:
        target = "all" if series.targets == "sum" else increase.target
        total_by_target[target] += increase.value or 0
        totals.append(Sample(increase.at_s, round(max(total_by_target.values()), 4)))
    return totals
