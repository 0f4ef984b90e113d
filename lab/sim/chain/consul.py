"""Models Consul's servers: the leader's reconcile queue, raft and the catalog.

The leader turns each change of a member into a raft write, one after the other. Up to 256 changes wait in a channel, further ones are
dropped, and a full pass every 60 s finds what was missed. So the loop handles at most 1 / commit time changes a second. All writes (of this
loop, the agents, Vault and the deploys) share raft. With u writes a second and capacity for c of them:

    write latency = commit_ms / (1 - u / c) + backlog / c,     backlog' = u - c where u > c.

Answering blocking queries also takes the servers' time, and all others wait (see queries.py). With a backlog of more than
`LEADER_LOST_AFTER_S` seconds the leader loses its lease, and until the next one is elected there are no answers.

Sources: consul agent/consul/leader.go@002aea4 and server_serf.go@024b7ae (reconcile, 256, 60 s, serial), agent/ae/ae.go (an agent's own
writes), raft defaults with raft_multiplier 1, as in production: heartbeat and election 1 s. The lab's servers have twice that.
"""

from collections import deque
from collections.abc import Iterable

import numpy as np
from numpy.typing import NDArray

from lab.sim.chain.parameters import Costs
from lab.sim.chain.platform import ClusterChange
from lab.sim.chain.queries import BlockingQueries
from lab.sim.chain.workloads import FAILED, HEALTH_CHECK_INTERVAL_S, LEFT, SERVING

RECONCILE_QUEUE_SIZE = 256
"""This many changes can wait for the leader's loop (leader.go reconcileChSize)."""
RECONCILE_INTERVAL_S = 60
"""The leader makes a full pass this often (consul config ReconcileInterval)."""
SCAN_PER_MEMBER_S = 20e-6
"""A full pass is assumed to need this long for an unchanged member, as for a look-up in memory."""
WRITES_PER_JOIN = 3
"""An agent that has just joined writes its node, service and check; anti-entropy makes at least 2 to 4 writes."""
LEADER_LOST_AFTER_S = 1.5
"""The leader loses its lease after a heartbeat time-out of 1 s and a lease of 0.5 s."""
ELECTION_DURATION_S = 2.0
"""An election takes one to two election time-outs of 1 s."""
COORDINATE_INTERVAL_S = 15.0
"""Each agent sends its coordinate this often; servers write at most 128 of them a second, in batches. Source: consul config.go
CoordinateUpdatePeriod."""
COORDINATE_BATCH_SIZE = 128
RAFT_UTILIZATION_MAX = 0.95
"""Above this utilization, the backlog determines how long writes wait."""


