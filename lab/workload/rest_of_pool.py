"""Steers the stand-in for the rest of the gossip pool, which is a load on Consul.

The stand-in's members come in proportion to the replacements of evicted pods that wait to start.
Other waiting pods, as in a rolling update, add none: the nodes' caps suit a pool of 13 members, so
a few hundred more would overload them on an ordinary day.

A redeployed pod adds none either, whether or not it has a new gossip key. The stand-in has no key,
so new members would load only the servers without one, and a key would seem to cure for that alone.
"""

import contextlib
import threading
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from typing import Protocol

from lab.adapters.pool_stand_in import PoolStandIn, StandInCounts
from lab.core.cluster import Cluster
from lab.core.errors import Unavailable
from lab.core.protocols import Emit
from lab.experiments.experiment import Experiment

STEERING_INTERVAL_S = 1.0
COUNTS_KEPT = 60
"""These cover more time than the slowest answer of a Consul agent."""


class Replacement(Protocol):
    """Describes a pod that replaces an evicted one."""

    @property
    def redeployed(self) -> bool: ...


class StandInSteering:
    """Tells the stand-in how many pods wait and where the real members are, and finally ends it.

    The runner starts and stops it like a watch.

    Args:
        clusters: the clusters whose agents are in the pool. The first one has the servers.

    Attributes:
        life_s: the time from the arrival of a member to its death.
        has_members: whether members have come, or are about to.
    """

    name = "rest_of_pool"

    def __init__(
        self,
        stand_in: PoolStandIn,
        waiting_replacements: Callable[[], Iterable[Replacement]],
        experiment: Experiment,
        clusters: Sequence[Cluster],
    ) -> None:
        self.stand_in = stand_in
        self.life_s = experiment.rest_of_pool.life_s
        self.has_members = False
        self._waiting_replacements = waiting_replacements
        self._pods = experiment.workload.pods
        self._clusters = clusters
        self._died_by_time: deque[tuple[float, int]] = deque(maxlen=COUNTS_KEPT)

    def run(self, _emit: Emit, stop: threading.Event) -> None:
        while not stop.wait(STEERING_INTERVAL_S):
            # The stand-in keeps its last steering meanwhile. If it has ended, the probe says so.
            with contextlib.suppress(Unavailable):
                self.steer()
        self.stand_in.close()

    def steer(self) -> None:
        """Pass on the present state, once the first replacement waits."""
        waiting = sum(not pod.redeployed for pod in self._waiting_replacements())
        waiting_share = min(1.0, waiting / self._pods)
        if waiting_share:
            self.has_members = True
        if not self.has_members:
            return

        # The processes are asked, because a starved kubelet does not report a new pod's address.
        main = self._clusters[0]
        servers = main.nodes.gossip_addresses([main.core])
        agents = []
        for cluster in self._clusters:
            agents += cluster.nodes.gossip_addresses(cluster.app_nodes)

        counts = self.stand_in.steer(waiting_share, servers, agents)
        self._died_by_time.append((main.clock.now_s(), counts.died))

    def counts(self) -> StandInCounts:
        return self.stand_in.counts()

    def count_alive_since(self, since_s: float) -> int:
        """Return how many members were alive at any time since then, or a few more."""
        died_earlier = [died for at_s, died in list(self._died_by_time) if at_s <= since_s]
        return self.counts().came - max(died_earlier, default=0)
