"""Returns the samples with which a *limit*, an SLO on one series, is checked.

A *counter* is judged by how much it rose within the limit's period, and any other series by its
values. Most series are read as they are stored, and a few are computed, in the same way as for the
summary of a run. A series can have several *targets*, such as one for each node.
"""

from collections import defaultdict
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
    Series,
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
from lab.checkers.shippers import worst_shipper_total
from lab.core.series import TIMED_OUT_MS
from lab.core.series_types import SeriesDefinition
from lab.history.history import History, Sample

WARM_UP_WINDOWS = SLOW_READS_MIN - 1
"""The first windows of a period have so few reads that a single slow one would be their p99."""


def samples_for_limit(
    definition: SeriesDefinition, history: History, times: RunTimes, period_s: Period
) -> list[Sample]:
    """Return the samples of a series within a period.

    A counter starts at 0: the counts 40, 42, 45 give the increases 2, 3 and the totals 0, 2, 5.
    """
    # As in the summary of a run, its last moment counts for samples, but not for users' requests.
    begin_s, end_s = period_s
    includes_end = end_s == times.end_s and definition.origin != "requests"
    before_s = end_s + INCLUSIVE_END_S if includes_end else end_s

    if definition.is_counter:
        increases = _read_increases(definition.name, history, times, period_s)
        in_period = samples_between(increases, begin_s, before_s)
        return _running_totals([Sample(begin_s, 0), *in_period], definition)

    values = _read_values(definition, history, times, period_s)
    return samples_between(values, begin_s, before_s)


def computed_samples(definition: SeriesDefinition, history: History) -> list[Sample]:
    """Return a series that no probe writes, or nothing if the run lacks what it follows from."""
    times = RunTimes.from_history(history)
    lacks_sources = definition.sources and not any(map(history.targets, definition.sources))
    if times is None or definition.origin == "probe" or lacks_sources:
        return []

    if definition.origin == "total":
        total = worst_shipper_total(definition.name, history, times)
        return [Sample(times.end_s, total.value)] if total else []
    return samples_for_limit(definition, history, times, (times.begin_s, times.end_s))


# Counters


def _read_increases(name: str, history: History, times: RunTimes, period_s: Period) -> Series:
    """Return one sample for each step by which a counter rose."""
    if name == "nodes_lost":  # A node counts once, at its first loss in the period.
        begin_s, _ = period_s
        lost_at_s = nodes_not_ready.first_loss_times_s(history, times, since_s=begin_s)
        return [Sample(at_s, 1) for at_s in lost_at_s.values()]
    if name == "deploys_failed":  # A failed deploy has no duration.
        deploys = deploys_failed.started_deploys(history)
        return [Sample(deploy.at_s, 1 if deploy.value is None else 0) for deploy in deploys]
    if name == "requests_failed":  # Each sample of the ratio is one request, with 1 for a failure.
        return history.samples("requests_failed_ratio")
    if name == "vault_outage_s":  # Each outage adds the part of it that lies in the period.
        outages_s = clip_periods(vault_down.outage_periods_s(history, times), period_s)
        return [Sample(from_s, until_s - from_s) for from_s, until_s in outages_s]
    return _differences(history.samples(name))


def _differences(counts: Series) -> list[Sample]:
    increases = []
    for target, target_counts in by_target(counts).items():
        for (_, before), (at_s, after) in pairwise(timed_values(target_counts)):
            increase = max(0.0, after - before)  # The step of a reset counts as 0.
            increases.append(Sample(at_s, increase, target=target))
    return sorted(increases, key=attrgetter("at_s"))


def _running_totals(increases: Series, definition: SeriesDefinition) -> list[Sample]:
    """Add up the increases: of all targets together, or of the target that has the most."""
    total = 0.0
    total_by_target: defaultdict[str, float] = defaultdict(float)

    totals = []
    for increase in increases:
        total += increase.value or 0
        total_by_target[increase.target] += increase.value or 0
        value = total if definition.targets == "sum" else max(total_by_target.values())
        totals.append(Sample(increase.at_s, round(value, 4)))
    return totals


# Other series


def _read_values(
    definition: SeriesDefinition, history: History, times: RunTimes, period_s: Period
) -> Series:
    """Return the values of a series. They may reach beyond the period, which the caller cuts."""
    name = definition.name
    if name == "consul_p99_ms":
        at_agents = _sliding_p99_ms(agent_reads(history), period_s)
        at_servers = _sliding_p99_ms(reads_at_servers(history), period_s)
        return merge_by_max(at_agents, at_servers)
    if name == "lease_gap_s":  # A node that a fault has stopped does not count.
        return samples_of_running_nodes(history, name)
    if name == "pod_log_backlog_bytes":  # It is an alias, as "_max" in a limit means the maximum.
        return attempted_samples(history, "log_backlog_bytes_max")
    if definition.origin == "failover":
        return failover_samples(name, history, times.end_s)
    return _read_stored(definition, history)


def _read_stored(definition: SeriesDefinition, history: History) -> Series:
    if definition.targets in ("sum", "max"):  # The targets are combined into one value.
        return combined_samples(history, definition.name)
    if definition.timeout_ms:  # Each sample is a request.
        return latencies_ms(history, definition.name)
    return attempted_samples(history, definition.name)


def _sliding_p99_ms(all_reads: Series, period_s: Period) -> list[Sample]:
    """Return at each of Consul's reads in the period the p99 of the last ones, without outliers."""
    reads = samples_between(all_reads, *period_s)
    reads = with_failures_as_timeouts(reads, TIMED_OUT_MS["consul_p99_ms"])

    windows = list(sliding_windows(reads, READ_WINDOW_S))
    judged = windows[WARM_UP_WINDOWS:] or windows[-1:]  # A very short period keeps its last one.
    return [Sample(window[-1].at_s, capped_p99(present_values(window))) for window in judged]
