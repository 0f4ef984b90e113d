"""Shares each node's CPU among its consumers, for all nodes at once.

A consumer is anything that asks for CPU, such as a container. The consumers of all nodes are in one
array, and a second array of the same length says on which node each one is.
"""

import numpy as np
from numpy.typing import NDArray

Floats = NDArray[np.float64]

EPSILON = 1e-9
"""Less time or CPU than this is a rounding error."""
SHARING_ROUNDS_MAX = 8
"""After this many rounds of water filling, less than a thousandth of a core is left over."""


def sum_per_node(nodes: NDArray[np.int64], amounts: Floats, node_count: int) -> Floats:
    """Return each node's sum of the amounts, where `amounts[i]` belongs to node `nodes[i]`."""
    return np.asarray(np.bincount(nodes, amounts, node_count), np.float64)


def satisfied_ratio(available: Floats, needed: Floats) -> Floats:
    """Return the part of each need that is met: 0.5 for 1 of 2, and 1 for 3 of 2 or for 0 of 0."""
    return np.divide(available, needed, out=np.ones(len(needed)), where=needed > available)


def share_fairly(available: Floats, nodes: NDArray[np.int64], demands: Floats) -> Floats:
    """Return the CPU that each consumer gets. `available` has one entry per node.

    The method is water filling. Each round divides what is left of a node evenly among its
    consumers that want more, and none takes more than it wants. So of 1 core, the demands 0.1, 1
    and 1 get 0.1, 0.45 and 0.45.
    """
    node_count = len(available)
    available = np.maximum(available, 0.0)
    granted = np.zeros(len(demands))
    unmet = demands.copy()

    for _ in range(SHARING_ROUNDS_MAX):
        waiting = np.flatnonzero(unmet > EPSILON)
        their_nodes = nodes[waiting]
        waiting_per_node = np.bincount(their_nodes, minlength=node_count)
        is_wanted = waiting_per_node > 0
        if not (available[is_wanted] > EPSILON).any():
            break

        offers = np.divide(available, waiting_per_node, out=np.zeros(node_count), where=is_wanted)
        taken = np.minimum(unmet[waiting], offers[their_nodes])
        granted[waiting] += taken
        unmet[waiting] -= taken
        available = available - sum_per_node(their_nodes, taken, node_count)
    return granted
