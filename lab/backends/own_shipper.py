"""Defines what a run gets of the user's *own* log shipper, once that has been read and checked.

A back end reads no chart and no config. `lab.deployments` does that, and its caller passes the
result down.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Protocol

from lab.core.errors import Aborted
from lab.core.progress import Progress

if TYPE_CHECKING:  # The simulator must work without the clients of Docker and Kubernetes.
    from lab.adapters.kube import Kube
    from lab.clusters.kind.cluster import KindCluster
    from lab.logs.arrivals import LineArrivals


class PreparedDeployment(Protocol):
    """Represents a `workload.deployment`, which replaces the logging sidecars."""

    @property
    def topics(self) -> Sequence[str]:
        """Return regular expressions for the Kafka topics to which the shipper writes."""

    def facts(self) -> dict[str, Any]:
        """Return what the history records about the deployment, which includes no secret."""

    def install(
        self, progress: Progress, cluster: "KindCluster", start_pods: Callable[[], None]
    ) -> None:
        """Install the shipper, and call `start_pods` just before its own pods are created."""

    def no_lines_error(self, kube: "Kube", arrivals: "LineArrivals", waited_s: float) -> Aborted:
        """Explain why no line of the shipper has arrived."""


@dataclass(frozen=True, slots=True)
class OwnShipper:
    """Describes the user's deployment, or the user's config or image in a stock shipper's place.

    Args:
        plan_lines: what the lab does with the shipper, to be shown before the run.
        line_age_s_max: the age at which the shipper drops a line, or None if that is unknown.
        deployment: the shipper's own Kubernetes objects, if it has any.
    """

    plan_lines: Sequence[str] = ()
    line_age_s_max: float | None = None
    deployment: PreparedDeployment | None = None
