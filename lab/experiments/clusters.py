"""Defines the `clusters` group of an experiment, which compares small clusters with a large one.

Such a run creates several clusters, and injects its faults into the first. With `split`, the app
nodes and pods are divided among the clusters. Without it, the first cluster has all of them.
"""

from typing import Annotated

from pydantic import Field

from lab.core.strict import Strict
from lab.experiments.kubernetes import Kubernetes
from lab.experiments.traits import Traits

SUPPORTED_FAULTS = ("pause-broker", "stress-node")
"""The only faults that a run with several clusters can inject."""

STRESSED_NODES_MAX = 5
"""A fault may act only on nodes that the usual cluster has too, because the watchdog and
`lab heal` know no others."""

UNSUPPORTED_FIELDS = (
    "workload.agents_per_pod",
    "workload.app_nodes",
    "workload.gossip_slowdown",
    "workload.logging",
    "workload.consul_and_vault",
    "workload.watches",
    "workload.through",
    "workload.backlog_nodes_share",
    "workload.shipper",
    "workload.shipper_config",
    "workload.shipper_image",
    "workload.shipper_command",
    "workload.deployment",
    "workload.compared_shippers",
    *(f"kubernetes.{name}" for name in Kubernetes.model_fields),
    "shape.runtime",
    "consul.version",
    "consul.encryption",
    "rest_of_pool.members",
    "vault.storage",
    "neighbour.pods",
    "components",
    "runbook",
    "hold",
)
"""With several clusters, these fields must keep their defaults: they change only the first."""

_CREATES_CLUSTERS = Traits(simulated=False, needs_kind="it creates its own clusters")


class Clusters(Strict):
    """Configures a run with several clusters.
    They replace the lab's cluster, and are removed after the run.
    """

    count: Annotated[int, _CREATES_CLUSTERS] = Field(
        1,
        ge=1,
        le=4,
        description="clusters, each with a control plane and a gossip pool; "
        "Kafka runs in the first; 1 for the usual cluster",
    )
    app_nodes: Annotated[int, _CREATES_CLUSTERS] = Field(
        6, ge=2, le=24, description="app nodes of all clusters together, if there are several"
    )
    split: Annotated[bool, _CREATES_CLUSTERS] = Field(
        default=False,
        description="divide app nodes, pods and requests evenly among the clusters; "
        "otherwise the first has all of them",
    )

    @property
    def count_with_pods(self) -> int:
        """Return the number of clusters with app nodes and pods. The other clusters are idle."""
        return self.count if self.split else 1

    @property
    def app_nodes_per_cluster(self) -> list[int]:
        """Return the app nodes of each cluster, such as [2, 2, 2] with `split`, or [6, 0, 0]."""
        if self.split:
            return [self.app_nodes // self.count] * self.count
        idle_clusters = self.count - 1
        return [self.app_nodes] + [0] * idle_clusters
