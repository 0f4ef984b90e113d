"""Models how a Consul server keeps its list of the stand-in's members. All three servers are alike.

Messages about arrivals, suspicions and deaths wait in the *hand-off queue*, and are dropped if that
is full. A member whose death is dropped stays in the list as alive: it is a *phantom*. Some members
also *join*, for which the server sends its whole list, and then lists them as alive. Its spare CPU
is divided among the open joins and the thread that handles messages. Requests wait behind both.

So the overload feeds itself: phantoms lengthen the list, a longer list keeps more joins open, and
these leave less CPU for the deaths. For example, with 0.06 spare cores and 29 open joins, the
server handles 20 of 400 messages a second.

A phantom goes once the server suspects it, and that suspicion times out. The suspicion comes from a
message, or from a *push/pull*, in which a member that knows all deaths sends its whole list.

Sources: memberlist config.go (HandoffQueueDepth); serf snapshot.go and hashicorp/consul#4511. The
costs are those of Consul 1.2.2 on an AMD EPYC.
"""

from collections import deque
from collections.abc import Sequence

import numpy as np

from lab.sim.constants import Timing
from lab.sim.formulas import suspicion_min_ms
from lab.sim.gossip.state import ABSENT, ALIVE, DEAD, SUSPECT

HAND_OFF_QUEUE_SIZE = 1024
OPEN_JOINS_MAX = 64
"""The stand-in lets no more joins wait for one server (lab/workload/pool/stand_in.py)."""
LAN = Timing()

MESSAGE_CORE_S = 100e-6
"""An agent needed 0.2 s to take in 2,000 members."""
SNAPSHOT_MEMBERS_MAX = 2_260
"""With more living members, the snapshot exceeds 128 KiB, and is rewritten at each change."""
SNAPSHOT_ENTRY_CORE_S = 0.45e-6
"""Rewriting takes this long for each living member, as an agent needed 22 s to take in 10,000."""
LIST_ENTRY_CORE_S = 2.5e-6
"""Sending the list takes this long for each member. With 0.07 spare cores and 5,000 members, a
server finished about five joins a second."""

# These two are fitted to the latency of writes in runs of `cascade`.
FULL_QUEUE_WAIT_MS = 900.0
"""A request waits this long at a server whose hand-off queue is full, and less in proportion."""
JOINS_WAIT_SHARE = 0.55
"""It also waits for this share of the work on the open joins."""