class ConsulServers:
    """Models the three servers as one, and the catalog.

    Attributes:
        costs: commit time, and capacity for writes.
        rng: source of randomness.
        member: (M,) whether each pod's agent is alive according to gossip.
        node: (M,) the same according to the catalog's `serfHealth` check, which the leader's loop writes.
        gone: (M,) whether gossip lists the agent as failed or left. A new agent is neither alive nor gone until gossip has heard of it.
        critical: (M,) the same according to the catalog. A new node has no `serfHealth` check until the loop reaches it.
        left: (M,) whether gossip lists the agent as left.
        service_s: (M,) time in seconds from which the check of the pod's service passes; infinite if it does not.
        names_used: number of pods that the servers ever heard of; the rest are unused.
        watches: the blocking queries for the pods' services.
    """

    def __init__(self, pods: int, names: int, costs: Costs, rng: np.random.Generator, watches: BlockingQueries) -> None:
        """Start with all agents and services passing."""
        self.costs, self.rng, self.names_used, self.watches = costs, rng, pods, watches
        self.member = np.arange(names) < pods
        self.node = self.member.copy()
        self.gone, self.critical, self.left = (np.zeros(names, bool) for _ in range(3))
        self.service_s = np.where(self.member, 0.0, np.inf)
        self.waiting = deque[int]()
        self.writes_per_s = self.backlog = self._own = 0.0
        self.leaderless_until_s = -1.0
        self.leader_changes = 0

    def simulate_second(self, at_s: int, noted: Iterable[tuple[int, str]], changes: Iterable[ClusterChange], other_writes: float) -> None:
        """Simulate one second, with gossip's changes (pod, state), the changes of pods, and the number of other clients' writes."""
        self._queue_member_changes(noted)
        self._apply_pod_changes(at_s, changes)
        if self.is_leaderless(at_s):
            self.writes_per_s = 0.0
        else:
            self._commit_writes(at_s, other_writes)
        self.watches.simulate_second(self._pod_states(at_s))

    def is_leaderless(self, at_s: float) -> bool:
        """Return whether the servers have no leader."""
        return at_s < self.leaderless_until_s

    def extra_latency_ms(self) -> float:
        """Return how much longer than usual a request takes."""
        return 1000 * self.backlog / self.costs.raft_writes_per_s + self.watches.extra_latency_ms()

    def write_ms(self, at_s: float) -> float | None:
        """Return the latency of a write to the leader, or None if there is no leader."""
        if self.is_leaderless(at_s):
            return None
        busy = 1 - min(RAFT_UTILIZATION_MAX, self.writes_per_s / self.costs.raft_writes_per_s)
        return self.costs.write_ms / busy * float(self.rng.lognormal(0, self.costs.write_spread)) + self.extra_latency_ms()

    def read_ms(self, at_s: float) -> float | None:
        """Return the latency of a consistent read, for which the leader asks its quorum, or None if there is no leader."""
        if self.is_leaderless(at_s):
            return None
        return self.costs.server_read_ms * float(self.rng.lognormal(0, self.costs.server_read_spread)) + self.extra_latency_ms()

    def passing_instances(self, at_s: float) -> NDArray[np.bool_]:
        """Return (K,) whether each known pod is a passing instance: its service's check passes, and no check of its node fails.

        An agent registers its service itself, so a new instance does not wait for the leader's loop (consul agent/local/state.go
        syncService, agent/health_endpoint.go filterNonPassing).
        """
        return np.asarray(~self.critical[: self.names_used] & (self.service_s[: self.names_used] <= at_s))

    def _pod_states(self, at_s: int) -> NDArray[np.int8]:
        """Return the (K,) state of each known pod in the catalog."""
        critical, left = (flags[: self.names_used].view(np.int8) for flags in (self.critical, self.left))
        return np.asarray(SERVING * self.passing_instances(at_s).view(np.int8) + critical * (FAILED + (LEFT - FAILED) * left), np.int8)

    def _commit_writes(self, at_s: int, other_writes: float) -> None:
        loop = self._reconcile_members(at_s)
        coordinates = min(COORDINATE_BATCH_SIZE, int(self.member[: self.names_used].sum()) / COORDINATE_INTERVAL_S) / COORDINATE_BATCH_SIZE
        asked, self._own = loop + self._own + coordinates + other_writes, 0.0
        room = self.costs.raft_writes_per_s
        self.writes_per_s = asked
        self.backlog = max(0.0, self.backlog + asked - room)
        if self.backlog / room > LEADER_LOST_AFTER_S:
            self.leaderless_until_s = at_s + ELECTION_DURATION_S
            self.leader_changes += 1
            self.backlog = 0.0

    def _queue_member_changes(self, noted: Iterable[tuple[int, str]]) -> None:
        for pod, state in noted:
            if not 0 <= pod < len(self.member):
                continue
            self.names_used = max(self.names_used, pod + 1)
            self.member[pod], self.gone[pod], self.left[pod] = state == "alive", state != "alive", state == "left"
            if len(self.waiting) < RECONCILE_QUEUE_SIZE:
                self.waiting.append(pod)

    def _apply_pod_changes(self, at_s: int, changes: Iterable[ClusterChange]) -> None:
        """Register the agents of started pods. A service passes from its first check after the pod runs until the pod is stopped."""
        for change in changes:
            if change.pod is None or change.pod >= len(self.service_s):
                continue
            self.names_used = max(self.names_used, change.pod + 1)
            if change.what == "started":
                self._own += WRITES_PER_JOIN
            elif change.what == "running":
                self.service_s[change.pod] = at_s + float(self.rng.uniform(0, HEALTH_CHECK_INTERVAL_S))
            elif change.what in ("stopping", "deleted"):
                self.service_s[change.pod] = np.inf

    def _reconcile_members(self, at_s: int) -> int:
        """Simulate one second of the leader's loop, and return the number of its writes."""
        left_s, done = 1.0, 0
        if at_s % RECONCILE_INTERVAL_S == 0:
            left_s -= SCAN_PER_MEMBER_S * self.names_used
            queued, differ = set(self.waiting), (self.member != self.node) | (self.gone != self.critical)
            self.waiting.extend(int(pod) for pod in np.flatnonzero(differ) if int(pod) not in queued)
        commit_s = self.costs.write_ms / 1000 + self.extra_latency_ms() / 1000
        while self.waiting and left_s > 1e-9:
            pod = self.waiting.popleft()
            if (self.node[pod], self.critical[pod]) != (self.member[pod], self.gone[pod]):
                self.node[pod], self.critical[pod] = self.member[pod], self.gone[pod]
                left_s -= commit_s
                done += 1
        return done
