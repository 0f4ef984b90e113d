"""Defines the fault `stress-node`, which starves nodes with CPU load alone.

In the cascade, the flood of logs brings both CPU load and a large volume of data. This fault is the
control that tells the two apart.
"""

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

SCRIPT_NAME = "lab-stress-node"
KUBELET_PROGRAM = "kubelet"
_START_BUSY_LOOP = "sh -c 'while :; do :; done' &"

CPU_S_PROVING_EFFECT = 0.2
"""The busy loops prove their effect by using this much CPU time. A node with 0.1 core gets there in
two seconds, and starting the script takes only a tenth of it."""


class StressNode(Fault):
    """Use up the CPU of app nodes, like a busy pod."""

    fault: Literal["stress-node"]
    target = "nodes"
    own_links = (2,)  # The kubelet and the runtime starve.
    title = "Nodes under CPU load"

    nodes: int = Field(
        1,
        ge=1,
        le=50,
        description="number of app nodes, the first ones by name; all of them if the cluster has "
        "fewer",
    )
    workers: int = Field(
        2,
        ge=1,
        le=64,
        description="busy processes per node; the default is more than any node's cap allows",
    )
    freeze_kubelet: bool = Field(
        False,
        description="also freeze their kubelets, so that these nodes are lost for certain; link 3 "
        "then counts only the others",
    )

    @property
    def only_on_kind(self) -> str:  # type: ignore[override]  # Here it varies by setting.
        return "freeze_kubelet stops a service of the node" if self.freeze_kubelet else ""

    @property
    def effects(self) -> Collection[Effect]:  # type: ignore[override]
        return (Effect.KUBELETS_FROZEN,) if self.freeze_kubelet else ()

    @property
    def stopped_program(self) -> str:
        return "the kubelet" if self.freeze_kubelet else ""

    @property
    def blast_radius(self) -> str:
        return f"the pods and services of up to {pluralize(self.nodes, 'app node')}"

    def blast_radius_on(self, size: ClusterSize) -> str:
        return describe_first_nodes(self.nodes, size.app_nodes)

    def hit_nodes(self, app_nodes: Sequence[str]) -> Sequence[str]:
        return app_nodes[: self.nodes]

    def inject(self, cluster: Cluster) -> None:
        nodes = self.hit_nodes(cluster.app_nodes)

        # The kubelets are frozen before the load begins, because a process needs CPU to stop.
        if self.freeze_kubelet:
            cluster.nodes.signal(nodes, KUBELET_PROGRAM, SIGSTOP)

        # The loops run in the pods' cgroup, so they compete with the kubelet as a pod does.
        script = " ".join([_START_BUSY_LOOP] * self.workers) + " wait"
        cluster.nodes.start(BackgroundScript(SCRIPT_NAME, nodes, script, group=PODS))

    def heal(self, cluster: Cluster) -> None:
        if self.freeze_kubelet:
            cluster.nodes.signal(self.hit_nodes(cluster.app_nodes), KUBELET_PROGRAM, SIGCONT)
        cluster.nodes.end(SCRIPT_NAME)

    def is_active(self, cluster: Cluster) -> bool:
        if cluster.nodes.runs(SCRIPT_NAME):
            return True
        if self.freeze_kubelet:
            return cluster.nodes.stopped(self.hit_nodes(cluster.app_nodes), KUBELET_PROGRAM)
        return False

    def has_effect(self, cluster: Cluster) -> bool:
        return cluster.nodes.used_s(SCRIPT_NAME) > CPU_S_PROVING_EFFECT
