"""Selects the samples of nodes that were running.

A fault can stop a node on purpose. Such a node renews no lease and answers no probe, and its
silence must not look like a lack of CPU.
"""

from lab.checkers.clock_jumps import lease_gaps
from lab.checkers.series import Series
from lab.history.history import History, Sample
from lab.history.planned_losses import PlannedLoss, find_node_stops

LEASE_S = 8.0
"""A kubelet's heartbeat is the renewal of a lease, which lasts this long (see kind-config.yaml)."""


def samples_of_running_nodes(history: History, series: str) -> Series:
    """Return the samples of a series, except those of a stopped node until it is back.

    The ages of the leases (`lease_gap_s`) are also corrected for jumps of the machine's clock.
    """
    samples = lease_gaps(history) if series == "lease_gap_s" else history.samples(series)

    for stop in find_node_stops(history):
        samples = [sample for sample in samples if not _is_of_stopped_node(sample, stop)]
    return samples


def _is_of_stopped_node(sample: Sample, stop: PlannedLoss) -> bool:
    if sample.target not in stop.nodes:
        return False

    # A stop is excused until shortly after its heal. If it was long enough to make all its nodes
    # NotReady, they also get the time of one lease after they are Ready again, to renew it.
    end_s = stop.excused_until_s
    if not stop.survivors:
        end_s = max(end_s, stop.ready_s + LEASE_S)
    return stop.fault.opened_s <= sample.at_s < end_s
