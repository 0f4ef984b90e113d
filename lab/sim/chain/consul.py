"""Models Consul's three servers as one: the leader's reconcile loop, raft and the catalog.

Gossip tells the leader when a pod's Consul agent is alive, has failed or has left. The leader
copies each such change into the catalog, with one raft write after the other. Up to 256 changes
wait in a queue. Further ones are dropped, and a full pass every 60 s finds what was missed.

All writes share raft: those of this loop, of the agents, of Vault and of the deploys. If raft can
commit c writes a second and gets u, then

    write latency = write_ms / (1 - u / c) + backlog / c,

and the backlog grows by u - c each second. If it is too long, the leader loses its lease, and there
are no answers until the next one is elected. All requests also wait behind the answers to blocking
queries (queries.py).

Sources: consul agent/consul/leader.go@002aea4 and server_serf.go@024b7ae (reconcile loop),
agent/ae/ae.go (an agent's own writes). Raft's timers are the defaults with raft_multiplier 1, as in
production: heartbeat and election take 1 s. The lab's servers have twice that.
"""

from collections import deque
from collections.abc import Iterable

import numpy as np
from numpy.typing import NDArray

from lab.sim.chain.parameters import Costs
from lab.sim.chain.platform import ClusterChange
from lab.sim.chain.queries import QueryQueue
from lab.sim.chain.sharing import EPSILON
from lab.sim.chain.workloads import FAILED, LEFT, NOT_SERVING, SERVING

RECONCILE_QUEUE_SIZE = 256
"""This many changes can wait for the leader's loop (leader.go reconcileChSize)."""
RECONCILE_INTERVAL_S = 60
"""The leader makes a full pass this often (consul config ReconcileInterval)."""
SCAN_PER_MEMBER_S = 20e-6
"""A full pass is assumed to need this long for an unchanged member, as for a look-up in memory."""

HEALTH_CHECK_INTERVAL_S = 10.0
"""A pod's health check runs this often (manifests/workload/app.yaml)."""
WRITES_PER_JOIN = 3
"""A new agent writes its node, service and check. Anti-entropy makes at least 2 to 4 writes."""
COORDINATE_INTERVAL_S = 15.0
COORDINATE_BATCH_SIZE = 128
"""Each agent sends its coordinate at that interval, and the servers write at most one batch a
second (consul config.go CoordinateUpdatePeriod)."""

RAFT_UTILIZATION_MAX = 0.95
"""Above this utilization, the backlog determines how long writes wait."""
LEADER_LOST_AFTER_S = 1.5
"""The leader loses its lease after a heartbeat time-out of 1 s and a lease of 0.5 s."""
ELECTION_DURATION_S = 2.0
"""An election takes one to two election time-outs of 1 s."""


