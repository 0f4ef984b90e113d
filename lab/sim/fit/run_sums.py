"""Condenses a run's history into five *measures*, by which real and simulated runs are compared.

The measures say how long the replacement of evicted pods takes, how long lost nodes stay NotReady,
and how often gossip marks a member as failed. Each is a ratio of two sums, so that runs of
different lengths can be added. For example, if 4 pods are evicted 100 s before the end and each
replacement is pending for 20 s, the first measure is 80 / 400 pod-seconds.
"""

from collections.abc import Iterable
from typing import NamedTuple

import numpy as np

from lab.history.history import Event, History
from lab.sim.fit.windows import Floats

LOGARITHM_OFFSET = 0.01
"""This is added to a measure before its logarithm is taken, since a measure can be 0."""
DIVISOR_MIN_S = 1e-9
"""This avoids a division by zero. Pods that wait although none was evicted give a huge measure."""


class RunSums(NamedTuple):
    """Holds the sums from which the measures are computed. Those of several runs can be added."""

    pending_s: float  # Pod-seconds of pending pods
    until_left_s: float  # Pod-seconds from each eviction until the pod's agent left the pool
    terminating_s: float  # Pod-seconds of terminating pods
    since_eviction_s: float  # Pod-seconds from each eviction to the end of the run
    not_ready_s: float  # Node-seconds of NotReady nodes
    node_losses: float  # How often a node became NotReady
    failures: float  # How often a member was marked as failed
    member_s: float  # Member-seconds of members that were listed as alive

    def log_measures(self) -> Floats:
        since_eviction_s = max(self.since_eviction_s, DIVISOR_MIN_S)
        measures = {
            "pending_share": self.pending_s / since_eviction_s,
            "until_left_share": self.until_left_s / since_eviction_s,
            "terminating_share": self.terminating_s / since_eviction_s,
            "not_ready_s_per_loss": self.not_ready_s / max(self.node_losses, 1),
            "failures_per_1000_member_s": 1000 * self.failures / max(self.member_s, DIVISOR_MIN_S),
        }
        return np.log(np.array(list(measures.values())) + LOGARITHM_OFFSET)


def sums_of_run(history: History) -> RunSums:
    """Return the sums of a real or simulated run, from the end of its steady phase on."""
    begin_s = _phase_end_s(history, "steady", default_s=0.0)
    end_s = _phase_end_s(history, "recovery", default_s=history.end_s)

    def events_in_span(kind: str) -> list[Event]:
        return [event for event in history.events_of(kind) if begin_s <= event.at_s <= end_s]

    evictions = [event for event in events_in_span("pod") if event["change"] == "evicting"]
    evicted_at_s = {event["pod"]: event.at_s for event in evictions}
    member_changes = events_in_span("member_change")
    departures = [event for event in member_changes if event["state"] == "left"]
    left_at_s = {event["member"]: event.at_s for event in departures}

    # An agent has the name of its pod. One that never left counts until the end of the run.
    delays_s = [max(0.0, left_at_s.get(pod, end_s) - at_s) for pod, at_s in evicted_at_s.items()]

    return RunSums(
        pending_s=_integrate(history, "pods_pending", begin_s, end_s),
        until_left_s=sum(delays_s),
        terminating_s=_integrate(history, "pods_terminating", begin_s, end_s),
        since_eviction_s=sum(end_s - at_s for at_s in evicted_at_s.values()),
        not_ready_s=_integrate(history, "nodes_not_ready", begin_s, end_s),
        node_losses=sum(event["ready"] != "True" for event in events_in_span("node")),
        failures=sum(event["state"] == "failed" for event in member_changes),
        member_s=_integrate(history, "members_alive", begin_s, end_s),
    )


def sum_over_runs(histories: Iterable[History]) -> RunSums:
    """Return each field's total over these runs."""
    sums_by_run = np.array([sums_of_run(history) for history in histories], float)
    return RunSums(*sums_by_run.sum(axis=0))


def _phase_end_s(history: History, phase: str, default_s: float) -> float:
    _, end_s = history.phase_span_s(phase) or (0.0, default_s)
    return end_s


def _integrate(history: History, series: str, begin_s: float, end_s: float) -> float:
    """Return a series' integral. A sample lasts until the next, and a missing value counts as 0."""
    samples = [sample for sample in history.samples(series) if begin_s <= sample.at_s <= end_s]
    if not samples:
        return 0.0

    ends_s = [sample.at_s for sample in samples[1:]] + [end_s]
    return sum(
        (until_s - sample.at_s) * sample.value
        for sample, until_s in zip(samples, ends_s, strict=True)
        if sample.value is not None
    )
