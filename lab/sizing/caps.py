"""Computes the nodes' CPU limits, called *caps*, and checks them against a later measurement.

A cap is a *multiple* of the use at rest: with a use of 0.1 cores, a multiple of 2.4 gives 0.24
cores. The *app nodes* run the workload. The *core node* runs Kafka and Consul's servers, and each
of those servers can have a cap of its own.

The experiment has `shape.cap_multiple`. The *asked* multiple is that, or a lower one if the caps
would not fit the machine. The *achieved* multiple is the one that is measured under the caps.
"""

from dataclasses import asdict, dataclass, replace

from lab.core.errors import Aborted
from lab.core.nodes import CAP_MULTIPLE_LOWEST
from lab.experiments.experiment import Experiment
from lab.history.sizing import CpuCaps, SizingFigures
from lab.platform.cluster import ManagedCluster
from lab.sizing.budget import CpuBudget, cores_for_caps, most_nodes_on_one_cpu
from lab.sizing.corrections import CAP_MULTIPLE_FIELD, may_correct
from lab.sizing.measure import CpuUse

CORE_NODE_MULTIPLE = 2.5
"""The core node's cap is this multiple of its use, if the machine has enough CPU."""
CORE_NODE_MULTIPLE_MIN = 2.0
"""With a lower multiple for the core node, Consul is slow without any fault."""
CORE_NODE_MULTIPLE_WITH_CONSUL_CAPS = 4.0
"""If Consul's servers have their own caps, the core node's cap must not be what limits them."""

LEADER_MULTIPLE_MIN = 1.2
"""A Consul server gets at least this multiple of the idle leader's use, which scatters by 10 %."""
CAP_CORES_MIN = 0.01
"""The kernel refuses a quota below 1 ms in a period of 100 ms."""

MULTIPLE_TOLERANCE = 0.05
"""The achieved multiple may differ from the requested one by this share."""
CONSUL_SPARE_TOLERANCE = 0.4
"""The CPU that Consul's cap leaves to its idle leader may be off by this share, because the
leader's small use scatters more."""


class SizingMissed(Aborted):
    """The nodes' use was too unsteady for the requested multiple. No fault was injected."""


@dataclass(frozen=True, slots=True)
class CappedUse:
    """Holds the nodes' use that was measured under a `CapPlan`."""

    caps: CpuCaps
    asked_multiple: float
    use: CpuUse

    @property
    def achieved_multiple(self) -> float:
        """Return the multiple that the app nodes really have."""
        return self.caps.app_cap_cores / self.use.app_cores

    @property
    def error_share(self) -> float:
        """Return 0.1 if the multiple is 10 % above or below the one that was asked for."""
        return abs(self.achieved_multiple / self.asked_multiple - 1)

    def describe_error(self) -> str:
        return (
            f"the app nodes' cap is {self.achieved_multiple:.2f} times their use "
            f"instead of {self.asked_multiple:g} times"
        )

    def figures(self) -> SizingFigures:
        """Return the caps and the use in the form that the history stores."""
        return SizingFigures(
            **asdict(self.caps),
            app_use_cores=round(self.use.app_cores, 4),
            core_use_cores=round(self.use.core_cores, 4),
            consul_use_cores=round(self.use.consul_cores, 4),
            consul_leader_use_cores=round(self.use.consul_leader_cores, 4),
            asked_multiple=self.asked_multiple,
            achieved_multiple=round(self.achieved_multiple, 3),
            core_throttled_share=round(self.use.core_throttled_share, 3),
        )


@dataclass(frozen=True, slots=True)
class CapPlan:
    """Holds a set of caps, and the multiple that the app nodes should have under them."""

    caps: CpuCaps
    asked_multiple: float

    def measured(self, use: CpuUse) -> CappedUse:
        return CappedUse(self.caps, self.asked_multiple, use)


