"""Defines what an installation needs from the server to which the shippers write."""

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


class Target(Cluster, Protocol):
    """Represents the cluster of an installation. `state` is its folder on this machine."""

    state: Path
    endpoints: Endpoints

    @property
    def pod_cidrs(self) -> Mapping[str, str]:
        """Return the pod range of each node."""

    def kube(self) -> Kube:
        """Open a client of the Kubernetes API. The caller closes it."""


class Installer(Protocol):
    """Starts a server for some outputs of the shippers. Creating an installer needs no cluster, and refuses what cannot be served."""

    @property
    def routes(self) -> Sequence[Route]:
        """Return the hosts that must lead to the server."""

    @property
    def object_names(self) -> Sequence[ObjectName]:
        """Return the objects that `start` creates. They are recorded before that, and deleted with the installation."""

    def start(self, cluster: Target, kube: Kube) -> None:
        """Begin to start the server, without any line in it. This does not wait."""

    def wait_until_ready(self, progress: Progress, cluster: Target, kube: Kube) -> None:
        """Wait until the shippers can write to the server.

        Raises:
            LabError: it did not start.
        """


def poll_cluster(cluster: Cluster, check: Callable[[], str | None], timeout_s: float) -> str | None:
    """Repeat a check like `poll`, also while the API server is too busy to answer."""

    def tolerant_check() -> str | None:
        try:
            return check()
        except Unavailable as error:
            return f"{error.failure}: {error.cause}"

    return poll(cluster.clock, tolerant_check, timeout_s, POLL_S)


def is_ready(pod: Object) -> bool:
    """Return whether a pod is ready and is not being deleted."""
    conditions = {(entry["type"], entry["status"]) for entry in pod.get("status", {}).get("conditions", ())}
    return ("Ready", "True") in conditions and "deletionTimestamp" not in pod["metadata"]
