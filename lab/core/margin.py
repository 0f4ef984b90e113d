"""Defines the margin, which says whether a burst in the pods can starve a node's kubelet.

The *margin* is the CPU that kubelet and runtime keep while the pods want all of it, divided by the
CPU that they use at rest. `lab margin` and the report of a run both compute it here.
"""

from collections.abc import Collection, Mapping

from lab.agent.cpu_shares import cpu_share

LOW_MARGIN = 2.0
"""Below this margin, a node needs a change. Heartbeats were on time at 2.1, and late at 0.75
(docs/cascade/evidence.md)."""
CRITICAL_MARGIN = 1.0
"""Below this margin, a burst takes CPU that kubelet and runtime need even at rest."""


def cpu_margin(
    cores: float, weights: Mapping[str, float], cgroups: Collection[str], used_cores: float
) -> float:
    """Return the margin of the services in `cgroups`.

    Args:
        cores: the node's cores, or its CPU cap.
        weights: the CPU weights of all cgroups that compete, by path.
        cgroups: those of them that hold the services.
        used_cores: what the services use at rest, which must be more than 0.
    """
    kept_share = sum(cpu_share(cgroup, weights) for cgroup in cgroups)
    return cores * kept_share / used_cores
