"""Computes the nodes' CPU caps from their use, within the cores of the machine."""

import math
from dataclasses import dataclass

from lab.core.errors import Aborted, Refused
from lab.experiments.experiment import Experiment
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
EXCESS_SHARE_MAX = 0.2
"""The caps may exceed the cores for them by this share, because the nodes are rarely all full at once."""


@dataclass(frozen=True, slots=True)
class CpuCaps:
    """Holds the CPU caps of an app node, of the core node and of each Consul server, in cores. A cap of 0 is none."""

    app_cap_cores: float
    core_cap_cores: float
    consul_cap_cores: float = 0.0


class DoesNotFit(Refused):
    """The machine has too few cores for the caps."""


class SizingMissed(Aborted):
    """The nodes' use did not stay steady enough for a calibration, or for the multiple that was asked for. No fault was injected."""


def cores_for_caps(experiment: Experiment, host_cores: int) -> float:
    """Return the cores that are left for the caps of the app nodes and the core node."""
    neighbour = experiment.neighbour
    neighbour_cores = neighbour.cap_cores + FURTHER_CONTROL_PLANE_CORES if neighbour.pods else 0.0
    return host_cores - RESERVED_CORES - neighbour_cores - (experiment.clusters.count - 1) * FURTHER_CONTROL_PLANE_CORES


def plan_consul_cap(use: CpuUse, multiple: float, core_cap_cores: float) -> float:
    """Return the cap of each Consul server, or 0 for none. On cgroup v1 it must not exceed that of its node."""
    cap_cores = max(CAP_CORES_MIN, multiple * use.consul_cores, LEADER_MULTIPLE_MIN * use.consul_leader_cores)
    return min(core_cap_cores, round(cap_cores, 4)) if multiple and use.consul_cores else 0.0


def plan_caps(
    use: CpuUse, multiple: float, app_nodes: int, room_cores: float, core_cores_min: float, core_multiple: float = CORE_MULTIPLE
) -> CpuCaps:
    """Return the caps for this use. They take up to `EXCESS_SHARE_MAX` more than `room_cores`, if the lowest caps need that.

    Args:
        use: the nodes' steady use.
        multiple: the cap of an app node, as a multiple of its use.
        app_nodes: the number of app nodes.
        room_cores: the result of `cores_for_caps`.
        core_cores_min: the lowest cap of the core node.
        core_multiple: its cap as a multiple of its use, as far as the room allows.

    Raises:
        DoesNotFit: the caps need more than that.
    """
    app_cap_cores = round(multiple * use.app_cores, 4)
    left_cores = room_cores - app_nodes * app_cap_cores
    needed_cores = max(core_cores_min, CORE_MULTIPLE_MIN * use.core_cores)
    if round(left_cores - needed_cores, 6) >= 0:
        return CpuCaps(app_cap_cores, round(min(left_cores, max(needed_cores, core_multiple * use.core_cores)), 3))
    total_cores = app_nodes * app_cap_cores + needed_cores
    if total_cores <= (1 + EXCESS_SHARE_MAX) * room_cores:
        return CpuCaps(app_cap_cores, round(needed_cores, 3))
    smaller = math.floor(round(10 * (room_cores - needed_cores) / (app_nodes * use.app_cores), 6)) / 10  # Rounding avoids 1.1999999.
    shown_cores = math.ceil(round(100 * total_cores, 4)) / 100  # Rounding down could make it equal to the room.
    raise DoesNotFit(
        f"cap {app_nodes} app nodes at {app_cap_cores:.3f} cores and the core node at {needed_cores:.3f}",
        f"this needs {shown_cores:.2f} cores, but the control plane and the lab leave only {room_cores:.2f}",
        "use fewer pods, --set workload.pods=N" + (f", or a smaller multiple, --set shape.cap_multiple={smaller:g}" if smaller > 1 else ""),
    )
