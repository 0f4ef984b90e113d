"""Sets the scheduling priority of this process and the programs that it starts."""

import os
from collections.abc import Iterator
from contextlib import contextmanager

from lab.adapters.local_processes import own_start_time_s
from lab.agent.commands import Handlers
from lab.agent.protocol import Transport, send

NICENESS = -15
"""A run has this priority, because its probes must be on time on a busy machine. They use little CPU."""


@contextmanager
def at_niceness(niceness: int, agent: Transport) -> Iterator[None]:
    """Run a block at `niceness` (-20 is the highest priority, 19 the lowest). The node agent sets it, as this process may not be root.

    Nothing changes if the nodes are on another machine, where the agent does not see this process.
    """
    before = os.getpriority(os.PRIO_PROCESS, 0)
    send(agent, Handlers.set_niceness, pid=os.getpid(), started_s=own_start_time_s(), niceness=niceness)
    try:
        yield
    finally:
        send(agent, Handlers.set_niceness, pid=os.getpid(), started_s=own_start_time_s(), niceness=before)