class ConsulServers:
    """Holds what the servers know of each pod, and how busy they are.

    The arrays are indexed by the pod's number. A new agent is neither alive nor gone, until gossip
    has heard of it. It is neither alive nor critical in the catalog, until the loop reaches it.

    Attributes:
        gossip_alive, gossip_gone: whether gossip lists the agent as alive, or as failed or left.
        gossip_left: whether gossip lists it as left.
        catalog_alive, catalog_critical: whether its node's serfHealth check passes, or fails.
        passing_from_s: from when the check of the pod's service passes; infinite if it does not.
        known_pods: the servers have not heard of the pods with this or a higher number.
        reconcile_queue: the pods whose change waits for the leader's loop.
        write_backlog: the writes that raft has not committed yet.
    """

    def __init__(
        self,
        pods: int,
        pods_max: int,
        costs: Costs,
        rng: np.random.Generator,
        queries: QueryQueue,
    ) -> None:
        """Start with `pods` pods whose checks all pass, and with room for `pods_max`."""
        self.costs = costs
        self.rng = rng
        self.queries = queries

        self.known_pods = pods
        self.gossip_alive = np.arange(pods_max) < pods
        self.gossip_gone = np.zeros(pods_max, bool)
        self.gossip_left = np.zeros(pods_max, bool)
        self.catalog_alive = self.gossip_alive.copy()
        self.catalog_critical = np.zeros(pods_max, bool)
        self.passing_from_s = np.where(self.gossip_alive, 0.0, np.inf)
        self.reconcile_queue = deque[int]()

        self.writes_per_s = 0.0
        self.write_backlog = 0.0
        self._join_writes = 0.0
        self.leaderless_until_s = -np.inf
        self.leader_changes = 0

    def simulate_second(
        self,
        at_s: int,
        gossip_changes: Iterable[tuple[int, str]],
        cluster_changes: Iterable[ClusterChange],
        client_writes: float,
    ) -> None:
        """Simulate one second. A change of gossip is a pod and its state, such as (7, "failed")."""
        self._queue_gossip_changes(gossip_changes)
        self._apply_pod_changes(at_s, cluster_changes)

        if self.is_leaderless(at_s):
            self.writes_per_s = 0.0
        else:
            self._commit_writes(at_s, client_writes)
        self.queries.simulate_second(self._catalog_states(at_s))

    def is_leaderless(self, at_s: float) -> bool:
        return at_s < self.leaderless_until_s

    def extra_latency_ms(self) -> float:
        """Return how long a request waits behind raft's backlog and the blocking queries."""
        backlog_ms = 1000 * self.write_backlog / self.costs.raft_writes_per_s
        return backlog_ms + self.queries.extra_latency_ms()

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

    def passing_instances(self, at_s: float) -> NDArray[np.bool_]:
        """Return for each known pod whether its service check passes, and no node check fails.

        An agent registers its service itself, so a new instance does not wait for the leader's
        loop (consul agent/local/state.go syncService, agent/health_endpoint.go filterNonPassing).
        """
        service_passes = self.passing_from_s[: self.known_pods] <= at_s
        return np.asarray(service_passes & ~self.catalog_critical[: self.known_pods])

    def _draw_latency_ms(self, median_ms: float, spread: float) -> float:
        return median_ms * float(self.rng.lognormal(0, spread)) + self.extra_latency_ms()

    def _queue_gossip_changes(self, gossip_changes: Iterable[tuple[int, str]]) -> None:
        for pod, state in gossip_changes:
            if not 0 <= pod < len(self.gossip_alive):  # The servers have negative numbers.
                continue
            self.known_pods = max(self.known_pods, pod + 1)
            self.gossip_alive[pod] = state == "alive"
            self.gossip_gone[pod] = state != "alive"
            self.gossip_left[pod] = state == "left"
            if len(self.reconcile_queue) < RECONCILE_QUEUE_SIZE:
                self.reconcile_queue.append(pod)

    def _apply_pod_changes(self, at_s: int, changes: Iterable[ClusterChange]) -> None:
        """Let a service pass from its first check after the pod runs, until the pod is stopped."""
        for change in changes:
            if change.pod is None or change.pod >= len(self.passing_from_s):
                continue
            self.known_pods = max(self.known_pods, change.pod + 1)

            if change.new_state == "started":
                self._join_writes += WRITES_PER_JOIN
            elif change.new_state == "running":
                first_check_s = float(self.rng.uniform(0, HEALTH_CHECK_INTERVAL_S))
                self.passing_from_s[change.pod] = at_s + first_check_s
            elif change.new_state in ("stopping", "deleted"):
                self.passing_from_s[change.pod] = np.inf

    def _commit_writes(self, at_s: int, client_writes: float) -> None:
        reconcile_writes = self._run_reconcile_loop(at_s)
        coordinates = int(self.gossip_alive[: self.known_pods].sum()) / COORDINATE_INTERVAL_S
        batch_writes = min(COORDINATE_BATCH_SIZE, coordinates) / COORDINATE_BATCH_SIZE
        self.writes_per_s = reconcile_writes + self._join_writes + batch_writes + client_writes
        self._join_writes = 0.0

        capacity_per_s = self.costs.raft_writes_per_s
        self.write_backlog = max(0.0, self.write_backlog + self.writes_per_s - capacity_per_s)
        if self.write_backlog / capacity_per_s > LEADER_LOST_AFTER_S:
            self.leaderless_until_s = at_s + ELECTION_DURATION_S
            self.leader_changes += 1
            self.write_backlog = 0.0

    def _run_reconcile_loop(self, at_s: int) -> int:
        """Copy changes of gossip into the catalog for one second. Return the number of writes."""
        time_left_s = 1.0
        if at_s % RECONCILE_INTERVAL_S == 0:
            time_left_s -= SCAN_PER_MEMBER_S * self.known_pods
            self._queue_missed_changes()

        commit_s = self.costs.write_ms / 1000 + self.extra_latency_ms() / 1000
        writes = 0
        while self.reconcile_queue and time_left_s > EPSILON:
            pod = self.reconcile_queue.popleft()
            is_alive = self.gossip_alive[pod]
            is_gone = self.gossip_gone[pod]
            if self.catalog_alive[pod] != is_alive or self.catalog_critical[pod] != is_gone:
                self.catalog_alive[pod] = is_alive
                self.catalog_critical[pod] = is_gone
                time_left_s -= commit_s
                writes += 1
        return writes

    def _queue_missed_changes(self) -> None:
        """Make the full pass, which queues every pod on which gossip and the catalog disagree."""
        differs = self.gossip_alive != self.catalog_alive
        differs |= self.gossip_gone != self.catalog_critical

        queued = set(self.reconcile_queue)
        missed = [pod for pod in np.flatnonzero(differs).tolist() if pod not in queued]
        self.reconcile_queue.extend(missed)

    def _catalog_states(self, at_s: int) -> NDArray[np.int8]:
        """Return the state of each known pod as a blocking query sees it."""
        is_critical = self.catalog_critical[: self.known_pods]
        states = np.full(self.known_pods, NOT_SERVING, np.int8)
        states[self.passing_instances(at_s)] = SERVING
        states[is_critical] = FAILED
        states[is_critical & self.gossip_left[: self.known_pods]] = LEFT
        return states
