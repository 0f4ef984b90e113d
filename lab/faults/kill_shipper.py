"""Defines the fault `kill-shipper`, which kills every log shipper once, as an OOM kill would.

The kubelet restarts the containers. A shipper loses what it held in memory, but keeps its state
folder.
"""

from typing import Literal

from lab.core.cluster import Cluster
from lab.faults.fault import Fault
from lab.faults.kill_record import KillRecord

KILL_COUNT = KillRecord("/run/lab-kill-shipper.count")
"""The record has the number of killed processes."""


class KillShipper(Fault):
    """Kill the containers of all shippers once, with SIGKILL, at inject_at_s."""

    fault: Literal["kill-shipper"]
    target = "shippers"
    own_links = (1,)  # The logs pile up.
    title = "Shippers killed"
    acts_once = True

    @property
    def blast_radius(self) -> str:
        return "every log shipper of the lab, and the lines that it holds in memory"

    def inject(self, cluster: Cluster) -> None:
        if not self.is_active(cluster):
            killed_processes = cluster.nodes.kill_shippers(cluster.app_nodes)
            KILL_COUNT.write(cluster, str(killed_processes))

    def heal(self, cluster: Cluster) -> None:
        KILL_COUNT.clear(cluster)

    def is_active(self, cluster: Cluster) -> bool:
        return KILL_COUNT.exists(cluster)

    def has_effect(self, cluster: Cluster) -> bool:
        killed_processes = int(KILL_COUNT.read(cluster) or 0)
        return killed_processes > 0
