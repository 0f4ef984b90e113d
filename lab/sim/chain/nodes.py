"""Models the app nodes: who gets the CPU of a full node, and what is left for the kubelet.

A node may use no more CPU than its *cap*. Three kinds of consumers compete for it:

* The *system* is the kubelet and the container runtime.
* The *apps* are what the pods do apart from shipping logs. Each asks for less than a fair share.
* *Greedy* containers take what they can get: *loggers* (the sidecars that ship logs) with a
  backlog, pods that start, agents that hear of a stand-in's members, and a fault's busy processes.

After an outage of Kafka, the loggers are greedy until they have shipped their backlog. Meanwhile
the system gets only the small share that its cgroup weight guarantees, and the kubelet slows down
(kubelet.py). If it does not renew its lease in time, the node becomes NotReady.

A *pinned* node has one core, so the weight decides alone, and a high one *protects* the system.
With a low one and a long period of the cap, the kubelet *falls behind*, and renews its lease ever
more rarely. This is fitted to runs on containers, in which starved kubelets kept renewing their
leases if the node was not pinned, or had the default period.

For example, take a cap of 1 core, of which the system is guaranteed 0.02 and the apps need 0.2. Two
loggers with a backlog get 0.39 each, and a kubelet that needs 0.04 gets half of that.
"""

from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from lab.core.nodes import CAP_PERIOD_S
from lab.sim.chain.kubelet import KubeletLoop
from lab.sim.chain.parameters import Costs, Timers
from lab.sim.chain.sharing import Floats, satisfied_ratio, share_fairly, sum_per_node

FULL_AFTER_S = 3
"""A node is *full* after it has needed more CPU than its cap for this long. On containers, bursts
of a second or two hardly slow down reads."""
KEEPING_UP_RATIO_MIN = 0.55
"""A kubelet with less than this part of its CPU at rest falls behind. On containers, nodes were
lost with 0.33, and not with 0.61 (tests/data/queries-margin.csv)."""
FALLING_BEHIND_RATE = 0.25
"""In each second, such a kubelet's slowdown grows by this much for each second by which the cap's
period exceeds the default. With 0.5 s, it has half its speed after 10 s. On containers, it then
renews its lease once or twice in a flood."""
PROTECTED_MARGIN_MIN = 2.0
"""The runtime of a full node is not slow if the system's weight guarantees it this many times its
CPU at rest. On containers, it was slow with 0.75, and not with 2.08 (queries-margin.csv)."""


class KubeletReports(NamedTuple):
    """Lists the nodes whose kubelet reached the API server in one second."""

    renewed_lease: NDArray[np.int64]
    posted_status: NDArray[np.int64]


