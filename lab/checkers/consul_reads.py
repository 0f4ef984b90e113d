"""Selects the probes' reads that say something about Consul.

One probe reads from Consul's servers, and another reads through the Consul agent of a random pod.
A sample is one read, with its duration in ms. It is *bad* if it is slow or gets no answer.

A read can also be bad for a reason on the way: the pod is gone or *changing* (pending or
terminating), or the local port to the servers was closed. That is not a slow Consul.
"""

import math
from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from itertools import takewhile
from operator import attrgetter

from lab.checkers.series import Series, attempted_samples, peak_value, sliding_windows
from lab.core.nodes import CAP_PERIOD_S as DEFAULT_CAP_PERIOD_S
from lab.core.reasons import ReasonCode
from lab.core.series import TIMED_OUT_MS
from lab.history.history import Event, History, Sample
from lab.history.planned_losses import PlannedLoss, find_node_stops

READ_TIMEOUT_MS = TIMED_OUT_MS["agent_read_ms"]
READ_WINDOW_S = 20
"""A sliding window of this length has about 30 reads, and is much shorter than a failure."""
SLOW_READ_MS_MIN = 250
"""Users do not notice a shorter read, and a throttled node stalls for up to 100 ms."""
REFUSED_READS_MIN = 3
"""The servers' port on this machine was closed if the run ends with this many refused reads."""


def reads_at_servers(history: History) -> list[Sample]:
    """Return the reads at Consul's servers, up to the time at which their port was closed."""
    reads = attempted_samples(history, "consul_read_ms")
    closed_s = port_closed_at_s(history) or math.inf
    return [read for read in reads if 0 <= read.at_s < closed_s]


def port_closed_at_s(history: History) -> float | None:
    """Return since when the servers' port on this machine has refused all reads, if it has."""
    # Docker's proxy accepts connections even without a server, so a refusal is not Consul's.
    latest_first = reversed(attempted_samples(history, "consul_read_ms"))
    refused = list(takewhile(lambda read: read.reason_code == ReasonCode.REFUSED, latest_first))
    return refused[-1].at_s if len(refused) >= REFUSED_READS_MIN else None


def agent_reads(history: History) -> list[Sample]:
    """Return the reads through agents, without the bad ones that the state of a pod explains.

    A read that found no agent is always left out. Another bad read stays if the servers had trouble
    too. Otherwise it is left out if it may have gone to a stopped node or to a changing pod.
    """
    slow_ms = slow_threshold_ms(history)
    bad_at_servers = [read for read in reads_at_servers(history) if _is_bad(read, slow_ms)]
    changing_shares = _changing_pod_shares(history)
    stops = find_node_stops(history)

    attempts = attempted_samples(history, "agent_read_ms")
    reads = [read for read in attempts if not found_no_agent(read)]

    kept = []
    for read, window in zip(reads, sliding_windows(reads, READ_WINDOW_S), strict=True):
        is_bad_only_at_agent = _is_bad(read, slow_ms) and not _has_sample_near(bad_at_servers, read)
        is_explained = is_bad_only_at_agent and (
            _may_have_gone_to_stopped_node(read, stops)
            or _pods_explain_bad_reads(window, changing_shares, slow_ms)
        )
        if not is_explained:
            kept.append(read)
    return kept


def _pods_explain_bad_reads(window: Series, changing_shares: Series, slow_ms: float) -> bool:
    """Reads go to random pods, so if a tenth of them changes, a tenth of the reads may be bad."""
    end_s = window[-1].at_s
    share = peak_value(_within(changing_shares, end_s - READ_WINDOW_S, end_s)) or 0.0
    return sum(_is_bad(read, slow_ms) for read in window) <= math.ceil(share * len(window))


def slow_threshold_ms(history: History) -> float:
    """Return `SLOW_READ_MS_MIN`, scaled to the CFS period of the nodes' CPU limits in this run."""
    return SLOW_READ_MS_MIN * history.experiment.shape.cap_period_s / DEFAULT_CAP_PERIOD_S


def found_no_agent(read: Sample | Event) -> bool:
    """Return whether a read failed because its pod or agent was gone, before it reached Consul."""
    return read.reason_code in (ReasonCode.REFUSED, ReasonCode.DISCONNECTED)


def _is_bad(read: Sample, slow_ms: float) -> bool:
    return read.value is None or read.value >= slow_ms


def _has_sample_near(series: Series, read: Sample) -> bool:
    timeout_s = READ_TIMEOUT_MS / 1000  # A bad read can be recorded up to this much later.
    return bool(_within(series, read.at_s - timeout_s, read.at_s + timeout_s))


def _may_have_gone_to_stopped_node(read: Sample, stops: Sequence[PlannedLoss]) -> bool:
    """Return whether a read failed while a node was stopped, whose pods may still get reads."""
    if read.value is not None:
        return False
    sent_s = read.started_s or read.at_s  # Only a read that took long has its own start.
    faults = [stop.fault for stop in stops]
    return any(fault.injected_s <= read.at_s and sent_s <= fault.healed_s for fault in faults)


def _changing_pod_shares(history: History) -> list[Sample]:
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
