"""Models the blocking queries, which load Consul's servers whenever a service changes.

A client's blocking query stays open until its service changes, and is then *woken*. Woken queries
wait in one queue, of which the servers answer a fixed number per second. Every other request waits
behind them, for as long as the queue takes to drain. A query that already waits is not woken again,
because it will get the newest state anyway. For example, if 700 queries are woken and the servers
answer 100 a second, then 600 are left after that second, and a request waits 6 s.

The rate of answers depends on the CPU that is left below two limits (*caps*): that of the *core
node*, on which the servers run, and optionally that of the leader (`shape.consul_cap_multiple`).
Both are set relative to the steady use, so the rate is assumed to be the same on all machines.

Sources: Consul's API, "Blocking Queries"; loadtests/watchers.py. The costs were measured in a run
of `cascade` on two shared cores of an AMD EPYC.
"""

import math
from abc import ABC, abstractmethod

import numpy as np
from numpy.typing import NDArray

from lab.experiments.experiment import Experiment
from lab.sim.chain.parameters import Costs
from lab.sim.chain.plan import RunPlan
from lab.sim.chain.workloads import SERVING, WorkloadServices

OWN_SERVICE_ANSWER_CORE_S = 1.3e-3
"""If each pod has its own service, an answer takes this much CPU of all three servers together. It
was measured when one pod left."""
LEADER_WORK_SHARE = 1 / 3
"""The leader does this share of the work on answers. It is assumed for a shared service too."""
CORE_NODE_CORES = 0.25
"""The core node uses this much CPU in the steady state, if each pod has its own service."""
SERVER_CORES = 0.036
"""An average server uses this much CPU in the steady state."""
LEADER_CORES = 0.051
"""The leader uses this much CPU in the steady state."""
CORE_NODE_CAP_MULTIPLE = 2.5
"""The lab raises the core node's cap to this many times its steady use (lab/sizing/caps.py)."""
SPARE_CORES_MIN = 0.01
"""At least this much CPU is left for answers. With a cap below its idle use, a real server never
gets steady, but the simulated one is only slow."""
LOAD_WINDOW_S = 10.0
"""The load is averaged over about this long, which is the time-out of a login."""


class QueryQueue(ABC):
    """Holds the queue of woken queries."""

    def __init__(self, answers_per_s: float, load: float) -> None:
        self.answers_per_s = answers_per_s
        self.waiting_count = 0.0  # This many were woken and have no answer yet, on average.
        self.load = load  # This is the rate of wake-ups divided by that of answers, at most 1.

    @abstractmethod
    def simulate_second(self, states: NDArray[np.int8]) -> None:
        """Wake and answer queries for one second.

        `states` has each pod's state in the catalog, by its number, so it grows with each new pod.
        """

    @abstractmethod
    def note_deploy(self) -> None:
        """Record that a deploy has registered its canary service (deploys.py)."""

    def extra_latency_ms(self) -> float:
        return 1000 * self.waiting_count / self.answers_per_s

    def saved_by_draining_ms(self, requests: int) -> float:
        """Return the time that a series of requests saves because the queue drains meanwhile.

        The first waits for `extra_latency_ms`. During that wait the queue refills only by the
        factor `load`, so each further request waits `load` times as long as the one before. With
        a latency of 1,000 ms and a load of 0.5, three requests wait 1,000 + 500 + 250 ms instead of
        3,000, which saves 1,250 ms.
        """
        wait_factors = [self.load**earlier for earlier in range(requests)]
        return self.extra_latency_ms() * (requests - sum(wait_factors))


