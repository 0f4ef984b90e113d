"""Defines how the installation of a shipper starts the servers to which the shipper writes.

Kafka and the HTTP servers each have an `Installer`. Starting and waiting are separate steps, so
that the caller can do other work while a server starts. The module also has the helpers with
which the installers wait.
"""

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Protocol

from lab.adapters.kube import Kube, Object
from lab.adapters.kube_objects import ObjectName
from lab.core.cluster import Cluster
from lab.core.endpoints import Endpoints
from lab.core.errors import Unavailable
from lab.core.polling import poll
from lab.core.progress import Progress
from lab.logs.destinations.routes import Route

POLL_S = 0.5


class TargetCluster(Cluster, Protocol):
    """Represents the cluster in which the lab installs the shipper."""

    state: Path  # The folder on this machine with the lab's files about the cluster
    endpoints: Endpoints  # The ports on this machine that lead to its services, such as Kafka

    @property
    def pod_cidrs(self) -> Mapping[str, str]:
        """Return the range of the pods' addresses on each node, by the node's name."""

    def kube(self) -> Kube:
        """Open a client of the Kubernetes API. The caller closes it."""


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

    def start(self, cluster: TargetCluster, kube: Kube) -> None:
        """Begin to start an empty server, and return without waiting."""

    def wait_until_ready(self, progress: Progress, cluster: TargetCluster, kube: Kube) -> None:
        """Wait until the shippers can write to the server.

        Raises:
            LabError: the server did not start.
        """


def wait_for_no_problem(
    cluster: Cluster, check: Callable[[], str | None], timeout_s: float
) -> str | None:
    """Repeat a check that returns a problem, such as "its pod is not ready", until it returns None.

    Return None on success, or the last problem at the time-out. An API server that is too busy to
    answer counts as a problem, and does not end the wait.
    """

    def tolerant_check() -> str | None:
        try:
            return check()
        except Unavailable as error:
            return f"{error.failure}: {error.cause}"

    return poll(cluster.clock, tolerant_check, timeout_s, POLL_S)


def is_ready(pod: Object) -> bool:
    """Return whether a pod is ready and is not being deleted."""
    conditions = pod.get("status", {}).get("conditions", ())
    statuses = {(condition["type"], condition["status"]) for condition in conditions}
    return ("Ready", "True") in statuses and "deletionTimestamp" not in pod["metadata"]
