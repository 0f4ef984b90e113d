"""Keeps a record of a kill in the cluster, because the kill itself leaves nothing to ask about.

Any process must be able to tell whether a fault is active, and a second injection must not kill
again. So a fault that kills writes down its victims in a file on the core node. Healing the fault
only empties that file.
"""

from dataclasses import dataclass

from lab.core.cluster import Cluster

NOBODY = "nobody"
"""A record has this text while its fault is active but has not killed anything yet."""


@dataclass(frozen=True, slots=True)
class KillRecord:
    """Represents the file on the core node in which one fault records what it has killed."""

    path: str

    def exists(self, cluster: Cluster) -> bool:
        """Return whether the file exists and is not empty, which means that its fault is active."""
        return cluster.nodes.run(cluster.core, ["test", "-s", self.path]).code == 0

    def read(self, cluster: Cluster) -> str:
        return cluster.nodes.read(cluster.core, self.path)

    def write(self, cluster: Cluster, victims: str) -> None:
        cluster.nodes.write(cluster.core, self.path, victims)

    def clear(self, cluster: Cluster) -> None:
        self.write(cluster, "")
