"""Sets the nodes' CPU limits, and checks that the kernel applies them."""

import math
from collections.abc import Iterator
from contextlib import suppress

from lab.core.errors import Aborted, Unavailable
from lab.core.nodes import CAP_PERIOD_S, CONSUL_CAP_PERIOD_S, CpuSettings
from lab.experiments.experiment import Shape
from lab.history.sizing import CpuCaps, NodeLimits
from lab.platform.cluster import ManagedCluster

CAP_TOLERANCE = 0.01
"""A quota is a whole number of microseconds, so a cap is much more exact than this share."""


def apply_caps(cluster: ManagedCluster, caps: CpuCaps, shape: Shape) -> None:
    """Cap the running nodes, until `remove_cpu_limits`, and read the result back."""
    cluster.cap(dict.fromkeys(cluster.app_nodes, caps.app_cap_cores), shape.cap_period_s)
    cluster.cap({cluster.core: caps.core_cap_cores})
    if caps.consul_cap_cores:
        cluster.cap_consul_servers(caps.consul_cap_cores)
    read_back(cluster, caps, shape)


def read_back(cluster: ManagedCluster, caps: CpuCaps, shape: Shape) -> dict[str, NodeLimits]:
    """Return the cap, period and cores of each node and of each capped Consul server, as its cgroup has them.

    Raises:
        Aborted: they are not as planned. Docker or systemd may have changed them.
    """
    found = {node: cluster.nodes.cpu_settings(node) for node in cluster.nodes_with_role("core", "app")}
    wrong = [text for node, real in found.items() for text in _describe_mismatches(node, real, caps, shape, node != cluster.core)]
    for server, group in cluster.nodes.consul_cgroups(cluster.core).items() if caps.consul_cap_cores else ():
        found[server] = real = cluster.nodes.cpu_settings(cluster.core, group)
        wrong += _describe_wrong_cap(server, real, caps.consul_cap_cores, CONSUL_CAP_PERIOD_S)
    if wrong:
        advice = "run it again, and do not use `docker update` or `systemctl daemon-reload` meanwhile"
        raise Aborted("keep the nodes' CPU limits until the fault", "; ".join(wrong), advice)
    return {node: NodeLimits(cap_cores=round(real.cap_cores, 4), period_s=real.period_s, cpus=real.cpus) for node, real in found.items()}


def require_any_caps(cluster: ManagedCluster) -> None:
    """Check that each app node has a cap. Its size is not checked, because an operator's action may raise it.

    Raises:
        Aborted: a cap is gone.
    """
    with suppress(Unavailable):  # The next check asks again.
        if uncapped := [node for node in cluster.app_nodes if not cluster.nodes.cpu_settings(node).cap_cores]:
            cause = f"another process removed the CPU cap of {', '.join(uncapped)}, so the nodes were not those of the experiment"
            raise Aborted("keep the nodes' CPU caps", cause, "run it again, and do not use `docker update` meanwhile")


def _describe_mismatches(node: str, real: CpuSettings, caps: CpuCaps, shape: Shape, is_app: bool) -> Iterator[str]:
    cap_cores, period_s = (caps.app_cap_cores, shape.cap_period_s) if is_app else (caps.core_cap_cores, CAP_PERIOD_S)
    yield from _describe_wrong_cap(node, real, cap_cores, period_s)
    if is_app and shape.pinned and len(real.cpus) > 1:
        yield f"{node} is not pinned: it may use {len(real.cpus)} cores instead of one"


def _describe_wrong_cap(name: str, real: CpuSettings, cap_cores: float, period_s: float) -> Iterator[str]:
    if not math.isclose(real.cap_cores, cap_cores, rel_tol=CAP_TOLERANCE):
        has = f"a CPU cap of {real.cap_cores:.3f} cores" if real.cap_cores else "no CPU cap"
        yield f"{name} has {has} instead of {cap_cores:g} cores"
    elif not math.isclose(real.period_s, period_s, rel_tol=CAP_TOLERANCE):
        yield f"{name} has a cap period of {real.period_s:g} s instead of {period_s:g} s"
