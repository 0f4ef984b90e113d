"""Selects the reads that say something about Consul, and not only about the pod or the port that they were sent to."""

import math
from bisect import bisect_left, bisect_right
from itertools import takewhile
from operator import attrgetter

from lab.checkers.series import Series, attempted_samples, present_values, samples_between, sliding_windows
from lab.core.reasons import ReasonCode
from lab.core.series import TIMED_OUT_MS
from lab.history.history import Event, History, Sample
from lab.history.planned_losses import find_node_stops

READ_TIMEOUT_S = TIMED_OUT_MS["agent_read_ms"] / 1000
REFUSED_READS_MIN = 3
"""The port of the servers on this machine was closed if the run ends with this many refused reads."""


def reads_at_servers(history: History) -> list[Sample]:
    """Return the reads at Consul's servers, without those after the port on this machine was closed."""
    return samples_between(attempted_samples(history, "consul_read_ms"), 0, port_closed_at_s(history) or math.inf)


def port_closed_at_s(history: History) -> float | None:
    """Return since when the port has refused all reads. While Docker's proxy runs, it accepts a connection even without a server."""
    latest_first = reversed(attempted_samples(history, "consul_read_ms"))
    refused = list(takewhile(lambda read: read.reason_code == ReasonCode.REFUSED, latest_first))
    return refused[-1].at_s if len(refused) >= REFUSED_READS_MIN else None


def found_no_agent(read: Sample | Event) -> bool:
    """Return whether a read failed because its pod or agent was gone, so that Consul was not asked."""
    return read.reason_code in (ReasonCode.REFUSED, ReasonCode.DISCONNECTED)


def reads_that_reached_consul(history: History, slow_ms: float, window_s: float) -> list[Sample]:
    """Return the reads through agents, without those that a pod which is gone, ending or starting explains.

    The probe does not know which pod a read went to. So if a share of the pods is ending or starting, that share of the reads in each
    window may be slow or fail, and these reads are left out. They do count if a read at the servers was also bad at that time.
    The same holds for all unanswered reads while a node is stopped, because the probe's Service keeps routing to its dead pods.

    Args:
        history: the run.
        slow_ms: the duration from which a read is slow.
        window_s: the length of the sliding window.
    """

    def is_bad(read: Sample) -> bool:
        return read.value is None or read.value >= slow_ms

    reads = [read for read in attempted_samples(history, "agent_read_ms") if not found_no_agent(read)]
    bad_at_servers = [read for read in reads_at_servers(history) if is_bad(read)]
    changing, stops = _changing_pod_share(history), find_node_stops(history)

    def is_explained(window: Series) -> bool:
        at_s = window[-1].at_s
        if not is_bad(window[-1]) or _within(bad_at_servers, at_s - READ_TIMEOUT_S, at_s + READ_TIMEOUT_S):
            return False
        sent_s = window[-1].started_s or at_s
        if window[-1].value is None and any(stop.fault.injected_s <= at_s and sent_s <= stop.fault.healed_s for stop in stops):
            return True
        share = max(present_values(_within(changing, at_s - window_s, at_s)), default=0.0)
        return sum(map(is_bad, window)) <= math.ceil(share * len(window))

    return [window[-1] for window in sliding_windows(reads, window_s) if not is_explained(window)]


def _changing_pod_share(history: History) -> list[Sample]:
    """Return the share of the pods that are ending or starting, at each sample."""
    pending, terminating = ({point.at_s: point.value or 0.0 for point in history.samples(f"pods_{s}")} for s in ("pending", "terminating"))
    counts = ((point, pending.get(point.at_s, 0.0) + terminating.get(point.at_s, 0.0)) for point in history.samples("pods_running"))
    return [Sample(running.at_s, changing / (changing + (running.value or 0.0))) for running, changing in counts if changing]


def _within(series: Series, begin_s: float, end_s: float) -> Series:
    return series[bisect_left(series, begin_s, key=attrgetter("at_s")) : bisect_right(series, end_s, key=attrgetter("at_s"))]
