"""Selects the reads that say something about Consul.

A read can also fail for a reason on the way: the pod that it was sent to is gone or starting, or
the port that leads from this machine to the servers was closed. Such reads must not count as a slow
Consul. A read is *bad* if it is slow or gets no answer. Its value is its duration in ms.
"""

import math
from bisect import bisect_left, bisect_right
from itertools import takewhile
from operator import attrgetter

from lab.checkers.series import (
    Series,
    attempted_samples,
    present_values,
    samples_between,
    sliding_windows,
)
from lab.core.reasons import ReasonCode
from lab.core.series import TIMED_OUT_MS
from lab.history.history import Event, History, Sample
from lab.history.planned_losses import PlannedLoss, find_node_stops

READ_TIMEOUT_S = TIMED_OUT_MS["agent_read_ms"] / 1000
REFUSED_READS_MIN = 3
"""The servers' port on this machine was closed if the run ends with this many refused reads."""


def reads_at_servers(history: History) -> list[Sample]:
    """Return the reads at Consul's servers, up to the time at which their port was closed."""
    reads = attempted_samples(history, "consul_read_ms")
    return samples_between(reads, 0, port_closed_at_s(history) or math.inf)


def port_closed_at_s(history: History) -> float | None:
    """Return since when the servers' port on this machine has refused all reads, if it has."""
    # While Docker's proxy runs, it accepts a connection even without a server behind it.
    latest_first = reversed(attempted_samples(history, "consul_read_ms"))
    refused = list(takewhile(lambda read: read.reason_code == ReasonCode.REFUSED, latest_first))
    return refused[-1].at_s if len(refused) >= REFUSED_READS_MIN else None


def found_no_agent(read: Sample | Event) -> bool:
    """Return whether a read failed because its pod or agent was gone, before it reached Consul."""
    return read.reason_code in (ReasonCode.REFUSED, ReasonCode.DISCONNECTED)


def reads_that_reached_consul(history: History, slow_ms: float, window_s: float) -> list[Sample]:
    """Return the reads through agents, without the bad ones that the state of a pod explains.

    The probe does not know which pod a read went to. So if a share of the pods is ending or
    starting, that share of the reads in each window may be bad, and these reads are left out.

    Args:
        history: the run.
        slow_ms: the duration from which a read is slow.
        window_s: the length of the sliding window.
    """

    def is_bad(read: Sample) -> bool:
        return read.value is None or read.value >= slow_ms

    bad_at_servers = [read for read in reads_at_servers(history) if is_bad(read)]
    changing_shares = _changing_pod_share(history)
    stops = find_node_stops(history)

    def is_explained(read: Sample, window: Series) -> bool:
        if not is_bad(read):
            return False
        # If the servers had trouble at the same time, Consul is the cause after all.
        if _within(bad_at_servers, read.at_s - READ_TIMEOUT_S, read.at_s + READ_TIMEOUT_S):
            return False
        # The probe's Service keeps routing to the dead pods of a stopped node.
        if read.value is None and any(_overlaps_stop(read, stop) for stop in stops):
            return True

        # The pods that are ending or starting explain their share of the window's reads.
        shares = present_values(_within(changing_shares, read.at_s - window_s, read.at_s))
        bad_reads_allowed = math.ceil(max(shares, default=0.0) * len(window))
        return sum(map(is_bad, window)) <= bad_reads_allowed

    attempts = attempted_samples(history, "agent_read_ms")
    reads = [read for read in attempts if not found_no_agent(read)]
    windows = zip(reads, sliding_windows(reads, window_s), strict=True)
    return [read for read, window in windows if not is_explained(read, window)]


def _overlaps_stop(read: Sample, stop: PlannedLoss) -> bool:
    sent_s = read.started_s or read.at_s
    return stop.fault.injected_s <= read.at_s and sent_s <= stop.fault.healed_s


def _changing_pod_share(history: History) -> list[Sample]:
    """Return the share of the pods that are ending or starting, at the samples that have any."""
    pending = {pods.at_s: pods.value or 0.0 for pods in history.samples("pods_pending")}
    terminating = {pods.at_s: pods.value or 0.0 for pods in history.samples("pods_terminating")}

    shares = []
    for running in history.samples("pods_running"):
        changing = pending.get(running.at_s, 0.0) + terminating.get(running.at_s, 0.0)
        if changing:
            shares.append(Sample(running.at_s, changing / (changing + (running.value or 0.0))))
    return shares


def _within(series: Series, begin_s: float, end_s: float) -> Series:
    """Return the samples from `begin_s` up to and including `end_s`, by binary search."""
    first = bisect_left(series, begin_s, key=attrgetter("at_s"))
    last = bisect_right(series, end_s, key=attrgetter("at_s"))
    return series[first:last]
