"""Measures the nodes' CPU use from their cgroup counters."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from statistics import fmean

from lab.core.nodes import CpuCounters
from lab.core.progress import Progress
from lab.platform.cluster import PlatformCluster
from lab.platform.wait import wait_until

WINDOW_S = 10.0
"""A window covers one period of the pods' probes and of Consul's checks."""
LEVEL_SHARE = 0.1
"""The use is level if two windows differ by at most this share of it. Windows of a steady workload differ by up to 6 %."""
WARM_UP_WINDOWS_MAX = 6
"""The use is level within a minute after the pods have started."""
SETTLE_TIMEOUT_S = 120.0
"""Consul's agents and the loggers settle within half a minute after the last pod starts."""

Wait = Callable[[float], None]
"""This waits for a number of seconds, and raises if the run must stop."""


@dataclass(frozen=True, slots=True)
class CpuUse:
    """Holds the mean CPU use during some time.

    Args:
        app_cores: the use of an app node.
        system_cores: the part of `app_cores` that kubelet, runtime and system services use.
        core_cores: the use of the core node.
        core_throttled_share: the share of its periods in which the core node was throttled.
        consul_cores: the mean use of a Consul server, if the servers were measured.
        consul_leader_cores: the use of the busiest server.
    """

    app_cores: float
    system_cores: float = 0.0
    core_cores: float = 0.0
    core_throttled_share: float = 0.0
    consul_cores: float = 0.0
    consul_leader_cores: float = 0.0


def measure_nodes(cluster: PlatformCluster, wait: Wait, duration_s: float) -> dict[str, tuple[float, float, float]]:
    """Return for each app node and the core node its use, that of its system services, and its share of throttled periods."""

    def read() -> dict[str, tuple[CpuCounters, float]]:  # The nodes are read one after another, so each reading has its own time.
        return {node: (cluster.nodes.cpu(node), cluster.clock.now_s()) for node in (*cluster.app_nodes, cluster.core)}

    before = read()
    wait(duration_s)
    rates = {}
    for node, (last, last_s) in read().items():
        first, first_s = before[node]
        used_s, pods_s = last.used_s - first.used_s, (last.pods_used_s or 0.0) - (first.pods_used_s or 0.0)
        throttled_share = (last.throttled_periods - first.throttled_periods) / max(1, last.periods - first.periods)
        rates[node] = used_s / (last_s - first_s), (used_s - pods_s) / (last_s - first_s), throttled_share
    return rates


def measure_window(cluster: PlatformCluster, wait: Wait, consul_cgroups: Collection[str] = ()) -> CpuUse:
    """Measure the nodes, and the Consul servers with these cgroups, for `WINDOW_S`."""

    def read_consul() -> tuple[list[float], float]:
        return [cluster.nodes.cgroup_cpu(cluster.core, group).used_s for group in consul_cgroups], cluster.clock.now_s()

    first, first_s = read_consul()
    rates = measure_nodes(cluster, wait, WINDOW_S)
    last, last_s = read_consul()
    core_cores, _, core_throttled_share = rates.pop(cluster.core)
    app_cores, system_cores, _ = map(fmean, zip(*rates.values(), strict=True))
    servers = [(end - begin) / (last_s - first_s) for begin, end in zip(first, last, strict=True)] or [0.0]
    return CpuUse(app_cores, system_cores, core_cores, core_throttled_share, fmean(servers), max(servers))


def mean_use(windows: Sequence[CpuUse]) -> CpuUse:
    """Return the mean of these windows."""
    return CpuUse(*(fmean(getattr(window, field) for window in windows) for field in CpuUse.__slots__))


def is_level(first: CpuUse, last: CpuUse) -> bool:
    """Return whether the app nodes' use neither rose nor fell between these windows."""
    return abs(last.app_cores - first.app_cores) <= LEVEL_SHARE * last.app_cores


def await_idle(cluster: PlatformCluster, progress: Progress) -> None:
    """Wait until the pods have finished starting, on nodes that get no caps.

    Raises:
        Aborted: the app nodes' use is still falling.
    """
    uses = [measure_window(cluster, cluster.clock.sleep).app_cores]

    def falling() -> str | None:
        uses.append(measure_window(cluster, cluster.clock.sleep).app_cores)
        return f"a node uses {uses[-1]:.3f} cores, and this is still falling" if uses[-1] < (1 - LEVEL_SHARE) * uses[-2] else None

    wait_until(progress, cluster.clock, "the nodes' CPU use to settle", falling, SETTLE_TIMEOUT_S)
