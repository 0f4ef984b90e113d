"""Models the load on Consul's three servers, and how long their answers take.

All writes go through raft: those of the leader's own loop (catalog.py), of the pods' agents, of
Vault and of the deploys. If raft can commit c writes a second and gets u, then

    write latency = write_ms / (1 - u / c) + backlog / c,

and the backlog grows by u - c each second. For example, with c = 1,000 and u = 500, a write takes
twice its idle time. With u = 2,000, the backlog is 2 s long after two seconds, so the leader loses
its lease, and there are no answers until the next one is elected. All requests also wait behind the
answers to blocking queries (queries.py), and behind a stand-in's members (server_list.py).

The model has raft's timers for production (raft_multiplier 1), not the lab's, which are twice as
long. Source: consul agent/ae/ae.go (an agent's own writes).
"""

from collections.abc import Iterable

import numpy as np

from lab.sim.chain.catalog import NEVER_S, Catalog
from lab.sim.chain.lifecycle import PodEvent, PodTransition
from lab.sim.chain.parameters import Costs
from lab.sim.chain.queries import QueryQueue
from lab.sim.chain.server_list import ServerList

HEALTH_CHECK_INTERVAL_S = 10.0
"""A pod's health check runs this often (manifests/workload/app.yaml)."""
WRITES_PER_JOIN = 3
"""A new agent makes one write each for its node, its service and its check."""
COORDINATE_INTERVAL_S = 15.0
COORDINATE_BATCH_SIZE = 128
"""Each agent sends its network coordinate at that interval, and the servers write at most one batch
a second (consul config.go CoordinateUpdatePeriod)."""

RAFT_UTILIZATION_MAX = 0.95
"""Above this utilization, the backlog determines how long writes wait."""
LEADER_LOST_AFTER_S = 1.5
"""The leader loses its lease after a heartbeat time-out of 1 s and a lease of 0.5 s."""
ELECTION_DURATION_S = 2.0
"""An election takes one to two election time-outs of 1 s."""
STAND_IN_WAITS_PER_WRITE = 0.4
"""Under a stand-in's load, the ten writes of a login took as long as four single ones."""


class ConsulServers:
    """Models the three servers as one, with a single raft log and a single queue of queries."""

    def __init__(
        self,
        catalog: Catalog,
        costs: Costs,
        rng: np.random.Generator,
        queries: QueryQueue,
        server_list: ServerList | None = None,
    ) -> None:
        """Start idle. `server_list` has the members of a stand-in, if the run has one."""
        self.catalog = catalog
        self.costs = costs
        self.rng = rng
        self.queries = queries
        self.server_list = server_list

        self.writes_per_s = 0.0
        self.write_backlog = 0.0  # Raft has not committed these writes yet.
        self.leaderless_until_s = 0.0
        self.leader_changes = 0
        self._join_writes = 0.0  # Unlike clients' writes, these are kept until there is a leader.

    def simulate_second(
        self,
        at_s: int,
        gossip_changes: Iterable[tuple[int, str]],
        pod_changes: Iterable[PodTransition],
        client_writes: float,
    ) -> None:
        """Update the catalog, commit writes, and wake the queries for the pods that have changed.

        A change of gossip is a pod and its state, such as (7, "failed").
        """
        for pod, state in gossip_changes:
            self.catalog.queue_gossip_change(pod, state)
        for change in pod_changes:
            self._apply_pod_change(at_s, change)

        if self.is_leaderless(at_s):
            self.writes_per_s = 0.0
        else:
            self._commit_writes(at_s, client_writes)
        self.queries.simulate_second(self.catalog.pod_states(at_s))

    def is_leaderless(self, at_s: float) -> bool:
        return at_s < self.leaderless_until_s

    def extra_latency_ms(self) -> float:
        """Return how long a request waits behind raft's backlog, the queries and a stand-in."""
        backlog_ms = 1000 * self.write_backlog / self.costs.raft_writes_per_s
        return backlog_ms + self.queries.extra_latency_ms() + self._stand_in_wait_ms()

    def draw_write_ms(self, at_s: float) -> float | None:
        """Return the latency of a write to the leader, or None if there is no leader."""
        if self.is_leaderless(at_s):
            return None
        utilization = min(RAFT_UTILIZATION_MAX, self.writes_per_s / self.costs.raft_writes_per_s)
        median_ms = self.costs.write_ms / (1 - utilization)
        return self._draw_latency_ms(median_ms, self.costs.write_spread)

    def draw_read_ms(self, at_s: float) -> float | None:
        """Return the latency of a consistent read, or None if there is no leader."""
        if self.is_leaderless(at_s):
            return None
        return self._draw_latency_ms(self.costs.server_read_ms, self.costs.server_read_spread)

    def draw_transaction_ms(self, at_s: float, own_ms: float, write_count: int) -> float | None:
        """Return a client's own time plus that of its writes in a row, or None without a leader."""
        writes_ms = []
        for _ in range(write_count):
            write_ms = self.draw_write_ms(at_s)
            if write_ms is None:
                return None
            writes_ms.append(write_ms)

        # Each latency includes the whole queue of queries, which in fact drains meanwhile.
        saved_ms = self.queries.saved_by_draining_ms(write_count)
        saved_ms += (1 - STAND_IN_WAITS_PER_WRITE) * write_count * self._stand_in_wait_ms()
        return own_ms + sum(writes_ms) - saved_ms

    def _stand_in_wait_ms(self) -> float:
        return 0.0 if self.server_list is None else self.server_list.extra_latency_ms()

    def _draw_latency_ms(self, median_ms: float, spread: float) -> float:
        return median_ms * float(self.rng.lognormal(0, spread)) + self.extra_latency_ms()

    def _apply_pod_change(self, at_s: int, change: PodTransition) -> None:
        """Count a new agent's writes, and let a service pass from its first check until it ends."""
        if change.pod >= self.catalog.pods_max:
            return
        self.catalog.note_pod(change.pod)

        if change.event is PodEvent.STARTED:
            self._join_writes += WRITES_PER_JOIN
        elif change.event is PodEvent.RUNNING:
            first_check_s = float(self.rng.uniform(0, HEALTH_CHECK_INTERVAL_S))
            self.catalog.set_passing_from(change.pod, at_s + first_check_s)
        elif change.event in (PodEvent.SIGNALLED, PodEvent.DELETED):
            self.catalog.set_passing_from(change.pod, NEVER_S)

    def _commit_writes(self, at_s: int, client_writes: float) -> None:
        write_s = self.costs.write_ms / 1000 + self.extra_latency_ms() / 1000
        reconcile_writes = self.catalog.reconcile(at_s, write_s)
        agent_writes = reconcile_writes + self._join_writes + self._coordinate_writes_per_s()
        self.writes_per_s = agent_writes + client_writes
        self._join_writes = 0.0

        capacity_per_s = self.costs.raft_writes_per_s
        self.write_backlog = max(0.0, self.write_backlog + self.writes_per_s - capacity_per_s)
        if self.write_backlog / capacity_per_s > LEADER_LOST_AFTER_S:
            self.leaderless_until_s = at_s + ELECTION_DURATION_S
            self.leader_changes += 1
            self.write_backlog = 0.0  # The uncommitted writes fail with their leader.

    def _coordinate_writes_per_s(self) -> float:
        """Return how often a batch of coordinates fills up: 0.5 times a second for 960 agents."""
        coordinates_per_s = self.catalog.count_alive_agents() / COORDINATE_INTERVAL_S
        return min(1.0, coordinates_per_s / COORDINATE_BATCH_SIZE)
