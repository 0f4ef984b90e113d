"""Computes the CPU caps and weights of the nodes."""

import math
from dataclasses import dataclass, replace

from lab.core.errors import Refused
from lab.core.nodes import KUBELET, PODS
from lab.experiments.experiment import Shape
from lab.experiments.neighbour import Neighbour

CONTROL_PLANE_USE_CORES = 0.2
"""The control plane uses 0.13 cores when idle, and more during evictions."""
NEIGHBOUR_CONTROL_USE_CORES = 0.1
"""The neighbour's control plane needs less, because it has only two nodes."""
CORE_CAP_MULTIPLE = 2.5
"""The core node's cap is this multiple of its steady use. With less, Vault and Consul can fail before any app node is starved."""
TARGET_CPU_UTILIZATION = 0.9
"""Fewer pods are planned to fill this share of the available CPU, because a part of a node's use does not depend on its pods."""
LAB_USE_CORES = 0.2
"""These cores are reserved for the lab and Locust, because probes must not wait for the nodes."""


def cpu_weights(pods_weight: float) -> dict[str, int]:
    """Return systemd's CPUWeight (default 100) for the cgroups of an app node. The pods get `pods_weight` times that of kubelet and
    runtime.

    With the kubelet's own values for a small host, a node would survive the flood.
    """
    pods = round(100 * pods_weight)
    return {PODS: pods, KUBELET: 100, "kubelet.slice": pods, "system.slice": 100}


CPU_WEIGHTS = cpu_weights(Shape().pods_weight)
"""These weights apply if an experiment does not set `shape.pods_weight`."""


@dataclass(frozen=True, slots=True)
class CpuCaps:
    """Holds the CPU caps of a run, in cores. The neighbour's cap is 0 if there is no neighbour."""

    app_cap_cores: float
    core_cap_cores: float
    app_nodes: int
    neighbour_cap_cores: float = 0.0
    further_control_planes: int = 0

    @property
    def total_cores(self) -> float:
        """Return the sum of all caps, the control planes and the lab itself."""
        neighbour_cores = self.neighbour_cap_cores + NEIGHBOUR_CONTROL_USE_CORES if self.neighbour_cap_cores else 0.0
        control_cores = CONTROL_PLANE_USE_CORES + self.further_control_planes * NEIGHBOUR_CONTROL_USE_CORES
        return self.app_cap_cores * self.app_nodes + self.core_cap_cores + control_cores + LAB_USE_CORES + neighbour_cores


@dataclass(frozen=True, slots=True)
class SteadyCpuUse:
    """Holds the mean steady CPU use of an app node and of the core node, in cores. An unknown use is 0."""

    app_cores: float
    core_cores: float = 0.0


def plan_cpu_caps(
    use: SteadyCpuUse, shape: Shape, app_nodes: int, host_cores: int, neighbour: Neighbour | None = None, *, clusters: int = 1
) -> CpuCaps:
    """Compute the CPU caps from the measured steady use.

    Args:
        use: steady use of the nodes.
        shape: cap of the app nodes as a multiple of their use, and minimum cap of the core node.
        app_nodes: number of app nodes.
        host_cores: number of cores of the host.
        neighbour: the second cluster, if any.
        clusters: number of clusters that the app nodes are divided among, or whose control planes idle.

    Raises:
        Refused: the host has not enough cores for all caps.
    """
    neighbour_cores = neighbour.cap_cores if neighbour is not None and neighbour.pods else 0.0
    planned = CpuCaps(round(use.app_cores * shape.cap_multiple, 3), shape.core_cap_cores, app_nodes, neighbour_cores, clusters - 1)
    left_cores = host_cores - planned.total_cores
    if (more_cores := min(left_cores, CORE_CAP_MULTIPLE * use.core_cores - planned.core_cap_cores)) > 0:
        planned = replace(planned, core_cap_cores=math.floor(1000 * (planned.core_cap_cores + more_cores) + 1e-6) / 1000)
    if round(planned.total_cores, 6) > host_cores:
        also = f", the neighbour's at {neighbour_cores}" if neighbour_cores else ""
        raise Refused(
            f"cap {app_nodes} app nodes at {planned.app_cap_cores} cores and the core node at {planned.core_cap_cores}{also}",
            f"with the control plane and the lab this needs {planned.total_cores:.2f} cores, but this host has {host_cores}",
            f"use fewer pods, --set workload.pods=N{_suggest_smaller_multiple(planned, use, host_cores)}",
        )
    return planned


def pods_that_fit(use: SteadyCpuUse, shape: Shape, app_nodes: int, host_cores: int, pods: int, *, clusters: int = 1) -> int:
    """Return `pods` if their caps fit this host, or else the largest multiple of `app_nodes` that is expected to fit."""
    room_cores = host_cores - CpuCaps(0.0, shape.core_cap_cores, app_nodes, further_control_planes=clusters - 1).total_cores
    needed_cores = app_nodes * round(use.app_cores * shape.cap_multiple, 3)
    if needed_cores <= room_cores:
        return pods
    return min(pods, app_nodes * max(1, math.floor(TARGET_CPU_UTILIZATION * room_cores / needed_cores * pods / app_nodes)))


def _suggest_smaller_multiple(planned: CpuCaps, use: SteadyCpuUse, host_cores: int) -> str:
    """Suggest the largest multiple, in tenths, that fits this host, if there is one above 1."""
    room_cores = host_cores - (planned.total_cores - planned.app_nodes * planned.app_cap_cores)
    multiple = math.floor(round(10 * room_cores / (planned.app_nodes * use.app_cores), 6)) / 10  # Rounding avoids 1.1999999.
    return f", or a smaller multiple, --set shape.cap_multiple={multiple:g}" if multiple > 1 else ""
