"""Computes the nodes' CPU caps from their use, within the cores of the machine.

A *cap* is the most CPU that a node may use, and its *multiple* is the cap divided by the node's
steady use. An *app node* runs the workload's pods. The *core node*, which is not named after CPU
cores, runs Kafka, Consul's servers, Vault and the balancer. In the *flood* of logs after an outage,
all app nodes reach their caps at once, so the machine must have the cores for all of them.
"""

import math
from dataclasses import dataclass

from lab.core.errors import Aborted, Refused
from lab.core.nodes import CAP_MULTIPLE_LOWEST
from lab.experiments.experiment import Experiment
from lab.history.sizing import CpuCaps
from lab.platform.cluster import pinned_cores
from lab.sizing.measure import CpuUse

RESERVED_CORES = 0.4
"""The control plane uses 0.2 cores during evictions. The lab and Locust get as much, because probes
must not wait for the nodes."""
FURTHER_CONTROL_PLANE_CORES = 0.1
"""The control plane of a further cluster needs less, because that cluster has only two nodes."""

CORE_MULTIPLE = 2.5
"""The core node's cap is this multiple of its use, if the machine has the cores."""
CORE_MULTIPLE_MIN = 2.0
"""With a lower multiple for the core node, Consul is slow without any fault."""
CORE_MULTIPLE_GENEROUS = 4.0
"""If Consul's servers have their own caps, the core node's cap must not be what limits them."""
CORE_FLOOD_MULTIPLE = 1.5
"""In a flood, the core node's use rises to this multiple. Its cap is higher, for bursts."""

LEADER_MULTIPLE_MIN = 1.2
"""A Consul server gets at least this multiple of the idle leader's use, which scatters by 10 %."""
CAP_CORES_MIN = 0.01
"""The kernel refuses a quota below 1 ms in a period of 100 ms."""

EXCESS_SHARE_MAX = 0.2
"""As a last resort, the nodes may exceed their budget by this share, because they are rarely all
full at once."""

_COMPARED_DECIMALS = 6
"""Figures are rounded before a comparison, so that a floating-point error does not decide it."""


class DoesNotFit(Refused):
    """The machine has too few cores for the caps."""


class SizingMissed(Aborted):
    """The nodes' use was too unsteady for the requested multiple. No fault was injected."""


def cores_for_caps(experiment: Experiment, host_cores: int) -> float:
    """Return the cores that are left for the caps of the app nodes and the core node."""
    cores = host_cores - RESERVED_CORES
    if experiment.neighbour.pods:  # The neighbour is a second cluster with a cap of its own.
        cores -= experiment.neighbour.cap_cores + FURTHER_CONTROL_PLANE_CORES

    further_clusters = experiment.clusters.count - 1
    return cores - further_clusters * FURTHER_CONTROL_PLANE_CORES


def nodes_per_core(app_nodes: int, pods: int, host_cores: int) -> int:
    """Return the most app nodes that are pinned to one core."""
    usable_cores = min(host_cores, pinned_cores(pods))
    return math.ceil(app_nodes / usable_cores)


