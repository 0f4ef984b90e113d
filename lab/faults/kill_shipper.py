"""Kills every log shipper once, as an OOM kill would. The kubelet restarts the containers, and their state folders remain."""

from typing import Literal

from lab.core.cluster import Cluster
from lab.faults.fault import Fault

KILL_COUNT_FILE = "/run/lab-kill-shipper.count"
"""While the fault is active, this file on the core node has the number of killed processes. Otherwise it is empty or missing."""


class KillShipper(Fault):
    """Kill the containers of all shippers once, with SIGKILL, at inject_at_s."""

    fault: Literal["kill-shipper"]
    target = "shippers"
    own_links = (1,)
    title = "Shippers killed"
    acts_once = True

    @property
    def blast_radius(self) -> str:
        return "every log shipper of the lab, and the lines that it holds in memory"

    def inject(self, cluster: Cluster) -> None:
        if not self.is_active(cluster):
            cluster.nodes.write(cluster.core, KILL_COUNT_FILE, str(cluster.nodes.kill_shippers(cluster.app_nodes)))

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.write(cluster.core, KILL_COUNT_FILE, "")

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.run(cluster.core, ["test", "-s", KILL_COUNT_FILE]).code == 0

    def has_effect(self, cluster: Cluster) -> bool:
        return int(cluster.nodes.read(cluster.core, KILL_COUNT_FILE) or 0) > 0
