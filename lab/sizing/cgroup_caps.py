"""Sets the planned CPU caps on the running nodes, and checks that the kernel has them.

A *cap* is a cgroup's CPU quota in cores, and 0 means no cap. The *app nodes* run the workload, and
the *core node* runs Kafka and Consul's servers.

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


def apply_caps(cluster: ManagedCluster, caps: CpuCaps, shape: Shape) -> None:
    """Cap the nodes and Consul's servers until `remove_cpu_limits`, and verify the result."""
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
    limits = {}
    problems: list[str] = []

    for node in cluster.nodes_with_role("core", "app"):
        actual = cluster.nodes.cpu_settings(node)
        limits[node] = _to_limits(actual)
        if node == cluster.core:
            problems += _cap_problems(node, actual, caps.core_cap_cores, CAP_PERIOD_S)
            continue

        problems += _cap_problems(node, actual, caps.app_cap_cores, shape.cap_period_s)
        cores = len(actual.cpus)
        if shape.pinned and cores > 1:
            problems.append(f"{node} is not pinned: it may use {cores} cores instead of one")

    if caps.consul_cap_cores:
        for server, cgroup in cluster.nodes.consul_cgroups(cluster.core).items():
            actual = cluster.nodes.cpu_settings(cluster.core, cgroup)
            limits[server] = _to_limits(actual)
            problems += _cap_problems(server, actual, caps.consul_cap_cores, CONSUL_CAP_PERIOD_S)

    if problems:
        raise Aborted(
            "keep the nodes' CPU limits until the fault",
            "; ".join(problems),
            "run it again, and do not use `docker update` or `systemctl daemon-reload` meanwhile",
        )
    return limits


def require_any_caps(cluster: ManagedCluster) -> None:
    """Check that each app node has a cap of any size, because an operator's action may raise it.

    Raises:
        Aborted: a cap is gone.
    """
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


def _cap_problems(
    name: str, actual: CpuSettings, cap_cores: float, period_s: float
) -> Iterator[str]:
    """Yield a clause if a cgroup does not have the planned cap, or else the planned period."""
    if not math.isclose(actual.cap_cores, cap_cores, rel_tol=CAP_TOLERANCE):
        planned = f"{cap_cores:g} cores"
        if actual.cap_cores:
            yield f"{name} has a CPU cap of {actual.cap_cores:.3f} cores instead of {planned}"
        else:
            yield f"{name} has no CPU cap instead of {planned}"
    elif not math.isclose(actual.period_s, period_s, rel_tol=CAP_TOLERANCE):
        yield f"{name} has a cap period of {actual.period_s:g} s instead of {period_s:g} s"