@dataclass(frozen=True, slots=True)
class CpuBudget:
    """Describes the CPU that the nodes may use, and finds the multiple that fits into it.

    Args:
        cores: the cores for the app nodes and the core node together.
        app_nodes: the number of app nodes.
        nodes_per_core: the most app nodes that are pinned to one core, or 0 without pinning.
    """

    cores: float
    app_nodes: int
    nodes_per_core: int = 0

    def needed_cores(self, use: CpuUse, multiple: float) -> float:
        """Return the cores that the nodes use in a flood, in which each app node is at its cap."""
        app_cores = self.app_nodes * multiple * use.app_cores
        return round(app_cores + CORE_FLOOD_MULTIPLE * use.core_cores, _COMPARED_DECIMALS)

    def fits(self, use: CpuUse, multiple: float, excess_share: float = 0.0) -> bool:
        """Return whether all nodes can get their CPU at once, also those that share a core."""
        tolerance = 1 + excess_share
        allowed_cores = round(tolerance * self.cores, _COMPARED_DECIMALS)
        fits_machine = self.needed_cores(use, multiple) <= allowed_cores
        fits_one_core = self._needed_of_one_core(use, multiple) <= tolerance
        return fits_machine and fits_one_core

    def highest_multiple(self, use: CpuUse, asked: float, lowest: float) -> float:
        """Return the highest multiple that fits, from `asked` down to `lowest` in steps of 0.1.

        Raises:
            DoesNotFit: even `lowest` exceeds the budget by more than `EXCESS_SHARE_MAX`.
        """
        multiple = self._find_multiple(use, asked, lowest)
        if multiple is None:
            raise self._refusal(use, lowest)
        return multiple

    def _find_multiple(self, use: CpuUse, asked: float, lowest: float) -> float | None:
        for multiple in (asked, *_tenths_down(asked, lowest)):
            if self.fits(use, multiple):
                return multiple
        return lowest if self.fits(use, lowest, EXCESS_SHARE_MAX) else None

    def _needed_of_one_core(self, use: CpuUse, multiple: float) -> float:
        return round(self.nodes_per_core * multiple * use.app_cores, _COMPARED_DECIMALS)

    def _refusal(self, use: CpuUse, multiple: float) -> DoesNotFit:
        # Round up to hundredths, because rounding down could show a need equal to the budget.
        needed_cores = math.ceil(round(100 * self.needed_cores(use, multiple), 4)) / 100
        if needed_cores > self.cores:
            cause = (
                f"with the core node this needs {needed_cores:.2f} cores, "
                f"but the control plane and the lab leave only {self.cores:.2f}"
            )
            advice = "use a machine with more or faster cores, or fewer pods: --set workload.pods=N"
        else:
            cause = (
                f"{self.nodes_per_core} of them are pinned to one core, "
                f"and need {self._needed_of_one_core(use, multiple):.2f} cores"
            )
            advice = "use a machine with faster cores, or fewer pods: --set workload.pods=N"

        # The lab was not allowed to lower the multiple any further, but the user can.
        fitting_multiple = self._find_multiple(use, multiple, CAP_MULTIPLE_LOWEST)
        if multiple > CAP_MULTIPLE_LOWEST and fitting_multiple is not None:
            advice = f"--set shape.cap_multiple={fitting_multiple:g}; or {advice}"

        what = (
            f"give {self.app_nodes} app nodes {multiple:g} times "
            f"their use of {use.app_cores:.3f} cores"
        )
        return DoesNotFit(what, cause, advice)


def _tenths_down(highest: float, lowest: float) -> list[float]:
    """Return the whole tenths between two numbers, such as [2.2, 2.1, 2.0] for 2.25 and 2."""
    highest_tenths = math.floor(round(10 * highest, _COMPARED_DECIMALS))
    lowest_tenths = math.ceil(round(10 * lowest, _COMPARED_DECIMALS))
    return [tenths / 10 for tenths in range(highest_tenths, lowest_tenths - 1, -1)]


def plan_caps(
    use: CpuUse,
    multiple: float,
    budget: CpuBudget,
    core_cores_min: float,
    core_multiple: float = CORE_MULTIPLE,
) -> CpuCaps:
    """Return the caps of an app node, at `multiple` times its use, and of the core node.

    The core node gets `core_multiple` times its use if the app nodes leave that much of the budget.
    It never gets less than `core_cores_min`, or than `CORE_MULTIPLE_MIN` times its use.
    """
    app_cap_cores = round(multiple * use.app_cores, 4)

    left_cores = budget.cores - budget.app_nodes * app_cap_cores
    affordable_cores = min(left_cores, core_multiple * use.core_cores)
    core_cap_cores = max(core_cores_min, CORE_MULTIPLE_MIN * use.core_cores, affordable_cores)
    return CpuCaps(app_cap_cores, round(core_cap_cores, 3))


def plan_consul_cap(use: CpuUse, multiple: float, core_cap_cores: float) -> float:
    """Return the cap of each Consul server at this multiple of their mean use.

    The result is 0, which means no cap, if `multiple` is 0 or the servers were not measured.
    """
    if not multiple or not use.consul_cores:
        return 0.0

    leader_needs_cores = LEADER_MULTIPLE_MIN * use.consul_leader_cores
    cap_cores = max(CAP_CORES_MIN, multiple * use.consul_cores, leader_needs_cores)

    # On cgroup v1, a server's cap must not exceed that of its node.
    return min(core_cap_cores, round(cap_cores, 4))
