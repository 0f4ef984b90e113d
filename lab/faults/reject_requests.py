"""Defines a fault of the shipper test that makes its HTTP servers reject what one node sends.

The fault only creates an empty file. The servers (`lab.deployments.destinations.receiver`) look for
such files 20 times a second, and do the rejecting.
"""

from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.faults.fault import Fault

FAULTS_FOLDER = "/run/lab-rejections"
"""This folder in the core node has a file NODE.REASON for each active fault of this kind."""


class RejectRequests(Fault):
    """Answer one node with a status, refuse its login, or fail every second item of its bulk
    requests.
    """

    fault: Literal["reject-requests"]
    target = "destination"
    title = "Requests rejected"
    only_on_kind = "it writes a file in a node"

    node: str = Field(pattern=r"^[a-z0-9][a-z0-9.-]*$")
    reason: Literal["429", "500", "503", "login", "bulk-items"]

    @property
    def blast_radius(self) -> str:
        return f"the requests of the shippers on {self.node}"

    @property
    def _flag_file(self) -> str:
        return f"{FAULTS_FOLDER}/{self.node}.{self.reason}"

    def inject(self, cluster: Cluster) -> None:
        cluster.nodes.shell(cluster.core, f"mkdir -p {FAULTS_FOLDER} && touch {self._flag_file}")

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.shell(cluster.core, f"rm -f {self._flag_file}")

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.run(cluster.core, ["test", "-f", self._flag_file]).code == 0

    def has_effect(self, cluster: Cluster) -> bool:
        # A shipper may send nothing for a while, so the scenario counts the rejections later.
        return self.is_active(cluster)
