"""Puts the lab before other work on the nodes' machine. The node agent stores the undo first, and carries it out if this process dies."""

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
"""A terminal or a user's session weighs 100. Beside two busy loops, half of this weight leaves a node a little short of its cap."""

SMALL_MACHINE_CORES_MAX = 4
"""Chosen: a larger machine has room for the lab beside other work."""

DURATION_S_MAX = 24 * 3600.0
"""The priority ends after this time even if its process is still alive. No run or test takes as long."""


@dataclass(frozen=True, slots=True)
class Priority:
    """Holds the lab's weight as the kernel has it, whether this process shares it, and the reason if the machine refused it."""

    weight: int
    includes_runner: bool
    refusal: str = ""


def is_needed(cluster: ManagedCluster, *, is_capped: bool = False) -> bool:
    """Return whether the lab comes before other work. Without caps, a runaway shipper would take all cores of a large machine."""
    return is_capped or cluster.cores <= SMALL_MACHINE_CORES_MAX


def raise_priority(nodes: Nodes) -> Priority:
    """Raise the lab's containers, Docker's proxies for their ports, and this process with its later children. The call is idempotent.

    Raises:
        Unavailable: the undo is not on disk, so nothing was changed.
    """
    commands: list[dict[str, Any]] = []
    nodes.recording_copy(commands).restore_priority()
    nodes.register_undo(CPU_PRIORITY, commands, DURATION_S_MAX)
    try:
        includes_runner, refusal = nodes.send(Handlers.raise_priority, WEIGHT, os.getpid(), own_start_time_s()), ""
    except Unavailable as error:  # A run on an idle machine needs no priority.
        includes_runner, refusal = False, error.cause
    return Priority(nodes.priority_weight(), includes_runner, refusal)


@contextmanager
def prioritized(cluster: ManagedCluster) -> Iterator[None]:
    """Give the lab its priority within this block if it needs one, for work without caps, such as the start of the cluster."""
    if not is_needed(cluster):
        yield
        return
    nodes = cluster.nodes
    raise_priority(nodes)
    try:
        yield
    finally:
        with suppress(Unavailable):  # The agent keeps the undo then, and this error must not hide the block's own.
            nodes.restore_priority()
            nodes.clear_undo(CPU_PRIORITY)
