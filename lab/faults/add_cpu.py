"""Raises the CPU caps of nodes and of Consul's servers, which stands for moving them to larger machines."""

import math
from abc import abstractmethod
from collections.abc import Iterable, Sequence
from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.core.errors import Unavailable
from lab.core.nodes import CpuSettings
from lab.faults.operator_action import Baseline, OperatorAction, Targets

CAP_TOLERANCE_SHARE = 0.001
"""The kernel stores a cap in whole microseconds per period."""


class _AddCpu(OperatorAction):
    needs = "shape.capped"
    factor: float = Field(2, ge=1.01, le=20, description="new CPU cap, as a multiple of the cap at that time")

    @abstractmethod
    def _nodes(self, cluster: Cluster) -> list[str]: ...

    def _cgroups(self, cluster: Cluster) -> list[str]:  # A subclass uses it.
        """Return the cgroups in the nodes whose caps are raised too, as NODE/PATH."""
        return []

    def read_baseline(self, targets: Targets) -> Baseline:
        """Return the cap and its period of each node, and then of each cgroup that has one."""
        nodes = self._nodes(targets.cluster)
        settings = {place: _read_cap(targets, place) for place in (*nodes, *self._cgroups(targets.cluster))}
        if uncapped := [node for node in nodes if not settings[node].cap_cores]:
            raise Unavailable(f"add CPU to {', '.join(uncapped)}", "there is no CPU cap to raise")
        return {place: [found.cap_cores, found.period_s] for place, found in settings.items() if found.cap_cores}

    def apply(self, targets: Targets, baseline: Baseline) -> None:
        """Raise the nodes' caps first, because cgroup v1 refuses a cap above that of its parent."""
        _write_caps(self.factor, targets, sorted(baseline.items()))

    def undo(self, targets: Targets, baseline: Baseline) -> None:
        _write_caps(1, targets, sorted(baseline.items(), reverse=True))

    def is_active(self, targets: Targets, baseline: Baseline) -> bool:
        return not _caps_are(1, targets, baseline)

    def prove_effect(self, targets: Targets, baseline: Baseline) -> str | None:
        if not _caps_are(self.factor, targets, baseline):
            return None
        inner = [cap_cores for place, (cap_cores, _) in baseline.items() if "/" in place]
        cores = sum(inner or [cap_cores for cap_cores, _ in baseline.values()])
        return f"the kernel allows {cores * self.factor:.3g} cores instead of {cores:.3g}"


class AddAppCpu(_AddCpu):
    """Give the app nodes more CPU."""

    action: Literal["add-app-cpu"]
    title = "Add CPU to the app nodes"

    def _nodes(self, cluster: Cluster) -> list[str]:
        return list(cluster.app_nodes)


class AddConsulCpu(_AddCpu):
    """Give Consul's servers more CPU: raise their own caps, and that of the node that they share with Kafka, Vault and the balancer."""

    action: Literal["add-consul-cpu"]
    title = "Add CPU to Consul's servers"

    def _nodes(self, cluster: Cluster) -> list[str]:
        return [cluster.core]

    def _cgroups(self, cluster: Cluster) -> list[str]:
        return [f"{cluster.core}/{group}" for group in cluster.nodes.consul_cgroups(cluster.core).values()]


def _read_cap(targets: Targets, place: str) -> CpuSettings:
    node, _, group = place.partition("/")
    return targets.cluster.nodes.cpu_settings(node, group)


def _write_caps(factor: float, targets: Targets, caps: Iterable[tuple[str, Sequence[float]]]) -> None:
    for place, (cap_cores, period_s) in caps:
        node, _, group = place.partition("/")
        targets.cluster.nodes.write_cap(node, cap_cores * factor, period_s, group)


def _caps_are(factor: float, targets: Targets, baseline: Baseline) -> bool:
    """Return whether every cap is this multiple of its baseline."""
    return all(
        math.isclose(_read_cap(targets, place).cap_cores, cap_cores * factor, rel_tol=CAP_TOLERANCE_SHARE)
        for place, (cap_cores, _) in baseline.items()
    )
