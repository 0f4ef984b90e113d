"""Defines how the installation of a shipper starts the servers to which the shipper writes.

Kafka and the HTTP servers each have an `Installer`. Starting and waiting are separate steps, so
that the caller can do other work while a server starts.
"""

from collections.abc import Sequence
from typing import Protocol

from lab.adapters.kube import Kube, Object
from lab.adapters.kube_objects import ObjectName
from lab.clusters.kind.cluster import KindCluster
from lab.core.progress import Progress
from lab.deployments.destinations.routes import Route


class Installer(Protocol):
    """Starts a server for some outputs of the shippers.

    Creating an installer needs no cluster, and already refuses outputs that cannot be served.
    """

    @property
    def routes(self) -> Sequence[Route]:
        """Return the hosts that must lead to the server."""

    @property
    def object_names(self) -> Sequence[ObjectName]:
        """Return the objects that `start` creates. The lab records them first, for the clean-up."""

    def start(self, cluster: KindCluster, kube: Kube) -> None:
        """Begin to start an empty server, and return without waiting."""

    def wait_until_ready(self, progress: Progress, cluster: KindCluster, kube: Kube) -> None:
        """Wait until the shippers can write to the server.

        Raises:
            LabError: the server did not start.
        """


def is_ready(pod: Object) -> bool:
    """Return whether a pod is ready and is not being deleted."""
    conditions = pod.get("status", {}).get("conditions", ())
    statuses = {(condition["type"], condition["status"]) for condition in conditions}
    return ("Ready", "True") in statuses and "deletionTimestamp" not in pod["metadata"]
