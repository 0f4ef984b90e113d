"""Models how a Consul server keeps its list of the stand-in's members. All three servers are alike.

Messages about arrivals and deaths wait in the *hand-off queue*, and are dropped if that is full. A
member whose death is dropped stays in the list as alive: it is a *phantom*. Some members also
*join*, for which the server sends its whole list. The server's spare CPU is divided evenly among
the open joins and the one thread that handles messages, and requests wait behind the joins.

So the overload feeds itself: phantoms lengthen the list, a longer list keeps more joins open, and
these leave less CPU for the deaths. For example, with 0.06 spare cores and 29 open joins, the
server handles 20 of 400 messages a second.

Phantoms stay until the end. On containers, the real members keep them alive through their gossip.

Sources: memberlist config.go (HandoffQueueDepth); serf snapshot.go and hashicorp/consul#4511. The
costs are those of Consul 1.2.2 on an AMD EPYC.
"""

from collections import deque

import numpy as np

from lab.sim.gossip.state import ABSENT, ALIVE, DEAD

HAND_OFF_QUEUE_SIZE = 1024
OPEN_JOINS_MAX = 32
"""The stand-in lets no more joins wait for one server (lab/workload/pool/stand_in.py)."""

MESSAGE_CORE_S = 100e-6
"""An agent needed 0.2 s to take in 2,000 members."""
SNAPSHOT_MEMBERS_MAX = 2_260
"""With more living members, the snapshot exceeds 128 KiB, and is rewritten at each change."""
SNAPSHOT_ENTRY_CORE_S = 0.45e-6
"""Rewriting takes this long for each living member, as an agent needed 22 s to take in 10,000."""
LIST_ENTRY_CORE_S = 10e-6
"""Sending the list takes this long for each member. It is fitted to when servers drop deaths."""
JOINS_WAIT_SHARE = 0.22
"""A request waits for this share of the work on the open joins. It is fitted to runs of
`cascade`."""


class ServerList:
    """Holds one server's status of each member, by its number: ABSENT, ALIVE or DEAD."""

    def __init__(self, members: int, spare_cores: float, rng: np.random.Generator) -> None:
        self.alive_count = 0
        self.failed_count = 0
        self.deaths_dropped = 0
        self.open_joins = 0.0

        self._spare_cores = spare_cores
        self._rng = rng
        self._statuses = [ABSENT] * members
        self._queue = deque[tuple[int, int]]()  # A message has a member and its new status.
        self._handler_core_s = 0.0  # This is negative while a message is half done.

    def simulate_second(self, arrivals: range, deaths: range, joins: float) -> None:
        """Receive one second's messages and joins, and spend one second's CPU on them."""
        self._receive(arrivals, deaths)
        self.open_joins = min(OPEN_JOINS_MAX, self.open_joins + joins)

        # The handler of messages gets its even share, and whatever the joins do not need.
        even_share_core_s = self._spare_cores / (1 + self.open_joins)
        budget_core_s = max(even_share_core_s, self._spare_cores - self._joins_core_s())
        used_core_s = self._handle_messages(budget_core_s)

        finished_joins = (self._spare_cores - used_core_s) / self._join_core_s()
        self.open_joins = max(0.0, self.open_joins - finished_joins)

    def extra_latency_ms(self) -> float:
        return 1000 * JOINS_WAIT_SHARE * self._joins_core_s() / self._spare_cores

    def _receive(self, arrivals: range, deaths: range) -> None:
        """Queue the messages in random order, as far as there is room."""
        messages = [(member, ALIVE) for member in arrivals] + [(member, DEAD) for member in deaths]
        for position in self._rng.permutation(len(messages)).tolist():
            member, status = messages[position]
            if len(self._queue) < HAND_OFF_QUEUE_SIZE:
                self._queue.append((member, status))
            elif status == DEAD:
                self.deaths_dropped += 1

    def _handle_messages(self, budget_core_s: float) -> float:
        """Handle messages in their order, and return how much of the budget that took."""
        self._handler_core_s += budget_core_s
        while self._queue and self._handler_core_s > 0:
            has_changed = self._apply(*self._queue.popleft())
            self._handler_core_s -= MESSAGE_CORE_S
            if has_changed and self.alive_count > SNAPSHOT_MEMBERS_MAX:
                self._handler_core_s -= SNAPSHOT_ENTRY_CORE_S * self.alive_count

        unused_core_s = max(0.0, self._handler_core_s)
        self._handler_core_s -= unused_core_s
        return budget_core_s - unused_core_s

    def _apply(self, member: int, status: int) -> bool:
        """Return whether a message changed the list. The death of an unknown member does not."""
        if status == ALIVE:
            self.alive_count += 1
        elif self._statuses[member] == ALIVE:
            self.alive_count -= 1
            self.failed_count += 1
        else:
            return False

        self._statuses[member] = status
        return True

    def _joins_core_s(self) -> float:
        return self.open_joins * self._join_core_s()

    def _join_core_s(self) -> float:
        return MESSAGE_CORE_S + LIST_ENTRY_CORE_S * (self.alive_count + self.failed_count)
