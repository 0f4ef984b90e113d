"""Measures the steady CPU use of the nodes, so that their caps can be multiples of it on any machine."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from statistics import fmean

from lab.core.progress import Progress
from lab.platform.caps import CpuCaps, SteadyCpuUse
from lab.platform.cluster import PlatformCluster
from lab.platform.wait import wait_until

WINDOW_S = 5.0
WINDOWS_PER_PROBE_PERIOD = 2
"""Two windows cover one period of the pods' probes and Consul's checks (10 s), which all run at the same time."""
WINDOWS_MIN, WINDOWS_MAX = 8, 16
"""For about 20 s after pods and load have started, the use is level but up to half too high, so the first four windows never count."""
SETTLED_CPU_RATIO = 0.95
"""The use has settled when it is at most 5 % lower than one period before. Two measurements normally differ by 6 %."""

IDLE_SHARE_OF_CAP = 0.9
"""An idle node uses 0.6 of its cap, and one that is still starting pods uses all of it."""
STABLE_CPU_RATIO = 0.9
STABLE_CPU_WINDOWS = 4
"""Without known caps, the use must be level for 20 s. With them one period is enough, because the steady phase follows."""
SETTLE_TIMEOUT_S = 120.0
"""Consul's agents and the loggers settle within half a minute after the last pod starts."""


@dataclass(frozen=True, slots=True)
class Calibration:
    """Holds the steady CPU use of the nodes in cores, measured under load and without caps.

    Args:
        use_cores: mean use of an app node.
        use_cores_max: use of the busiest app node.
        window_s: length of the measurement.
        measured_utc: time of the measurement in ISO 8601.
        core_use_cores: use of the core node.
        system_cores: the part of `use_cores` that kubelet, runtime and system services use. Runs of format 1 may lack the last two.
    """

    use_cores: float
    use_cores_max: float
    window_s: float
    measured_utc: str
    core_use_cores: float = 0.0
    system_cores: float = 0.0

    @property
    def use(self) -> SteadyCpuUse:
        """Return the figures from which the caps are computed."""
        return SteadyCpuUse(self.use_cores, self.core_use_cores)


@dataclass(frozen=True, slots=True)
class CpuReading:
    """Holds the CPU seconds that a node, and the processes outside its pods, had used at one time."""

    at_s: float
    node_s: float
    system_s: float

    def cores_since(self, before: "CpuReading") -> tuple[float, float]:
        """Return the mean use of the node and of its system services since an earlier reading, in cores."""
        elapsed_s = self.at_s - before.at_s
        return (self.node_s - before.node_s) / elapsed_s, (self.system_s - before.system_s) / elapsed_s


def read_cpu(cluster: PlatformCluster, nodes: Sequence[str]) -> dict[str, CpuReading]:
    """Read the nodes' CPU counters. The nodes are read one after another, so each reading has its own time."""

    def read(node: str) -> CpuReading:
        counters = cluster.nodes.cpu(node)
        return CpuReading(cluster.clock.now_s(), counters.used_s, counters.used_s - (counters.pods_used_s or 0.0))

    return {node: read(node) for node in nodes}


def cpu_use_between(before: Mapping[str, CpuReading], after: Mapping[str, CpuReading]) -> dict[str, float]:
    """Return the mean use of each node between two readings, in cores."""
    return {node: after[node].cores_since(before[node])[0] for node in before}


def measure_steady_cpu(cluster: PlatformCluster) -> Calibration:
    """Measure the use of the nodes over the first two periods in which that of the app nodes no longer falls. The caller provides the
    load.
    """
    nodes = [*cluster.app_nodes, cluster.core]
    readings = [read_cpu(cluster, nodes)]
    while len(readings) <= WINDOWS_MAX and not _has_cpu_settled(readings, cluster.app_nodes):
        cluster.clock.sleep(WINDOW_S)
        readings.append(read_cpu(cluster, nodes))
    first, last = readings[-1 - 2 * WINDOWS_PER_PROBE_PERIOD], readings[-1]
    uses, system = zip(*(last[node].cores_since(first[node]) for node in cluster.app_nodes), strict=True)
    return Calibration(
        use_cores=round(fmean(uses), 4),
        use_cores_max=round(max(uses), 4),
        window_s=2 * WINDOWS_PER_PROBE_PERIOD * WINDOW_S,
        measured_utc=cluster.clock.utc().isoformat(timespec="seconds"),
        core_use_cores=round(cpu_use_between(first, last)[cluster.core], 4),
        system_cores=round(fmean(system), 4),
    )


def _has_cpu_settled(readings: Sequence[Mapping[str, CpuReading]], nodes: Sequence[str]) -> bool:
    if len(readings) <= WINDOWS_MIN:
        return False
    first, middle, last = readings[-1 - 2 * WINDOWS_PER_PROBE_PERIOD :: WINDOWS_PER_PROBE_PERIOD]
    earlier, later = cpu_use_between(first, middle), cpu_use_between(middle, last)
    return sum(later[node] for node in nodes) >= SETTLED_CPU_RATIO * sum(earlier[node] for node in nodes)


def await_idle(cluster: PlatformCluster, progress: Progress, plan: CpuCaps | None = None) -> None:
    """Wait until the pods have finished starting. A large gossip pool that is capped before it has settled does not recover.

    Args:
        cluster: the cluster, without caps and without load.
        progress: shows one step.
        plan: the planned caps, which no app node may nearly reach, or None if they are unknown.

    Raises:
        Aborted: a node stays busy, or its use is still falling.
    """
    means: list[float] = []
    back = STABLE_CPU_WINDOWS if plan is None else WINDOWS_PER_PROBE_PERIOD

    def busy() -> str | None:
        before = read_cpu(cluster, cluster.app_nodes)
        cluster.clock.sleep(WINDOW_S)
        uses = cpu_use_between(before, read_cpu(cluster, cluster.app_nodes))
        means.append(fmean(uses.values()))
        if plan is not None and (full := {name: use for name, use in uses.items() if use > IDLE_SHARE_OF_CAP * plan.app_cap_cores}):
            return ", ".join(f"{name} uses {use:.3f} of {plan.app_cap_cores:.3f} cores" for name, use in full.items())
        level = len(means) > back and means[-1] >= STABLE_CPU_RATIO * means[-1 - back]
        return None if level else f"a node uses {means[-1]:.3f} cores, and this may still be falling"

    wait_until(progress, cluster.clock, "the nodes' CPU use to settle", busy, SETTLE_TIMEOUT_S)
