"""Raises the CPU caps of nodes, which stands for moving them to larger machines."""

import math
from abc import abstractmethod
from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.core.errors import Unavailable
from lab.faults.operator_action import Baseline, OperatorAction, Targets

CAP_TOLERANCE_SHARE = 0.001
"""The kernel stores a cap in whole microseconds per period."""


class _AddCpu(OperatorAction):
    needs = "shape.capped"
    factor: float = Field(2, ge=1.01, le=20, description="new CPU cap, as a multiple of the cap that the node has at that time")

    @abstractmethod
    def _nodes(self, cluster: Cluster) -> list[str]: ...

    def read_baseline(self, targets: Targets) -> Baseline:
        """Return the cap and its period of each node, from its cgroup."""
        settings = {node: targets.cluster.nodes.cpu_settings(node) for node in self._nodes(targets.cluster)}
        if uncapped := [node for node, found in settings.items() if not found.cap_cores]:
            raise Unavailable(f"add CPU to {', '.join(uncapped)}", "there is no CPU cap to raise")
        return {node: [found.cap_cores, found.period_s] for node, found in settings.items()}

    def apply(self, targets: Targets, baseline: Baseline) -> None:
        for node, (cap_cores, period_s) in baseline.items():
            targets.cluster.nodes.write_cap(node, cap_cores * self.factor, period_s)

    def undo(self, targets: Targets, baseline: Baseline) -> None:
        for node, (cap_cores, period_s) in baseline.items():
            targets.cluster.nodes.write_cap(node, cap_cores, period_s)

    def is_active(self, targets: Targets, baseline: Baseline) -> bool:
        return not _caps_are(1, targets, baseline)

    def prove_effect(self, targets: Targets, baseline: Baseline) -> str | None:
        if not _caps_are(self.factor, targets, baseline):
            return None
        cores = sum(cap_cores for cap_cores, _ in baseline.values())
        return f"the kernel allows {cores * self.factor:.3g} cores instead of {cores:.3g}"


class AddAppCpu(_AddCpu):
    """Give the app nodes more CPU."""

    action: Literal["add-app-cpu"]
    title = "Add CPU to the app nodes"

    def _nodes(self, cluster: Cluster) -> list[str]:
        return list(cluster.app_nodes)


class AddConsulCpu(_AddCpu):
    """Give Consul's servers more CPU. They share their node with Kafka, Vault and the load balancer."""

    action: Literal["add-consul-cpu"]
    title = "Add CPU to Consul's servers"

    def _nodes(self, cluster: Cluster) -> list[str]:
        return [cluster.core]


def _caps_are(factor: float, targets: Targets, baseline: Baseline) -> bool:
    """Return whether the cap of every node is this multiple of its baseline."""
    return all(
        math.isclose(targets.cluster.nodes.cpu_settings(node).cap_cores, cap_cores * factor, rel_tol=CAP_TOLERANCE_SHARE)
        for node, (cap_cores, _) in baseline.items()
    )
