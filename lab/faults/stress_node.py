"""Starve nodes with CPU load alone: the control that separates the flood's CPU cost from its volume."""

from collections.abc import Collection, Sequence
from signal import SIGCONT, SIGSTOP
from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.core.formatting import pluralize
from lab.core.nodes import PODS, BackgroundScript
from lab.faults.effects import Effect
from lab.faults.fault import Fault
from lab.faults.reach import ClusterSize, describe_first_nodes

STRESS_LOOP = "lab-stress-node"
KUBELET_PROGRAM = "kubelet"
CPU_S_PROVING_EFFECT = 0.2
"""This much CPU time proves the effect. A node with 0.1 core uses it in two seconds, and starting the script takes a tenth of it."""


class StressNode(Fault):
    """Use up the CPU of app nodes, like a busy pod."""

    fault: Literal["stress-node"]
    target = "nodes"
    own_links = (2,)
    title = "Nodes under CPU load"
    nodes: int = Field(1, ge=1, le=50, description="number of app nodes, the first ones by name; all of them if the cluster has fewer")
    workers: int = Field(2, ge=1, le=64, description="busy processes per node; the default is more than any node's cap allows")
    freeze_kubelet: bool = Field(
        default=False,
        description="also freeze their kubelets, so that these nodes are lost for certain; link 3 then counts only the others",
    )

    @property
    def only_on_kind(self) -> str:  # type: ignore[override]  # Other faults need kind whatever their settings.
        return "freeze_kubelet stops a service of the node" if self.freeze_kubelet else ""

    @property
    def blast_radius(self) -> str:
        return f"the pods and services of up to {pluralize(self.nodes, 'app node')}"

    def blast_radius_on(self, size: ClusterSize) -> str:
        return describe_first_nodes(self.nodes, size.app_nodes)

    @property
    def stopped_program(self) -> str:
        return "the kubelet" if self.freeze_kubelet else ""

    @property
    def effects(self) -> Collection[Effect]:  # type: ignore[override]  # Other faults have the same effects whatever their settings.
        return (Effect.KUBELETS_FROZEN,) if self.freeze_kubelet else ()

    def hit_nodes(self, app_nodes: Sequence[str]) -> Sequence[str]:
        return app_nodes[: self.nodes]

    def inject(self, cluster: Cluster) -> None:
        if self.freeze_kubelet:  # This comes first, because a process needs CPU to stop.
            cluster.nodes.signal(cluster.app_nodes[: self.nodes], KUBELET_PROGRAM, SIGSTOP)
        script = " ".join([*["sh -c 'while :; do :; done' &"] * self.workers, "wait"])
        cluster.nodes.start(BackgroundScript(STRESS_LOOP, cluster.app_nodes[: self.nodes], script, PODS))

    def heal(self, cluster: Cluster) -> None:
        if self.freeze_kubelet:
            cluster.nodes.signal(cluster.app_nodes[: self.nodes], KUBELET_PROGRAM, SIGCONT)
        cluster.nodes.end(STRESS_LOOP)

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.runs(STRESS_LOOP) or (
            self.freeze_kubelet and cluster.nodes.stopped(cluster.app_nodes[: self.nodes], KUBELET_PROGRAM)
        )

    def has_effect(self, cluster: Cluster) -> bool:
        return cluster.nodes.used_s(STRESS_LOOP) > CPU_S_PROVING_EFFECT