class CapPlanner:
    """Plans an experiment's caps. With `may_lower_multiple`, they shrink to fit the machine."""

    def __init__(
        self, cluster: ManagedCluster, experiment: Experiment, *, may_lower_multiple: bool
    ) -> None:
        self._shape = experiment.shape
        self._has_stand_in = experiment.rest_of_pool.members > 0
        self._lowest_multiple = self._shape.cap_multiple
        if may_lower_multiple and may_correct(experiment, CAP_MULTIPLE_FIELD):
            self._lowest_multiple = min(self._shape.cap_multiple, CAP_MULTIPLE_LOWEST)

        nodes = len(cluster.app_nodes)
        nodes_per_cpu = None
        if self._shape.pinned:
            nodes_per_cpu = most_nodes_on_one_cpu(nodes, experiment.workload.pods, cluster.cores)
        self._budget = CpuBudget(cores_for_caps(experiment, cluster.cores), nodes, nodes_per_cpu)

    def fits(self, use: CpuUse) -> bool:
        """Return whether the machine has the CPU for the requested multiple of this use."""
        return self._budget.fits(use, self._shape.cap_multiple)

    def plan(self, use: CpuUse) -> CapPlan:
        """Return the caps at the highest allowed multiple of this use, or raise `DoesNotFit`."""
        shape = self._shape
        multiple = shape.cap_multiple
        if self._has_stand_in:
            multiple = self._budget.multiple_for_poisoned_pool(
                use, multiple, self._lowest_multiple, shape.consul_cap_multiple
            )
        multiple = self._budget.highest_multiple(use, multiple, self._lowest_multiple)

        core_node_multiple = CORE_NODE_MULTIPLE
        if shape.consul_cap_multiple:
            core_node_multiple = CORE_NODE_MULTIPLE_WITH_CONSUL_CAPS
        caps = plan_caps(use, multiple, self._budget, shape.core_cap_cores, core_node_multiple)
        return CapPlan(replace(caps, consul_cap_cores=self._consul_cap(use, caps)), multiple)

    def describe_miss(self, capped: CappedUse) -> str | None:
        """Return why the caps must be set again, or None if they are within the tolerances."""
        if capped.error_share > MULTIPLE_TOLERANCE:
            return capped.describe_error()

        actual = capped.caps.consul_cap_cores
        wanted = self._consul_cap(capped.use, capped.caps)
        spare_of_leader = wanted - capped.use.consul_leader_cores
        if abs(actual - wanted) > CONSUL_SPARE_TOLERANCE * spare_of_leader:
            return f"the Consul servers' cap is {actual:.3f} cores instead of {wanted:.3f}"
        return None

    def _consul_cap(self, use: CpuUse, node_caps: CpuCaps) -> float:
        """Return the cap of each Consul server in cores, or 0 if the servers get no cap."""
        multiple = self._shape.consul_cap_multiple
        if not multiple or not use.consul_cores:
            return 0.0

        leader_needs = LEADER_MULTIPLE_MIN * use.consul_leader_cores
        cap = max(CAP_CORES_MIN, multiple * use.consul_cores, leader_needs)

        # On cgroup v1, a server's cap must not exceed that of its node.
        return min(node_caps.core_cap_cores, round(cap, 4))


def plan_caps(
    use: CpuUse,
    multiple: float,
    budget: CpuBudget,
    core_node_cap_min: float,
    core_node_multiple: float = CORE_NODE_MULTIPLE,
) -> CpuCaps:
    """Return the caps of an app node, at `multiple` times its use, and of the core node.

    The core node gets `core_node_multiple` times its use if the app nodes leave that much. It
    always gets its minimum, even beyond the budget, because it reaches its cap only in bursts.
    """
    app_cap = round(multiple * use.app_cores, 4)

    left_over = budget.cores - budget.app_nodes * app_cap
    affordable = min(left_over, core_node_multiple * use.core_cores)
    minimum = max(core_node_cap_min, CORE_NODE_MULTIPLE_MIN * use.core_cores)
    return CpuCaps(app_cap, round(max(minimum, affordable), 3))
