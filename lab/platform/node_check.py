"""Checks the nodes before a fault: their real CPU settings, and how much CPU kubelet and runtime keep on a full node."""

import math
from collections.abc import Iterator, Mapping
from itertools import pairwise
from statistics import median
from typing import Any

from lab.core.nodes import CAP_PERIOD_S, PODS, BackgroundScript, CpuSettings
from lab.core.progress import Progress
from lab.experiments.experiment import Shape
from lab.platform.calibrate import read_cpu
from lab.platform.caps import CpuCaps
from lab.platform.cluster import PlatformCluster

CAP_TOLERANCE = 0.01
"""A quota is a whole number of microseconds, so a cap is much more exact than this share."""
STRESS_LOOP = "lab-fill-node"
STRESS_CGROUP = f"{PODS}/kubelet-kubepods-besteffort.slice"
"""Best-effort pods take only what the other pods leave, so the fill starves the system services and not the workload."""
STRESS_DURATION_S = 6
"""The fill is too short for a node to become NotReady (12 s). Its first second, which uses up the leftover quota, does not count."""
STRESS_TIMEOUT_S = 10


def read_cpu_settings(cluster: PlatformCluster) -> dict[str, CpuSettings]:
    """Read the cap, period and cores of the core node and the app nodes from their cgroups."""
    return {node: cluster.nodes.cpu_settings(node) for node in cluster.nodes_with_role("core", "app")}


def describe_mismatches(found: Mapping[str, CpuSettings], plan: CpuCaps, shape: Shape, core_node: str) -> Iterator[str]:
    """Yield a sentence for each CPU setting of a node that is not as planned."""
    for node, real in found.items():
        is_app = node != core_node
        cap_cores, period_s = (plan.app_cap_cores, shape.cap_period_s) if is_app else (plan.core_cap_cores, CAP_PERIOD_S)
        if not math.isclose(real.cap_cores, cap_cores, rel_tol=CAP_TOLERANCE):
            has = f"a CPU cap of {real.cap_cores:.3f} cores" if real.cap_cores else "no CPU cap"
            yield f"{node} has {has} instead of {cap_cores:g} cores"
        elif not math.isclose(real.period_s, period_s, rel_tol=CAP_TOLERANCE):
            yield f"{node} has a cap period of {real.period_s:g} s instead of {period_s:g} s"
        if is_app and shape.pinned and len(real.cpus) > 1:
            yield f"{node} is not pinned: it may use {len(real.cpus)} cores instead of one"


def settings_for_history(found: Mapping[str, CpuSettings]) -> dict[str, dict[str, Any]]:
    """Return the settings in the form that the history stores."""
    return {node: {"cap_cores": round(real.cap_cores, 4), "period_s": real.period_s, "cpus": real.cpus} for node, real in found.items()}


def measure_system_cpu_share(progress: Progress, cluster: PlatformCluster, normal_cores: float) -> float:
    """Fill the pods' cgroup of one capped app node, and return the share of `normal_cores` that its system services still get.

    The result is the median of several seconds, because the scheduler sometimes lets the kubelet catch up for one of them.
    """
    node, nodes = cluster.app_nodes[-1], cluster.nodes
    undo: list[dict[str, Any]] = []
    nodes.recording_copy(undo).end(STRESS_LOOP)
    with progress.step("Measuring the CPU that kubelet and runtime keep on a full node") as step:
        nodes.register_undo(STRESS_LOOP, undo, STRESS_TIMEOUT_S)
        try:
            nodes.start(BackgroundScript(STRESS_LOOP, [node], "while :; do :; done", STRESS_CGROUP))
            readings = []
            for _ in range(STRESS_DURATION_S):
                cluster.clock.sleep(1)
                readings.append(read_cpu(cluster, [node])[node])
        finally:
            nodes.end(STRESS_LOOP)
            nodes.clear_undo(STRESS_LOOP)
        share = max(0.0, median(after.cores_since(before)[1] for before, after in pairwise(readings))) / normal_cores
        step.set_detail(f"{share:.0%} of their normal use")
    return round(share, 3)
