"""Defines a made-up fault as a user would write it. Only test_made_up.py adds it to a table."""

from signal import SIGCONT, SIGSTOP
from typing import TYPE_CHECKING, Literal

from lab.faults.fault import Fault

if TYPE_CHECKING:
    from lab.platform.cluster import Cluster


class PauseBalancer(Fault):
    """Freeze the load balancer."""

    fault: Literal["pause-balancer"]
    target = "balancer"
    title = "Balancer frozen"

    @property
    def blast_radius(self) -> str:
        return "all users"

    def inject(self, cluster: "Cluster") -> None:
        cluster.nodes.signal([cluster.core], "haproxy", SIGSTOP)

    def heal(self, cluster: "Cluster") -> None:
        cluster.nodes.signal([cluster.core], "haproxy", SIGCONT)

    def is_active(self, cluster: "Cluster") -> bool:
        return cluster.nodes.stopped([cluster.core], "haproxy")

    def has_effect(self, cluster: "Cluster") -> bool:
        return self.is_active(cluster)
