"""Decides how large the nodes' CPU limits, called *caps*, can be on this machine.

A cap is a *multiple* of the CPU that a node uses at rest. The *app nodes* run the workload, and one
*core node* runs Kafka and Consul. In the flood of logs after an outage, all app nodes reach their
caps at once, so the machine must have the CPU for all of them.
"""

import math
from dataclasses import dataclass

from lab.core.errors import Refused
from lab.core.nodes import CAP_MULTIPLE_LOWEST
from lab.experiments.experiment import Experiment
from lab.platform.cluster import pinned_cores
from lab.platform.gossip_pool import CONSUL_SERVERS
from lab.sizing.measure import CpuUse

RESERVED_CORES = 0.4
"""The control plane uses 0.2 cores during evictions. The lab and Locust get as much, because probes
must not wait for the nodes."""
FURTHER_CONTROL_PLANE_CORES = 0.1
"""The control plane of a further cluster needs less, because it has fewer nodes to manage."""

CORE_NODE_FLOOD_MULTIPLE = 1.5
"""In a flood, the core node uses this multiple of its use at rest."""

POISONED_MULTIPLE = 3.9
"""While the gossip pool is poisoned, everything but the app nodes uses this multiple of the core
node's use at rest. That node takes half of it, because Consul's servers reach their caps. The rest
goes to the control plane, the stand-in and the lab, which are as slow on a slow machine."""
POISONED_CONSUL_MULTIPLE = 3.0
"""That figure includes Consul's servers at this multiple of their use. Larger caps come on top."""
POISONED_IDLE_CORES = 0.15
"""With less idle CPU, app nodes wait for their core, and get less than their caps."""

EXCESS_SHARE_MAX = 0.2
"""As a last resort, the nodes may exceed their budget by this share, because they are rarely all
full at once."""

_COMPARED_DECIMALS = 6
"""Figures are rounded before a comparison, so that a floating-point error does not decide it."""


class DoesNotFit(Refused):
    """The machine has too few cores for the caps."""


def cores_for_caps(experiment: Experiment, host_cores: int) -> float:
    """Return the cores that are left for the caps of the app nodes and the core node."""
    cores = host_cores - RESERVED_CORES
    if experiment.neighbour.pods:  # The neighbour is a second cluster with a cap of its own.
        cores -= experiment.neighbour.cap_cores + FURTHER_CONTROL_PLANE_CORES

    further_clusters = experiment.clusters.count - 1
    return cores - further_clusters * FURTHER_CONTROL_PLANE_CORES


def most_nodes_on_one_cpu(app_nodes: int, pods: int, host_cores: int) -> int:
    """Return 3 if 5 app nodes are pinned to 2 CPUs. The more pods run, the more CPUs are used."""
    cpus = min(host_cores, pinned_cores(pods))
    return math.ceil(app_nodes / cpus)


