"""Measures the nodes' CPU use from their cgroup counters.

The use is measured in *windows* of `WINDOW_S`, and given in cores: a node that was busy for one
second of ten used 0.1 cores. Pods use more CPU for a while after their start, so callers measure
until the use is *level*, which means that two windows agree.
"""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, fields
from functools import partial
from statistics import fmean
from typing import NamedTuple

from lab.core.nodes import CpuCounters
from lab.core.progress import Progress
from lab.platform.cluster import PlatformCluster
from lab.platform.wait import wait_until
from lab.probes.snapshots import Snapshot, take_snapshot

WINDOW_S = 10.0
"""A window covers one period of the pods' probes and of Consul's checks."""
LEVEL_SHARE = 0.1
"""Two windows agree if they differ by at most this share. Steady ones differ by up to 6 %."""
WARM_UP_WINDOWS_MAX = 6
"""The use is level within a minute after the pods have started."""
SETTLE_TIMEOUT_S = 120.0
"""Consul's agents and the sidecars usually settle within 30 s after the last pod starts."""

Wait = Callable[[float], None]
"""A function that waits for a number of seconds, and raises if the run must stop."""


@dataclass(frozen=True, slots=True)
class CpuUse:
    """Holds the mean CPU use during one or more windows.

    Args:
        app_cores: the mean use of an app node, which runs the workload's pods.
        system_cores: the part of `app_cores` that kubelet, runtime and system services use.
        core_cores: the use of the core node, which runs Kafka, Consul's servers and Vault.
        core_throttled_share: the share of scheduler periods in which the core node was throttled.
        consul_cores: the mean use of a Consul server, or 0 if the servers were not measured.
        consul_leader_cores: the use of the busiest server.
    """

    app_cores: float
    system_cores: float = 0.0
    core_cores: float = 0.0
    core_throttled_share: float = 0.0
    consul_cores: float = 0.0
    consul_leader_cores: float = 0.0


class _NodeUse(NamedTuple):
    cores: float
    system_cores: float
    throttled_share: float


def measure_window(
    cluster: PlatformCluster, wait: Wait, consul_cgroups: Collection[str] = ()
) -> CpuUse:
    """Measure the nodes, and the Consul servers with these cgroups, for `WINDOW_S`."""
    servers_before = _read_servers(cluster, consul_cgroups)
    nodes_before = _read_nodes(cluster)

    wait(WINDOW_S)

    nodes_after = _read_nodes(cluster)
    servers_after = _read_servers(cluster, consul_cgroups)

    uses = {node: _use_between(nodes_before[node], nodes_after[node]) for node in nodes_after}
    core_node = uses.pop(cluster.core)
    apps = uses.values()
    server_uses = [
        _use_between(servers_before[cgroup], servers_after[cgroup]).cores
        for cgroup in consul_cgroups
    ]
    return CpuUse(
        app_cores=fmean(app.cores for app in apps),
        system_cores=fmean(app.system_cores for app in apps),
        core_cores=core_node.cores,
        core_throttled_share=core_node.throttled_share,
        consul_cores=fmean(server_uses) if server_uses else 0.0,
        consul_leader_cores=max(server_uses, default=0.0),
    )


def _read_servers(
    cluster: PlatformCluster, cgroups: Collection[str]
) -> dict[str, Snapshot[CpuCounters]]:
    read = partial(cluster.nodes.cgroup_cpu, cluster.core)
    return {cgroup: take_snapshot(cluster.clock.now_s, partial(read, cgroup)) for cgroup in cgroups}


def _read_nodes(cluster: PlatformCluster) -> dict[str, Snapshot[CpuCounters]]:
    nodes = (*cluster.app_nodes, cluster.core)
    return {
        node: take_snapshot(cluster.clock.now_s, partial(cluster.nodes.cpu, node)) for node in nodes
    }


def _use_between(first: Snapshot[CpuCounters], last: Snapshot[CpuCounters]) -> _NodeUse:
    before = first.counters
    after = last.counters
    duration_s = last.at_s - first.at_s

    used_s = after.used_s - before.used_s
    # The pods have no counter until the kubelet creates their cgroup, and have used nothing.
    pods_used_s = (after.pods_used_s or 0.0) - (before.pods_used_s or 0.0)
    periods = after.periods - before.periods
    throttled_periods = after.throttled_periods - before.throttled_periods
    return _NodeUse(
        cores=used_s / duration_s,
        system_cores=(used_s - pods_used_s) / duration_s,
        throttled_share=throttled_periods / max(1, periods),
    )


def mean_use(windows: Sequence[CpuUse]) -> CpuUse:
    """Return the mean of each figure over these windows."""
    means = {}
    for field in fields(CpuUse):
        means[field.name] = fmean(getattr(window, field.name) for window in windows)
    return CpuUse(**means)


def is_level(first: CpuUse, last: CpuUse) -> bool:
    """Return whether the app nodes' use neither rose nor fell between two windows."""
    return abs(last.app_cores - first.app_cores) <= LEVEL_SHARE * last.app_cores


def await_use_stops_falling(cluster: PlatformCluster, progress: Progress) -> None:
    """Wait until the app nodes' use has stopped falling after the start of the pods.

    Unlike `is_level`, this accepts a rising use.

    Raises:
        Aborted: the app nodes' use is still falling after `SETTLE_TIMEOUT_S`.
    """
    windows = [measure_window(cluster, cluster.clock.sleep)]

    def measure_next_window() -> str | None:
        """Block for one more window. Return why the wait goes on, or None to end it."""
        windows.append(measure_window(cluster, cluster.clock.sleep))
        previous, latest = windows[-2:]
        if latest.app_cores < (1 - LEVEL_SHARE) * previous.app_cores:
            return f"a node uses {latest.app_cores:.3f} cores, and this is still falling"
        return None

    goal = "the nodes' CPU use to settle"
    wait_until(progress, cluster.clock, goal, measure_next_window, SETTLE_TIMEOUT_S)
