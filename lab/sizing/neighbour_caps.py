"""Gives the app node of each *neighbour*, a small second cluster, its final CPU cap.

A neighbour starts with `neighbour.cap_cores`, which leaves it CPU to spare. With `neighbour.tight`,
it then gets the same multiple of its use at rest as the first cluster's nodes. The budget reserves
`cap_cores` either way, so that the first cluster is the same in both cases.
"""

from functools import partial

from lab.experiments.experiment import Experiment
from lab.platform.cluster import ManagedCluster
from lab.probes.snapshots import take_snapshot
from lab.sizing.measure import WINDOW_S, Wait


def cap_neighbour(
    neighbour: ManagedCluster, experiment: Experiment, wait: Wait
) -> dict[str, float]:
    """Measure the node's use at rest, and cap it. Return that use, and the cap as read back."""
    (node,) = neighbour.app_nodes
    read_counters = partial(
        take_snapshot, neighbour.clock.now_s, partial(neighbour.nodes.cpu, node)
    )

    first = read_counters()
    wait(WINDOW_S)
    last = read_counters()
    use_cores = (last.counters.used_s - first.counters.used_s) / (last.at_s - first.at_s)

    if experiment.neighbour.tight:
        cap_cores = round(experiment.shape.cap_multiple * use_cores, 4)
        neighbour.cap({node: cap_cores}, experiment.shape.cap_period_s)

    actual = neighbour.nodes.cpu_settings(node)
    return {"use_cores": round(use_cores, 4), "cap_cores": actual.cap_cores}
