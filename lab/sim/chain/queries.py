"""Models the blocking queries, which load Consul's servers when a change of a service wakes all clients that watch it.

A query that is waiting for its answer is not woken again; it gets the newest state. The servers answer a queries a second, and every other
request waits behind them:

    waiting' = waiting + woken - a,     wait of a request = waiting / a.

The rate a is limited by the spare CPU of the core node, and by that of the leader if `shape.consul_cap_multiple` caps it.

Sources: Consul's API, "Blocking Queries"; loadtests/watchers.py. The measured costs are from a run of `cascade` on two shared cores of an
AMD EPYC. The caps are multiples of the steady use, so the rate is assumed to be the same on other machines.
"""

from abc import ABC, abstractmethod

import numpy as np
from numpy.typing import NDArray

from lab.experiments.experiment import Experiment
from lab.sim.chain.parameters import Costs
from lab.sim.chain.plan import Scenario
from lab.sim.chain.workloads import SERVING, WorkloadServices

SPARE_CORES_MIN = 0.01
"""At least this much CPU is left for answers. With a cap below its idle use a real server never gets steady; the simulated one is only
slow."""
WORKLOAD_ANSWER_S = 1.3e-3
"""An answer for a workload's service takes this much CPU of all three servers together. Measured when one pod left."""
LEADER_SHARE = 1 / 3
"""The leader does this share of that work, as measured. The same is assumed for the shared service."""
CORE_NODE_CORES, SERVER_CORES, LEADER_CORES = 0.25, 0.036, 0.051
"""These are the measured steady uses of the core node, of a server on average, and of the leader."""
CORE_MULTIPLE = 2.5
"""The sizing raises the core node's cap to this multiple of its use (lab/sizing/caps.py)."""
LOAD_WINDOW_S = 10.0
"""The load is averaged over about this long, which is the time-out of a login."""


class BlockingQueries(ABC):
    """Holds the queue of woken queries.

    Attributes:
        answers_per_s: most queries that the servers answer per second.
        waiting: queries that were woken and have no answer yet.
        load: the share of `answers_per_s` that is woken, up to 1.
    """

    def __init__(self, answers_per_s: float) -> None:
        self.answers_per_s, self.waiting, self.load = answers_per_s, 0.0, 1.0

    @abstractmethod
    def simulate_second(self, states: NDArray[np.int8]) -> None:
        """Simulate one second with these (K,) states of the known pods in the catalog."""

    @abstractmethod
    def note_deploy(self) -> None:
        """Record that a deploy has registered its canary."""

    def extra_latency_ms(self) -> float:
        """Return how much longer than usual a request takes."""
        return 1000 * self.waiting / self.answers_per_s

    def drained_ms(self, requests: int) -> float:
        """Return how much less than `extra_latency_ms` each these consecutive requests wait in total.

        While one request waits, `load` times as many queries are woken as are answered, and the next request only waits for those.
        """
        return self.extra_latency_ms() * (requests - sum(self.load**earlier for earlier in range(requests)))


class SharedQueries(BlockingQueries):
    """Models queries that all watch the app's service, so that any change wakes all of them. The load is assumed to be 1.

    Attributes:
        per_service: queries on one service.
        total: queries on all services. A run with k times the pods of its experiment has k services.
    """

    def __init__(self, per_service: int, times: float, answers_per_s: float) -> None:
        super().__init__(answers_per_s)
        self.per_service, self.total = per_service, round(times * per_service)
        self._passing: NDArray[np.bool_] | None = None

    def simulate_second(self, states: NDArray[np.int8]) -> None:
        """Wake the queries of one service for each instance that starts or stops passing."""
        if not self.per_service:
            return
        passing = states == SERVING
        before, self._passing = passing if self._passing is None else self._passing, passing
        changed = int((passing[: len(before)] ^ before).sum()) + int(passing[len(before) :].sum())
        self.waiting = max(0.0, min(self.total, self.waiting + changed * self.per_service) - self.answers_per_s)

    def note_deploy(self) -> None:
        """Do nothing, because the canary is another service."""


class WorkloadQueries(BlockingQueries):
    """Models queries that are spread evenly over the workloads' services. All services get their answers at the same rate."""

    def __init__(self, per_service: float, services: WorkloadServices, answers_per_s: float) -> None:
        super().__init__(answers_per_s)
        self.per_service, self.services, self.load = per_service, services, 0.0
        self._waiting_by_service = np.zeros(len(services.instances))

    def simulate_second(self, states: NDArray[np.int8]) -> None:
        """Wake the queries of the services that have changed, and answer as many as the servers can."""
        self._waiting_by_service[self.services.simulate_second(states)] = self.per_service
        asked = float(self._waiting_by_service.sum())
        self.load = min(1.0, self.load + ((asked - self.waiting) / self.answers_per_s - self.load) / LOAD_WINDOW_S)
        self.waiting = max(0.0, asked - self.answers_per_s)
        if asked:
            self._waiting_by_service *= self.waiting / asked

    def note_deploy(self) -> None:
        """Pass the change on to the services."""
        self.services.note_deploy()


def create_queries(experiment: Experiment, plan: Scenario, costs: Costs) -> BlockingQueries:
    """Return the experiment's queries, none of them woken. The servers' CPU grows with the number of pods, like the number of app nodes."""
    workload, answers_per_s = experiment.workload, plan.times * answer_rate_per_s(experiment, costs)
    if workload.own_services and workload.watches:
        return WorkloadQueries(workload.watches / workload.pods, WorkloadServices(plan.pods), answers_per_s)
    return SharedQueries(workload.watches, plan.times, answers_per_s)


def answer_rate_per_s(experiment: Experiment, costs: Costs) -> float:
    """Return the most queries that the servers answer per second, at the experiment's own number of pods."""
    shape = experiment.shape
    answer_s, spare_cores = costs.watch_answer_s, shape.core_cap_cores - costs.core_cores
    if experiment.workload.own_services:
        answer_s, spare_cores = WORKLOAD_ANSWER_S, max(shape.core_cap_cores, CORE_MULTIPLE * CORE_NODE_CORES) - CORE_NODE_CORES
    if shape.consul_cap_multiple:
        spare_cores = min(spare_cores, (shape.consul_cap_multiple * SERVER_CORES - LEADER_CORES) / LEADER_SHARE)
    return max(SPARE_CORES_MIN, spare_cores) / answer_s
