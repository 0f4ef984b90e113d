"""Defines the actions that give nodes more CPU, which stands for moving to larger machines.

A *cap* is the CPU quota of a node, or of a cgroup in it. The baseline of these actions maps each
*place*, written NODE or NODE/CGROUP, to its cap in cores and the cap's period in seconds.
"""

import math
from abc import abstractmethod
from collections.abc import Iterable
from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.core.errors import Unavailable
from lab.core.nodes import CpuSettings
from lab.faults.operator_action import Baseline, OperatorAction, Targets

CAP_TOLERANCE_SHARE = 0.001
"""A cap reads back only this exactly, because the kernel stores whole microseconds per period."""


class _AddCpu(OperatorAction):
    """Multiplies the caps of the nodes and cgroups that a subclass chooses."""

    needs = "shape.capped"

    factor: float = Field(
        2, ge=1.01, le=20, description="new CPU cap, as a multiple of the cap at that time"
    )

    @abstractmethod
    def _nodes(self, cluster: Cluster) -> list[str]:
        """Return the nodes whose caps are raised."""

    def _cgroups(self, cluster: Cluster) -> list[str]:
        """Return the cgroups whose caps are raised too, as NODE/CGROUP."""
        return []

    def read_baseline(self, targets: Targets) -> Baseline:
        cluster = targets.cluster
        nodes = self._nodes(cluster)
        caps = {place: _read_cap(cluster, place) for place in nodes + self._cgroups(cluster)}

        uncapped = [node for node in nodes if not caps[node].cap_cores]
        if uncapped:
            raise Unavailable(f"add CPU to {', '.join(uncapped)}", "there is no CPU cap to raise")

        # A cgroup without a cap of its own is left alone.
        return {
            place: [cap.cap_cores, cap.period_s] for place, cap in caps.items() if cap.cap_cores
        }

    def apply(self, targets: Targets, baseline: Baseline) -> None:
        # A node sorts before its cgroups. cgroup v1 refuses a cap above that of its parent.
        _write_caps(targets.cluster, sorted(baseline), baseline, self.factor)

    def undo(self, targets: Targets, baseline: Baseline) -> None:
        _write_caps(targets.cluster, sorted(baseline, reverse=True), baseline, factor=1)

    def is_active(self, targets: Targets, baseline: Baseline) -> bool:
        return not _caps_match(targets.cluster, baseline, factor=1)

    def prove_effect(self, targets: Targets, baseline: Baseline) -> str | None:
        if not _caps_match(targets.cluster, baseline, self.factor):
            return None

        # The cgroups lie within the nodes, so the sum must not count both.
        cgroups = [place for place in baseline if "/" in place]
        cores = sum(baseline[place][0] for place in cgroups or baseline)
        return f"the kernel allows {cores * self.factor:.3g} cores instead of {cores:.3g}"


class AddAppCpu(_AddCpu):
    """Give the app nodes more CPU."""

    action: Literal["add-app-cpu"]
    title = "Add CPU to the app nodes"

    def _nodes(self, cluster: Cluster) -> list[str]:
        return list(cluster.app_nodes)


class AddConsulCpu(_AddCpu):
    """Give Consul's servers more CPU: raise their own caps, and that of the node that they share
    with Kafka, Vault and the balancer.
    """

    action: Literal["add-consul-cpu"]
    title = "Add CPU to Consul's servers"

    def _nodes(self, cluster: Cluster) -> list[str]:
        return [cluster.core]

    def _cgroups(self, cluster: Cluster) -> list[str]:
        cgroup_by_server = cluster.nodes.consul_cgroups(cluster.core)
        return [f"{cluster.core}/{cgroup}" for cgroup in cgroup_by_server.values()]


def _read_cap(cluster: Cluster, place: str) -> CpuSettings:
    node, _, cgroup = place.partition("/")
    return cluster.nodes.cpu_settings(node, cgroup)


def _write_caps(cluster: Cluster, places: Iterable[str], baseline: Baseline, factor: float) -> None:
    """Set the cap of each place, in this order, to `factor` times its baseline."""
    for place in places:
        node, _, cgroup = place.partition("/")
        cap_cores, period_s = baseline[place]
        cluster.nodes.write_cap(node, cap_cores * factor, period_s, cgroup)


def _caps_match(cluster: Cluster, baseline: Baseline, factor: float) -> bool:
    """Return whether every cap is `factor` times its baseline."""
    for place, (baseline_cores, _) in baseline.items():
        actual_cores = _read_cap(cluster, place).cap_cores
        if not math.isclose(actual_cores, baseline_cores * factor, rel_tol=CAP_TOLERANCE_SHARE):
            return False
    return True
