"""Steers the stand-in for the rest of the gossip pool, and measures what it does and costs.

The stand-in's members come in proportion to the replacements of evicted pods that wait to start.
Other waiting pods, as in a rolling update, add none: the nodes' caps suit a pool of 13 members, so
a few hundred more would overload them on an ordinary day.

A redeployed pod adds none either, whether or not it has a new gossip key. The stand-in has no key,
so new members would load only the servers without one, and a key would seem to cure for that alone.
"""

import contextlib
import threading
from collections import deque
from collections.abc import Sequence

from lab.adapters.pool_stand_in import PoolStandIn, StandInCounts
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.nodes import Nodes
from lab.core.protocols import Emit, Probe, Reading
from lab.experiments.experiment import Experiment
from lab.probes.pods import PodWatch
from lab.probes.polling import FIRST_READING, Rate, SimpleProbe, missing, reason
from lab.probes.snapshots import Snapshot

STEERING_INTERVAL_S = 1.0
SNAPSHOTS_KEPT = 60
"""These cover more time than the slowest answer of a Consul agent."""

_SERIES = (
    "stand_in_members_total",
    "stand_in_members_alive",
    "stand_in_suspects_total",
    "stand_in_deaths_total",
    "stand_in_joins_total",
    "stand_in_push_pulls_started_total",
    "stand_in_push_pulls_answered_total",
    "stand_in_passed_on_total",
    "stand_in_unreadable_total",
    "stand_in_cpu_cores",
    "stand_in_memory_bytes",
)


class RestOfPoolWatch:
    """Tells the stand-in how many pods wait and where the real members are, and finally ends it.

    Attributes:
        life_s: the time from the arrival of a member to its death.
        has_members: whether members have come, or are about to. From then on, a list of the pool's
            members is too costly for a probe.
    """

    name = "rest_of_pool"

    def __init__(
        self,
        stand_in: PoolStandIn,
        pod_watch: PodWatch,
        experiment: Experiment,
        nodes: Nodes,
        core_and_app_nodes: tuple[Sequence[str], Sequence[str]],
        clock: Clock,
    ) -> None:
        self.stand_in = stand_in
        self.life_s = experiment.rest_of_pool.life_s
        self.has_members = False
        self._pod_watch = pod_watch
        self._pods = experiment.workload.pods
        self._nodes = nodes
        self._core_nodes, self._app_nodes = core_and_app_nodes
        self._clock = clock
        self._snapshots: deque[Snapshot[StandInCounts]] = deque(maxlen=SNAPSHOTS_KEPT)

    def run(self, _emit: Emit, stop: threading.Event) -> None:
        while not stop.wait(STEERING_INTERVAL_S):
            # The stand-in keeps its last steering meanwhile. If it has ended, the probe says so.
            with contextlib.suppress(Unavailable):
                self.steer()
        self.stand_in.close()

    def steer(self) -> None:
        """Pass on the present state, once the first replacement waits."""
        waiting = sum(not pod.redeployed for pod in self._pod_watch.waiting_replacements)
        waiting_share = min(1.0, waiting / self._pods)
        if waiting_share:
            self.has_members = True
        if not self.has_members:
            return

        # The processes are asked, because a starved kubelet does not report a new pod's address.
        servers = self._nodes.gossip_addresses(self._core_nodes)
        agents = self._nodes.gossip_addresses(self._app_nodes)
        counts = self.stand_in.steer(waiting_share, servers, agents)
        self._snapshots.append(Snapshot(self._clock.now_s(), counts))

    def count_alive_since(self, since_s: float) -> int:
        """Return how many members were alive at any time since then, or a few more.

        Raises:
            Unavailable: the stand-in does not answer.
        """
        earlier = [snapshot for snapshot in list(self._snapshots) if snapshot.at_s <= since_s]
        died = earlier[-1].counters.died if earlier else 0
        return self.stand_in.counts().came - died


def stand_in_probe(stand_in: PoolStandIn, clock: Clock) -> Probe:
    """Return a probe of the stand-in's members, its packets, and its use of CPU and memory."""
    cpu_rate = Rate(clock)

    def sample() -> list[Reading]:
        try:
            counts = stand_in.counts()
        except Unavailable as error:
            return missing(_SERIES, "pool", reason(error))

        cores = cpu_rate.of(counts.cpu_s)
        return [
            Reading("stand_in_members_total", "pool", counts.came),
            Reading("stand_in_members_alive", "pool", counts.came - counts.died),
            Reading("stand_in_suspects_total", "pool", counts.suspects),
            Reading("stand_in_deaths_total", "pool", counts.died),
            Reading("stand_in_joins_total", "pool", counts.joins),
            Reading("stand_in_push_pulls_started_total", "pool", counts.push_pulls_started),
            Reading("stand_in_push_pulls_answered_total", "pool", counts.push_pulls_answered),
            Reading("stand_in_passed_on_total", "pool", counts.passed_on),
            Reading("stand_in_unreadable_total", "pool", counts.unreadable),
            Reading("stand_in_cpu_cores", "pool", cores, FIRST_READING if cores is None else None),
            Reading("stand_in_memory_bytes", "pool", counts.memory_bytes),
        ]

    return SimpleProbe("rest_of_pool", interval_s=2.0, timeout_s=5.0, sample=sample)