class ServerList:
    """Holds one server's status of each member, by its number. A suspect counts as alive."""

    def __init__(self, members: int, spare_cores: float, rng: np.random.Generator) -> None:
        self.alive_count = 0
        self.failed_count = 0
        self.deaths_dropped = 0
        self.open_joins = deque[int]()  # These members wait for the list.

        self._spare_cores = spare_cores
        self._rng = rng
        self._statuses = [ABSENT] * members
        self._queue = deque[tuple[int, int]]()  # A message has a member and its new status.
        self._now_s = 0
        self._suspicions = deque[tuple[float, int]]()  # Each has its deadline and its member.

        # Work that is half done at the end of a second makes its balance negative.
        self._messages_balance_core_s = 0.0
        self._joins_balance_core_s = 0.0

    def simulate_second(
        self, arrivals: range, suspects: range, deaths: range, joining: Sequence[int]
    ) -> None:
        """Receive one second's messages and joins, and spend one second's CPU on them."""
        self._now_s += 1
        while self._suspicions and self._suspicions[0][0] <= self._now_s:
            _, member = self._suspicions.popleft()
            if self._statuses[member] == SUSPECT:
                self._messages_balance_core_s -= self._apply(member, DEAD)

        self._receive(arrivals, suspects, deaths)
        self.open_joins.extend(joining[: OPEN_JOINS_MAX - len(self.open_joins)])

        # The handler of messages gets its even share, and whatever the joins do not need.
        even_share_core_s = self._spare_cores / (1 + len(self.open_joins))
        budget_core_s = max(even_share_core_s, self._spare_cores - self._joins_core_s())
        used_core_s = self._handle_messages(budget_core_s)
        self._serve_joins(self._spare_cores - used_core_s)

    def push_pull(self, gone: range) -> None:
        """Exchange lists with a member that knows these deaths, unless that takes too long."""
        share_cores = self._spare_cores / (1 + len(self.open_joins))
        budget_core_s = share_cores * LAN.tcp_timeout_ms / 1000
        work_core_s = self._list_core_s() + LIST_ENTRY_CORE_S * len(gone)
        self._joins_balance_core_s -= min(work_core_s, budget_core_s)
        if work_core_s > budget_core_s:
            return

        for member in gone:
            self._apply(member, SUSPECT)

    def extra_latency_ms(self) -> float:
        queue_ms = FULL_QUEUE_WAIT_MS * len(self._queue) / HAND_OFF_QUEUE_SIZE
        joins_ms = 1000 * JOINS_WAIT_SHARE * self._joins_core_s() / self._spare_cores
        return queue_ms + joins_ms

    def _receive(self, arrivals: range, suspects: range, deaths: range) -> None:
        """Queue the messages in random order, as far as there is room."""
        news = ((ALIVE, arrivals), (SUSPECT, suspects), (DEAD, deaths))
        messages = [(member, status) for status, members in news for member in members]
        for position in self._rng.permutation(len(messages)).tolist():
            member, status = messages[position]
            if len(self._queue) < HAND_OFF_QUEUE_SIZE:
                self._queue.append((member, status))
            elif status == DEAD:
                self.deaths_dropped += 1

    def _handle_messages(self, budget_core_s: float) -> float:
        """Handle messages in their order, and return how much of the budget that took."""
        balance_core_s = self._messages_balance_core_s + budget_core_s
        while self._queue and balance_core_s > 0:
            balance_core_s -= self._apply(*self._queue.popleft())

        self._messages_balance_core_s = min(0.0, balance_core_s)
        return budget_core_s - max(0.0, balance_core_s)

    def _serve_joins(self, budget_core_s: float) -> None:
        balance_core_s = self._joins_balance_core_s + budget_core_s
        while self.open_joins and balance_core_s > 0:
            balance_core_s -= self._list_core_s() + self._apply(self.open_joins.popleft(), ALIVE)
        self._joins_balance_core_s = min(0.0, balance_core_s)

    def _apply(self, member: int, status: int) -> float:
        """Return the work for a message. The death of an unknown member changes nothing."""
        old_status = self._statuses[member]
        if (old_status, status) == (ABSENT, ALIVE):
            self.alive_count += 1
        elif (old_status, status) == (ALIVE, SUSPECT):
            self._statuses[member] = SUSPECT
            self._suspicions.append((self._now_s + self._suspicion_s(), member))
            return MESSAGE_CORE_S  # The snapshot records no suspicion.
        elif old_status in (ALIVE, SUSPECT) and status == DEAD:
            self.alive_count -= 1
            self.failed_count += 1
        else:
            return MESSAGE_CORE_S

        self._statuses[member] = status
        if self.alive_count > SNAPSHOT_MEMBERS_MAX:
            return MESSAGE_CORE_S + SNAPSHOT_ENTRY_CORE_S * self.alive_count
        return MESSAGE_CORE_S

    def _suspicion_s(self) -> float:
        """Return how long a suspicion lasts that no other member confirms."""
        listed = self.alive_count + self.failed_count
        shortest_ms = suspicion_min_ms(listed, LAN.probe_interval_ms, LAN.suspicion_mult)
        return LAN.suspicion_max_mult * shortest_ms / 1000

    def _joins_core_s(self) -> float:
        return len(self.open_joins) * self._list_core_s()

    def _list_core_s(self) -> float:
        return LIST_ENTRY_CORE_S * (self.alive_count + self.failed_count)
