"""Computes the nodes' CPU caps from their use, within the cores of the machine."""

import contextlib
import math
from dataclasses import dataclass

from lab.core.errors import Aborted, Refused
from lab.core.nodes import CAP_MULTIPLE_LOWEST
from lab.experiments.experiment import Experiment
from lab.history.sizing import CpuCaps
from lab.platform.cluster import pinned_cores
from lab.sizing.measure import CpuUse

RESERVED_CORES = 0.4
"""The control plane uses 0.2 cores during evictions. The lab and Locust get as much, because probes must not wait for the nodes."""
FURTHER_CONTROL_PLANE_CORES = 0.1
"""A further cluster's control plane needs less, because it has only two nodes."""
CORE_MULTIPLE, CORE_MULTIPLE_MIN = 2.5, 2.0
"""The core node's cap is the first multiple of its use, or at least the second. With less, Consul is slow without any fault."""
CORE_MULTIPLE_GENEROUS = 4.0
"""If Consul's servers have their own caps, the core node's cap must not be what limits them."""
LEADER_MULTIPLE_MIN = 1.2
"""A Consul server's cap is at least this multiple of the idle leader's use, which scatters by a tenth."""
CAP_CORES_MIN = 0.01
"""The kernel refuses a quota below 1 ms in a period of 100 ms."""
CORE_FLOOD_MULTIPLE = 1.5
"""In a flood, the core node uses up to this multiple of its steady use. Its cap is higher, for bursts."""

EXCESS_SHARE_MAX = 0.2
"""As a last resort, the nodes may need this share more than the cores for them, because they are rarely all full at once."""


class DoesNotFit(Refused):
    """The machine has too few cores for the caps."""


class SizingMissed(Aborted):
    """The nodes' use did not stay steady enough for the multiple that was asked for. No fault was injected."""


def cores_for_caps(experiment: Experiment, host_cores: int) -> float:
    """Return the cores that are left for the caps of the app nodes and the core node."""
    neighbour = experiment.neighbour
    neighbour_cores = neighbour.cap_cores + FURTHER_CONTROL_PLANE_CORES if neighbour.pods else 0.0
    return host_cores - RESERVED_CORES - neighbour_cores - (experiment.clusters.count - 1) * FURTHER_CONTROL_PLANE_CORES


def nodes_per_core(app_nodes: int, pods: int, host_cores: int) -> int:
    """Return the most app nodes that are pinned to one core."""
    return math.ceil(app_nodes / min(host_cores, pinned_cores(pods)))


def plan_consul_cap(use: CpuUse, multiple: float, core_cap_cores: float) -> float:
    """Return the cap of each Consul server, or 0 for none. On cgroup v1 it must not exceed that of its node."""
    cap_cores = max(CAP_CORES_MIN, multiple * use.consul_cores, LEADER_MULTIPLE_MIN * use.consul_leader_cores)
    return min(core_cap_cores, round(cap_cores, 4)) if multiple and use.consul_cores else 0.0


@dataclass(frozen=True, slots=True)
class CpuBudget:
    """Holds the `cores` that all nodes may use together, and the most app nodes that are pinned to one core, which is 0 if none is."""

    cores: float
    app_nodes: int
    nodes_per_core: int = 0

    def needed_cores(self, use: CpuUse, multiple: float) -> float:
        """Return the cores that the nodes use in a flood, in which each app node is at its cap."""
        return round(self.app_nodes * multiple * use.app_cores + CORE_FLOOD_MULTIPLE * use.core_cores, 6)

    def fits(self, use: CpuUse, multiple: float, excess_share: float = 0.0) -> bool:
        """Return whether all nodes can get their CPU at once, from the machine and from the core that they are pinned to."""
        fits_machine = self.needed_cores(use, multiple) <= round((1 + excess_share) * self.cores, 6)
        return fits_machine and self._needed_of_one_core(use, multiple) <= 1 + excess_share

    def highest_multiple(self, use: CpuUse, asked: float, lowest: float) -> float:
        """Return the highest multiple from `lowest` to `asked` that fits, in steps of 0.1. The lowest may exceed the budget a little.

        Raises:
            DoesNotFit: the lowest needs over `EXCESS_SHARE_MAX` more than the budget.
        """
        tenths = range(math.floor(round(10 * asked, 6)), math.ceil(round(10 * lowest, 6)) - 1, -1)
        if multiple := next((multiple for multiple in (asked, *(tenth / 10 for tenth in tenths)) if self.fits(use, multiple)), None):
            return multiple
        if self.fits(use, lowest, EXCESS_SHARE_MAX):
            return lowest
        raise self._refusal(use, lowest)

    def _needed_of_one_core(self, use: CpuUse, multiple: float) -> float:
        return round(self.nodes_per_core * multiple * use.app_cores, 6)

    def _refusal(self, use: CpuUse, multiple: float) -> DoesNotFit:
        needed_cores = math.ceil(round(100 * self.needed_cores(use, multiple), 4)) / 100  # Rounding down could equal the budget.
        if needed_cores > self.cores:
            cause = f"with the core node this needs {needed_cores:.2f} cores, but the control plane and the lab leave only {self.cores:.2f}"
            advice = "use a machine with more or faster cores, or fewer pods: --set workload.pods=N"
        else:
            cause = f"{self.nodes_per_core} of them are pinned to one core, and need {self._needed_of_one_core(use, multiple):.2f} cores"
            advice = "use a machine with faster cores, or fewer pods: --set workload.pods=N"
        if multiple > CAP_MULTIPLE_LOWEST:
            with contextlib.suppress(DoesNotFit):
                advice = f"--set shape.cap_multiple={self.highest_multiple(use, multiple, CAP_MULTIPLE_LOWEST):g}; or {advice}"
        return DoesNotFit(f"give {self.app_nodes} app nodes {multiple:g} times their use of {use.app_cores:.3f} cores", cause, advice)


def plan_caps(use: CpuUse, multiple: float, budget: CpuBudget, core_cores_min: float, core_multiple: float = CORE_MULTIPLE) -> CpuCaps:
    """Return the caps for this use.

    Args:
        use: the nodes' steady use.
        multiple: the cap of an app node, as a multiple of its use.
        budget: the cores for the nodes.
        core_cores_min: the lowest cap of the core node.
        core_multiple: its cap as a multiple of its use, as far as the budget allows.
    """
    app_cap_cores = round(multiple * use.app_cores, 4)
    left_cores = budget.cores - budget.app_nodes * app_cap_cores
    core_cap_cores = max(core_cores_min, CORE_MULTIPLE_MIN * use.core_cores, min(left_cores, core_multiple * use.core_cores))
    return CpuCaps(app_cap_cores, round(core_cap_cores, 3))
