"""Computes the CPU caps and weights of the nodes."""

import math
from dataclasses import dataclass, replace

from lab.core.errors import Refused
from lab.core.nodes import KUBELET, PODS
from lab.experiments.experiment import Shape
from lab.experiments.neighbour import Neighbour

CONTROL_PLANE_USE_CORES = 0.2
"""Cores reserved for the control plane. Chosen: it uses 0.13 when idle and more during evictions."""
NEIGHBOUR_CONTROL_USE_CORES = 0.1
"""Cores reserved for the neighbour's control plane. Chosen: less than for the first cluster, as it has only two nodes."""
CORE_ROOM = 2.5
"""Minimum CPU cap of the core node as a multiple of its idle use. Chosen: with less, Vault and Consul can fail before any app node is
starved."""
LAB_USE_CORES = 0.2
"""Cores reserved for the lab and Locust. Chosen: probes must not wait for the nodes."""


def cpu_weights(pods_weight: float) -> dict[str, int]:
    """Systemd's CPUWeight (default 100) of control groups in an app node: all pods have `pods_weight` times that of kubelet and runtime.

    With the kubelet's own values for a small host, a node would survive the flood.
    """
    pods = round(100 * pods_weight)
    return {PODS: pods, KUBELET: 100, "kubelet.slice": pods, "system.slice": 100}


CPU_WEIGHTS = cpu_weights(Shape().pods_weight)
"""Those of an experiment that does not set `shape.pods_weight`."""


@dataclass(frozen=True, slots=True)
class Plan:
    """CPU caps in cores; 0 for the neighbour's app node if there is no neighbour."""

    app_cap_cores: float
    core_cap_cores: float
    app_nodes: int
    neighbour_cap_cores: float = 0.0

    @property
    def total_cores(self) -> float:
        """Total of all caps, the control planes and the lab itself."""
        beside = self.neighbour_cap_cores + NEIGHBOUR_CONTROL_USE_CORES if self.neighbour_cap_cores else 0.0
        return self.app_cap_cores * self.app_nodes + self.core_cap_cores + CONTROL_PLANE_USE_CORES + LAB_USE_CORES + beside


@dataclass(frozen=True, slots=True)
class Use:
    """Mean CPU use of an app node and of the core node in the steady state, in cores; 0 for the core node if unknown."""

    app_cores: float
    core_cores: float = 0.0


def plan(use: Use, shape: Shape, app_nodes: int, host_cores: int, neighbour: Neighbour | None = None) -> Plan:
    """Compute the CPU caps from the measured steady use.

    Args:
        use: steady use of the nodes.
        shape: cap of the app nodes as a multiple of their use, and minimum cap of the core node.
        app_nodes: number of app nodes.
        host_cores: number of cores of the host.
        neighbour: the second cluster, if any.

    Raises:
        Refused: the host has not enough cores for all caps.
    """
    beside = neighbour.cap_cores if neighbour is not None and neighbour.pods else 0.0
    planned = Plan(round(use.app_cores * shape.cap_multiple, 3), shape.core_cap_cores, app_nodes, beside)
    left_cores = host_cores - planned.total_cores
    if (more_cores := min(left_cores, CORE_ROOM * use.core_cores - shape.core_cap_cores)) > 0:
        planned = replace(planned, core_cap_cores=round(shape.core_cap_cores + more_cores, 3))
    if planned.total_cores > host_cores:
        also = f", the neighbour's at {beside}" if beside else ""
        raise Refused(
            f"cap {app_nodes} app nodes at {planned.app_cap_cores} cores and the core node at {shape.core_cap_cores}{also}",
            f"with the control plane and the lab this needs {planned.total_cores:.2f} cores, but this host has {host_cores}",
            f"use fewer pods, --set workload.pods=N{_smaller(planned, use, host_cores)}",
        )
    return planned


def _smaller(planned: Plan, use: Use, host_cores: int) -> str:
    """Advice with the largest multiple (in tenths) that this host supports; "" if there is none above 1."""
    room_cores = host_cores - (planned.total_cores - planned.app_nodes * planned.app_cap_cores)
    multiple = math.floor(round(10 * room_cores / (planned.app_nodes * use.app_cores), 6)) / 10  # avoids 1.1999999 for 1.2
    return f", or a smaller multiple, --set shape.cap_multiple={multiple:g}" if multiple > 1 else ""
