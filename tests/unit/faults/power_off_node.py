"""Defines a made-up fault that takes a node away, as a user would write it. Only test_made_up.py adds it to a table."""

from collections.abc import Sequence
from signal import SIGCONT, SIGSTOP
from typing import Literal

from lab.core.cluster import Cluster
from lab.faults.effects import Effect
from lab.faults.fault import Fault


class PowerOffNode(Fault):
    """Stop the last app node."""

    fault: Literal["power-off-node"]
    target = "nodes"
    title = "Node powered off"
    own_links = (4, 5)
    effects = (Effect.NODES_STOPPED,)

    @property
    def blast_radius(self) -> str:
        return "the last app node"

    def hit_nodes(self, app_nodes: Sequence[str]) -> Sequence[str]:
        return app_nodes[-1:]

    def inject(self, cluster: Cluster) -> None:
        cluster.nodes.signal(self.hit_nodes(cluster.app_nodes), "kubelet", SIGSTOP)

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.signal(self.hit_nodes(cluster.app_nodes), "kubelet", SIGCONT)

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.stopped(self.hit_nodes(cluster.app_nodes), "kubelet")

    def has_effect(self, cluster: Cluster) -> bool:
        return self.is_active(cluster)
