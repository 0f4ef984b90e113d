"""Gives the lab priority over other work on the nodes' machine, by raising its CPU weight.

The node agent stores the undo first, and carries it out if this process dies.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Any

from lab.adapters.local_processes import own_start_time_s
from lab.agent.commands import Handlers
from lab.core.errors import Unavailable
from lab.core.nodes import CPU_PRIORITY, Nodes
from lab.platform.cluster import ManagedCluster

WEIGHT = 3200
"""The lab gets this weight, while a terminal or a user's session has 100. Beside two busy loops,
half of it would leave a node a little short of its CPU cap."""
SMALL_MACHINE_CORES_MAX = 4
"""A larger machine is assumed to have room for the lab beside other work."""
DURATION_S_MAX = 24 * 3600.0
"""The priority ends after this time even if its process lives. No run or test takes as long."""


@dataclass(frozen=True, slots=True)
class Priority:
    """Holds the result of `raise_priority`.

    Args:
        weight: the lab's weight, as read back from the kernel.
        includes_runner: whether this process has the priority too.
        refusal: the reason, if the machine refused the priority.
    """

    weight: int
    includes_runner: bool
    refusal: str = ""


def is_needed(cluster: ManagedCluster, *, is_capped: bool = False) -> bool:
    """Return whether the lab should get priority.

    A large machine gives it only to capped nodes, because a runaway shipper would take all cores.
    """
    return is_capped or cluster.cores <= SMALL_MACHINE_CORES_MAX


def raise_priority(nodes: Nodes) -> Priority:
    """Give priority to the lab's containers, Docker's proxies for their ports, and this process.

    Later children of this process get the priority too. The call is idempotent.

    Raises:
        Unavailable: the undo could not be stored, so nothing was changed.
    """
    undo_commands: list[dict[str, Any]] = []
    nodes.recording_copy(undo_commands).restore_priority()
    nodes.register_undo(CPU_PRIORITY, undo_commands, DURATION_S_MAX)

    includes_runner = False
    refusal = ""
    try:
        pid = os.getpid()
        includes_runner = nodes.send(Handlers.raise_priority, WEIGHT, pid, own_start_time_s())
    except Unavailable as error:  # The run goes on, because an idle machine needs no priority.
        refusal = error.cause
    return Priority(nodes.priority_weight(), includes_runner, refusal)


@contextmanager
def prioritized(cluster: ManagedCluster) -> Iterator[None]:
    """Give the lab priority, if needed, for work without caps, such as the start of the cluster."""
    if not is_needed(cluster):
        yield
        return

    nodes = cluster.nodes
    raise_priority(nodes)
    try:
        yield
    finally:
        # An error here must not hide the block's own, and the agent then still has the undo.
        with suppress(Unavailable):
            nodes.restore_priority()
            nodes.clear_undo(CPU_PRIORITY)
