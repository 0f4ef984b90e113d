"""Defines a fault of the shipper test that freezes the log shippers of one node.

The pods go on writing. When the shippers resume, they find everything from that time at once.
"""

from signal import SIGCONT, SIGSTOP
from typing import Literal

from lab.core.cluster import Cluster
from lab.core.nodes import STOPPED_STATE
from lab.faults.fault import Fault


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
        states_by_pod = cluster.nodes.shipper_states([self.node])
        return any(STOPPED_STATE in states for states in states_by_pod.values())

    def has_effect(self, cluster: Cluster) -> bool:
        return self.is_active(cluster)