@dataclass(frozen=True, slots=True)
class CpuBudget:
    """Describes the CPU that the nodes may use, and finds the multiple that fits into it.

    Args:
        cores: the cores for the app nodes and the core node together.
        app_nodes: the number of app nodes.
        nodes_per_cpu: the most app nodes that are pinned to one CPU, or None without pinning.
    """

    cores: float
    app_nodes: int
    nodes_per_cpu: int | None = None

    def fits(self, use: CpuUse, multiple: float, excess_share: float = 0.0) -> bool:
        """Return whether all nodes can get their CPU at once, also those that share a CPU."""
        allowed_in_total = round((1 + excess_share) * self.cores, _COMPARED_DECIMALS)
        allowed_on_one_cpu = 1.0 + excess_share  # A CPU supplies one core.
        return (
            self._needed_in_total(use, multiple) <= allowed_in_total
            and self._needed_on_one_cpu(use, multiple) <= allowed_on_one_cpu
        )

    def highest_multiple(self, use: CpuUse, asked: float, lowest: float) -> float:
        """Return the highest multiple that fits, or else `lowest` if that nearly fits.

        The candidates go from `asked` down to `lowest` in steps of 0.1.

        Raises:
            DoesNotFit: even `lowest` exceeds the budget by more than `EXCESS_SHARE_MAX`.
        """
        multiple = self._find_multiple(use, asked, lowest)
        if multiple is None:
            raise self._refusal(use, lowest)
        return multiple

    def multiple_for_poisoned_pool(
        self, use: CpuUse, asked: float, lowest: float, consul_multiple: float
    ) -> float:
        """Return the highest multiple that leaves the machine idle time, or else `lowest`."""
        usable_cores = self.cores + RESERVED_CORES - POISONED_IDLE_CORES
        extra_multiple = max(0.0, consul_multiple - POISONED_CONSUL_MULTIPLE)
        extra_consul_cores = CONSUL_SERVERS * extra_multiple * use.consul_cores
        app_cores = usable_cores - POISONED_MULTIPLE * use.core_cores - extra_consul_cores

        for multiple in (asked, *_tenths_down(asked, lowest)):
            if self.app_nodes * multiple * use.app_cores <= app_cores:
                return multiple
        return lowest

    def _find_multiple(self, use: CpuUse, asked: float, lowest: float) -> float | None:
        for multiple in (asked, *_tenths_down(asked, lowest)):
            if self.fits(use, multiple):
                return multiple

        nearly_fits = self.fits(use, lowest, EXCESS_SHARE_MAX)
        return lowest if nearly_fits else None

    def _needed_in_total(self, use: CpuUse, multiple: float) -> float:
        """Return the cores that the nodes use in a flood, in which each app node is at its cap."""
        app_nodes_need = self.app_nodes * multiple * use.app_cores
        core_node_needs = CORE_NODE_FLOOD_MULTIPLE * use.core_cores
        return round(app_nodes_need + core_node_needs, _COMPARED_DECIMALS)

    def _needed_on_one_cpu(self, use: CpuUse, multiple: float) -> float:
        if self.nodes_per_cpu is None:
            return 0.0
        return round(self.nodes_per_cpu * multiple * use.app_cores, _COMPARED_DECIMALS)

    def _refusal(self, use: CpuUse, multiple: float) -> DoesNotFit:
        what = (
            f"give {self.app_nodes} app nodes {multiple:g} times "
            f"their use of {use.app_cores:.3f} cores"
        )

        # Rounding down could show a need that equals the budget.
        needed_cores = _round_up_to_hundredths(self._needed_in_total(use, multiple))
        if needed_cores > self.cores:
            cause = (
                f"with the core node this needs {needed_cores:.2f} cores, "
                f"but the control plane and the lab leave only {self.cores:.2f}"
            )
            advice = (
                "use a machine with more or faster cores, fewer nodes as in the experiment "
                "small-cascade, or fewer pods: --set workload.pods=N"
            )
        else:
            cause = (
                f"{self.nodes_per_cpu} of them are pinned to one core, "
                f"and need {self._needed_on_one_cpu(use, multiple):.2f} cores"
            )
            advice = "use a machine with faster cores, or fewer pods: --set workload.pods=N"

        if lower_multiple := self._multiple_to_suggest(use, refused=multiple):
            advice = f"--set shape.cap_multiple={lower_multiple:g}; or {advice}"
        return DoesNotFit(what, cause, advice)

    def _multiple_to_suggest(self, use: CpuUse, refused: float) -> float | None:
        """Return a lower multiple that would fit, which only the user may choose, or None."""
        if refused <= CAP_MULTIPLE_LOWEST:
            return None
        return self._find_multiple(use, refused, CAP_MULTIPLE_LOWEST)


def _round_up_to_hundredths(value: float) -> float:
    hundredths = round(100 * value, 4)  # 100 * 1.1 is 110.00000000000001, which must stay 110.
    return math.ceil(hundredths) / 100


def _tenths_down(highest: float, lowest: float) -> list[float]:
    """Return the whole tenths between two numbers, such as [2.2, 2.1, 2.0] for 2.25 and 2."""
    highest_tenths = math.floor(round(10 * highest, _COMPARED_DECIMALS))
    lowest_tenths = math.ceil(round(10 * lowest, _COMPARED_DECIMALS))
    return [tenths / 10 for tenths in range(highest_tenths, lowest_tenths - 1, -1)]