class AppNodes:
    """Holds the state of all nodes, in arrays of the shape (N,), with one entry per node."""

    def __init__(
        self,
        count: int,
        cap_cores: float,
        timers: Timers,
        rng: np.random.Generator,
        pinned_period_s: float | None = None,
    ) -> None:
        """Start with all nodes Ready, and each kubelet at a random point of its loops.

        `pinned_period_s` is the period of the cap, or None if the nodes are not pinned.
        """
        # The names are those in the lab's kind cluster, whose first worker runs no apps.
        self.names = [f"cascade-lab-worker{number}" for number in range(2, 2 + count)]
        self.cap_cores = cap_cores
        self.pinned_period_s = pinned_period_s
        self.ready = np.ones(count, bool)
        self.lost_at_s = np.zeros(count)  # The node last became NotReady at this time.

        # One loop renews the lease. The other posts the status, which makes a lost node Ready.
        lease_wait_s = rng.uniform(0, timers.lease_renew_s, count)
        status_wait_s = rng.uniform(0, timers.status_s, count)
        self.lease_loop = KubeletLoop(timers.lease_renew_s, timers.lease_timeout_s, lease_wait_s)
        self.status_loop = KubeletLoop(timers.status_s, timers.status_timeout_s, status_wait_s)
        self.renewed_at_s = lease_wait_s - timers.lease_renew_s  # That was before the run began.

        # Each ratio is the part of its demand that the consumer got in the last second.
        self.kubelet_satisfied_ratio: Floats = np.ones(count)
        self.runtime_satisfied_ratio: Floats = np.ones(count)
        self.app_satisfied_ratio: Floats = np.ones(count)
        self.load: Floats = np.zeros(count)  # This is the CPU use divided by the cap.
        self.overloaded_s: NDArray[np.int64] = np.zeros(count, np.int64)
        self.behind_s: NDArray[np.int64] = np.zeros(count, np.int64)

    @property
    def is_full(self) -> NDArray[np.bool_]:
        return self.overloaded_s >= FULL_AFTER_S

    def is_system_protected(self, costs: Costs) -> bool:
        """Return whether the system's weight leaves it enough CPU for bursts on a full node."""
        margin = costs.system_share * self.cap_cores / costs.system_cores
        return self.pinned_period_s is not None and margin >= PROTECTED_MARGIN_MIN

    def share_cpu(
        self,
        runtime_demand: Floats,
        app_demand: Floats,
        greedy_nodes: NDArray[np.int64],
        greedy_demand: Floats,
        costs: Costs,
    ) -> Floats:
        """Divide each node's cap for one second, and return the cores of each greedy container.

        This also updates `overloaded_s`, `load` and the three satisfied ratios.

        Args:
            runtime_demand: (N,) the cores that creating and removing pods could use.
            app_demand: (N,) the cores that all apps of a node ask for.
            greedy_nodes: the node of each greedy container.
            greedy_demand: the cores that each greedy container asks for.
            costs: says what the system needs at rest, and what its weight guarantees.
        """
        count = len(self.names)

        # The system may use what the containers leave, or else the share of its weight.
        greedy_demand_by_node = sum_per_node(greedy_nodes, greedy_demand, count)
        left_over_cores = self.cap_cores - app_demand - greedy_demand_by_node
        system_limit = np.maximum(costs.system_share * self.cap_cores, left_over_cores)
        system_demand = costs.system_cores + runtime_demand
        self.overloaded_s = np.where(left_over_cores < system_demand, self.overloaded_s + 1, 0)

        # The system is served first, then the apps, and the greedy containers divide the rest.
        system_granted = np.minimum(system_demand, system_limit)
        app_granted = np.minimum(app_demand, self.cap_cores - system_granted)
        rest_cores = self.cap_cores - system_granted - app_granted
        greedy_granted = share_fairly(rest_cores, greedy_nodes, greedy_demand)

        greedy_by_node = sum_per_node(greedy_nodes, greedy_granted, count)
        used_cores = system_granted + app_granted + greedy_by_node
        self.load = np.minimum(1.0, used_cores / self.cap_cores)
        self.runtime_satisfied_ratio = system_granted / system_demand
        self.app_satisfied_ratio = satisfied_ratio(app_granted, app_demand)

        # The runtime has a cgroup of its own (lab/platform/weights.py), so its work does not slow
        # the kubelet. This ratio only sets the kubelet's speed, and takes no further CPU.
        self.kubelet_satisfied_ratio = np.minimum(1.0, system_limit / costs.system_cores)
        return greedy_granted

    def run_kubelets(
        self, at_s: float, costs: Costs, rng: np.random.Generator, frozen_count: int
    ) -> KubeletReports:
        """Simulate one second of the kubelets. The first `frozen_count` of them report nothing."""
        share = self.kubelet_satisfied_ratio / self._advance_slowdown()
        renewed = self.lease_loop.simulate_second(share, costs.lease_call_s, costs.call_spread, rng)
        posted = self.status_loop.simulate_second(
            share, costs.status_call_s, costs.call_spread, rng
        )

        reports = KubeletReports(renewed[renewed >= frozen_count], posted[posted >= frozen_count])
        self.renewed_at_s[reports.renewed_lease] = at_s
        return reports

    def _advance_slowdown(self) -> Floats:
        """Let starved kubelets fall behind for a second. Return each one's slowdown, 1 for none."""
        is_behind = self.kubelet_satisfied_ratio < KEEPING_UP_RATIO_MIN
        self.behind_s = np.where(is_behind, self.behind_s + 1, 0)

        extra_period_s = max(0.0, (self.pinned_period_s or CAP_PERIOD_S) - CAP_PERIOD_S)
        return np.asarray(1.0 + FALLING_BEHIND_RATE * extra_period_s * self.behind_s, np.float64)

    def throttled_ratios(self, costs: Costs) -> Floats:
        """Return the share of scheduler periods in which each node was throttled.

        The formula is empirical. With a `throttle_power` of 2.5, a load of 0.5 gives 0.18.
        """
        return np.asarray(self.load**costs.throttle_power)
