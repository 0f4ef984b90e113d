"""Sets the planned CPU caps on the running nodes, and checks that the kernel has them.

A *cap* is a cgroup's CPU quota in cores, which the kernel enforces in each *period*. The *app
nodes* run the workload, and the *core node* runs Kafka and Consul's servers. The experiment's
`Shape` has the app nodes' period, and says whether each is *pinned* to one CPU.

Docker or systemd can change a node's cgroup at any time. A run would then test other nodes than its
experiment describes, so the lab reads the caps back, and aborts the run if they differ.
"""

import math
from collections.abc import Iterator

from lab.core.errors import Aborted, Unavailable
from lab.core.nodes import CAP_PERIOD_S, CONSUL_CAP_PERIOD_S, CpuSettings
from lab.experiments.model import Shape
from lab.history.sizing import CpuCaps, NodeLimits
from lab.platform.cluster import ManagedCluster

CAP_TOLERANCE = 0.01
"""The share by which a cap may differ from the plan. The kernel keeps a quota in microseconds,
which is much more exact."""

_NO_CAP = 0.0


class CapGuard:
    """Keeps a run's final caps in place. Call `keep` before `verify` or `restore`."""

    def __init__(self, cluster: ManagedCluster) -> None:
        self._cluster = cluster
        self._kept: tuple[CpuCaps, Shape] | None = None
        self._is_lifted = False

    def keep(self, caps: CpuCaps, shape: Shape) -> None:
        self._kept = (caps, shape)

    def planned_caps(self) -> dict[str, float]:
        """Return each node's cap in cores, or nothing before `keep` and while caps are lifted."""
        if self._kept is None or self._is_lifted:
            return {}

        caps, _ = self._kept
        app_caps = dict.fromkeys(self._cluster.app_nodes, caps.app_cap_cores)
        return {self._cluster.core: caps.core_cap_cores, **app_caps}

    def verify(self) -> None:
        """Raise `Aborted` if another process has changed a cap or the pinning."""
        assert self._kept is not None
        verify_caps(self._cluster, *self._kept)

    def require_caps(self) -> None:
        """Raise `Aborted` if another process has removed the cap of an app node."""
        if not self._is_lifted:
            _require_app_nodes_capped(self._cluster)

    def lift(self) -> None:
        """Remove the caps of the app nodes until `restore`."""
        self._is_lifted = True
        self._cluster.cap(dict.fromkeys(self._cluster.app_nodes, _NO_CAP))

    def restore(self) -> None:
        assert self._kept is not None
        apply_caps(self._cluster, *self._kept)
        self._is_lifted = False


def apply_caps(cluster: ManagedCluster, caps: CpuCaps, shape: Shape) -> None:
    """Cap the nodes and Consul's servers, and verify the result."""
    cluster.cap(dict.fromkeys(cluster.app_nodes, caps.app_cap_cores), shape.cap_period_s)
    cluster.cap({cluster.core: caps.core_cap_cores})
    if caps.consul_cap_cores:
        cluster.cap_consul_servers(caps.consul_cap_cores)

    verify_caps(cluster, caps, shape)


def verify_caps(cluster: ManagedCluster, caps: CpuCaps, shape: Shape) -> dict[str, NodeLimits]:
    """Read the limits of each node and each capped Consul server, and return them by name.

    Raises:
        Aborted: a cap, a period or the pinning is not as planned.
    """
    nodes = {
        node: cluster.nodes.cpu_settings(node) for node in cluster.nodes_with_role("core", "app")
    }
    servers = _read_consul_servers(cluster) if caps.consul_cap_cores else {}

    problems: list[str] = []
    for node, actual in nodes.items():
        if node == cluster.core:
            problems += _cap_problems(node, actual, caps.core_cap_cores, CAP_PERIOD_S)
        else:
            problems += _app_node_problems(node, actual, caps.app_cap_cores, shape)
    for server, actual in servers.items():
        problems += _cap_problems(server, actual, caps.consul_cap_cores, CONSUL_CAP_PERIOD_S)

    if problems:
        raise Aborted(
            "keep the nodes' CPU limits until the fault",
            "; ".join(problems),
            "run it again, and do not use `docker update` or `systemctl daemon-reload` meanwhile",
        )
    return {name: _to_limits(actual) for name, actual in (nodes | servers).items()}


def _read_consul_servers(cluster: ManagedCluster) -> dict[str, CpuSettings]:
    return {
        server: cluster.nodes.cpu_settings(cluster.core, cgroup)
        for server, cgroup in cluster.nodes.consul_cgroups(cluster.core).items()
    }


def _require_app_nodes_capped(cluster: ManagedCluster) -> None:
    # The size of a cap is not checked, because a runbook may raise it during the run.
    try:
        uncapped = [
            node for node in cluster.app_nodes if not cluster.nodes.cpu_settings(node).cap_cores
        ]
    except Unavailable:
        return  # This check is repeated throughout the run, so one missing answer does no harm.

    if uncapped:
        raise Aborted(
            "keep the nodes' CPU caps",
            f"another process removed the CPU cap of {', '.join(uncapped)}, "
            "so the nodes were not those of the experiment",
            "run it again, and do not use `docker update` meanwhile",
        )


def _to_limits(actual: CpuSettings) -> NodeLimits:
    cap_cores = round(actual.cap_cores, 4)
    return NodeLimits(cap_cores=cap_cores, period_s=actual.period_s, cpus=actual.cpus)


def _app_node_problems(
    node: str, actual: CpuSettings, cap_cores: float, shape: Shape
) -> Iterator[str]:
    yield from _cap_problems(node, actual, cap_cores, shape.cap_period_s)
    if shape.pinned and len(actual.cpus) > 1:
        yield f"{node} is not pinned: it may use {len(actual.cpus)} cores instead of one"


def _cap_problems(
    name: str, actual: CpuSettings, cap_cores: float, period_s: float
) -> Iterator[str]:
    if not math.isclose(actual.cap_cores, cap_cores, rel_tol=CAP_TOLERANCE):
        planned = f"{cap_cores:g} cores"
        if actual.cap_cores:
            yield f"{name} has a CPU cap of {actual.cap_cores:.3f} cores instead of {planned}"
        else:
            yield f"{name} has no CPU cap instead of {planned}"
    elif not math.isclose(actual.period_s, period_s, rel_tol=CAP_TOLERANCE):
        yield f"{name} has a cap period of {actual.period_s:g} s instead of {period_s:g} s"