class SharedQueries(QueryQueue):
    """Models services that many pods share, and that `per_service` queries each watch.

    At the lab's size there is one such service, and a run of `scale` times that size has `scale`.
    The load is assumed to be 1, so the queue never drains during a request.
    """

    def __init__(self, per_service: int, scale: float, answers_per_s: float) -> None:
        super().__init__(answers_per_s, load=1.0)
        self.per_service = per_service
        self.total = round(scale * per_service)
        self._was_serving: NDArray[np.bool_] | None = None

    def simulate_second(self, states: NDArray[np.int8]) -> None:
        """Wake the queries of one service for each pod that starts or stops serving."""
        if not self.per_service:
            return

        is_serving = states == SERVING
        was_serving = is_serving if self._was_serving is None else self._was_serving
        self._was_serving = is_serving

        old_pods, new_pods = np.split(is_serving, [len(was_serving)])
        change_count = int((old_pods != was_serving).sum() + new_pods.sum())
        to_answer = min(self.total, self.waiting_count + change_count * self.per_service)
        self.waiting_count = max(0.0, to_answer - self.answers_per_s)

    def note_deploy(self) -> None:
        """Do nothing, because the canary is another service."""


class WorkloadQueries(QueryQueue):
    """Models queries that are spread evenly over one service per pod (workloads.py)."""

    def __init__(
        self, per_service: float, services: WorkloadServices, answers_per_s: float
    ) -> None:
        super().__init__(answers_per_s, load=0.0)
        self.per_service = per_service
        self.services = services
        self._waiting_by_service = np.zeros(len(services.instances))

    def simulate_second(self, states: NDArray[np.int8]) -> None:
        """Wake the queries of the changed services, and answer the same share of each service's."""
        woken_services = self.services.simulate_second(states)
        self._waiting_by_service[woken_services] = self.per_service
        to_answer = float(self._waiting_by_service.sum())

        # The load is an exponential moving average.
        current_load = (to_answer - self.waiting_count) / self.answers_per_s
        self.load = min(1.0, self.load + (current_load - self.load) / LOAD_WINDOW_S)

        self.waiting_count = max(0.0, to_answer - self.answers_per_s)
        if to_answer:
            self._waiting_by_service *= self.waiting_count / to_answer

    def note_deploy(self) -> None:
        self.services.note_deploy()


def create_queries(experiment: Experiment, plan: RunPlan, costs: Costs) -> QueryQueue:
    """Return the experiment's queries, none of which is woken yet."""
    # The servers' CPU grows with the number of pods, as the number of app nodes does.
    answers_per_s = plan.scale * answer_rate_per_s(experiment, costs)

    workload = experiment.workload
    if workload.own_services and workload.watches:
        per_service = workload.watches / workload.pods
        return WorkloadQueries(per_service, WorkloadServices(plan.pod_count), answers_per_s)
    return SharedQueries(workload.watches, plan.scale, answers_per_s)


def answer_rate_per_s(experiment: Experiment, costs: Costs) -> float:
    """Return how many queries the servers answer in a second, at the experiment's own size.

    That is the spare CPU divided by the work of an answer: 0.3 cores / 3 ms are 100 a second.
    Services per pod and a shared service were measured in different runs, so each has its figures.
    """
    has_own_services = experiment.workload.own_services
    answer_core_s = OWN_SERVICE_ANSWER_CORE_S if has_own_services else costs.watch_answer_s
    return servers_spare_cores(experiment, costs) / answer_core_s


def servers_spare_cores(experiment: Experiment, costs: Costs) -> float:
    """Return the CPU that all servers together can use beyond their steady use."""
    shape = experiment.shape
    if experiment.workload.own_services:
        raised_cap_cores = max(shape.core_cap_cores, CORE_NODE_CAP_MULTIPLE * CORE_NODE_CORES)
        node_spare_cores = raised_cap_cores - CORE_NODE_CORES
    else:
        node_spare_cores = shape.core_cap_cores - costs.core_cores

    spare_cores = min(node_spare_cores, _cores_allowed_by_leader(shape.consul_cap_multiple))
    return max(SPARE_CORES_MIN, spare_cores)


def _cores_allowed_by_leader(cap_multiple: float) -> float:
    """Return the CPU that all servers together can spend on answers before the leader is capped.

    The leader's cap is a multiple of an average server's use, and 0 means that it has none. If it
    has 0.05 cores to spare and does a third of the work, the servers can spend 0.15.
    """
    if not cap_multiple:
        return math.inf
    return (cap_multiple * SERVER_CORES - LEADER_CORES) / LEADER_WORK_SHARE
