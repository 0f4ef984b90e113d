"""Defines the settings that compare several small clusters with one large cluster."""

from typing import Annotated

from pydantic import Field

from lab.core.strict import Strict
from lab.experiments.kubernetes import Kubernetes
from lab.experiments.traits import Traits

SUPPORTED_FAULTS = ("pause-broker", "stress-node")
STRESSED_NODES_MAX = 5
"""The watchdog and `lab heal` know only the nodes of the usual cluster, so a fault may act only on nodes that it has too."""
UNSUPPORTED_FIELDS = (
    *(f"workload.{name}" for name in ("agents_per_pod", "gossip_slowdown", "logging", "consul_and_vault", "watches", "through")),
    *(f"workload.{name}" for name in ("shipper", "shipper_config", "shipper_image", "shipper_command", "deployment", "compared_shippers")),
    *(f"kubernetes.{name}" for name in Kubernetes.model_fields),
    *("shape.runtime", "consul.version", "consul.encryption", "vault.storage", "neighbour.pods", "remedies", "components"),
    *("runbook", "hold"),
)
"""These fields would change only the first cluster, so they must keep their defaults if there are several."""
_NEEDS_KIND = "it creates its own clusters"


class Clusters(Strict):
    """Configures a run with several clusters. They replace the lab's cluster, and are removed after the run."""

    count: Annotated[int, Traits(simulated=False, needs_kind=_NEEDS_KIND)] = Field(
        1, ge=1, le=4, description="clusters, each with a control plane and a gossip pool; Kafka runs in the first; 1 for the usual cluster"
    )
    app_nodes: Annotated[int, Traits(simulated=False, needs_kind=_NEEDS_KIND)] = Field(
        6, ge=2, le=24, description="app nodes of all clusters together, if there are several"
    )
    split: Annotated[bool, Traits(simulated=False, needs_kind=_NEEDS_KIND)] = Field(
        default=False, description="divide app nodes, pods and requests evenly among the clusters; otherwise the first has all of them"
    )

    @property
    def count_with_pods(self) -> int:
        """Return the number of clusters that have app nodes and pods. The other control planes are idle."""
        return self.count if self.split else 1

    @property
    def app_nodes_per_cluster(self) -> list[int]:
        """Return the number of app nodes of each cluster."""
        return [self.app_nodes // self.count_with_pods if index < self.count_with_pods else 0 for index in range(self.count)]
