"""Stands for the pods that write the lines of a shipper test, so that they are removed like a fault, whatever happens to the test."""

from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.faults.churn_pods import KUBECTL
from lab.faults.fault import Fault

WRITER_NAME = "line-writer"
WRITER_LABEL = "cascade-lab/role"
"""The pods and their ConfigMap have this label, with `WRITER_NAME` as its value. The key has no dot, which OpenSearch reads as nesting."""
ORDERS_FOLDER = "/run/lab-line-writers"
"""Each app node has this folder, with a file for each pod that tells it what to write."""
KUBECTL_TIMEOUT_S = 25.0


class LineWriters(Fault):
    """Allow the test to create writers. Healing silences and deletes all of them."""

    fault: Literal["line-writers"]
    target = "workload"
    title = "Pods write lines"
    only_on_kind = "it acts as the cluster's administrator"
    namespace: str = Field("lab", pattern=r"^[a-z0-9-]{1,63}$")

    @property
    def blast_radius(self) -> str:
        return "a few pods on each app node, and their logs"

    @property
    def _objects(self) -> str:
        """Return the arguments that select the writers. Of two namespaces, kubectl takes the last."""
        return f"pods,configmaps --namespace {self.namespace} --selector {WRITER_LABEL}={WRITER_NAME}"

    def inject(self, cluster: Cluster) -> None:
        for node in cluster.app_nodes:
            cluster.nodes.shell(node, f"mkdir -p {ORDERS_FOLDER}")

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.shell(cluster.control, f"{KUBECTL} delete {self._objects} --wait=false", timeout_s=KUBECTL_TIMEOUT_S)
        for node in cluster.app_nodes:
            cluster.nodes.shell(node, f"rm -rf {ORDERS_FOLDER}")

    def is_active(self, cluster: Cluster) -> bool:
        if any(cluster.nodes.run(node, ["test", "-d", ORDERS_FOLDER]).code == 0 for node in cluster.app_nodes):
            return True
        return bool(cluster.nodes.shell(cluster.control, f"{KUBECTL} get {self._objects} --output=name", timeout_s=KUBECTL_TIMEOUT_S))

    def has_effect(self, cluster: Cluster) -> bool:
        return self.is_active(cluster)
