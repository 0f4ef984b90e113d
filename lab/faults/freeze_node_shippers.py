"""Freezes the shippers of one node, so that they find what was written in the meantime all at once."""

from signal import SIGCONT, SIGSTOP
from typing import Literal

from lab.core.cluster import Cluster
from lab.faults.fault import Fault
from lab.faults.pause_shippers import STOPPED


class FreezeNodeShippers(Fault):
    """Freeze the shippers' processes on one node."""

    fault: Literal["freeze-node-shippers"]
    target = "shippers"
    title = "Shippers frozen"
    only_on_kind = "it signals the processes of a node"
    node: str

    @property
    def blast_radius(self) -> str:
        return "the shippers on one app node"

    def inject(self, cluster: Cluster) -> None:
        cluster.nodes.signal_shippers([self.node], SIGSTOP)

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.signal_shippers([self.node], SIGCONT)

    def is_active(self, cluster: Cluster) -> bool:
        return any(STOPPED in states for states in cluster.nodes.shipper_states([self.node]).values())

    def has_effect(self, cluster: Cluster) -> bool:
        return self.is_active(cluster)
