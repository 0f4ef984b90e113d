"""Defines a pseudo-fault that cleans up the *writers*, the pods that log in a shipper test.

The test creates the writers itself. Registering them as a fault puts them into the ledger, so they
are removed whatever happens to the test.
"""

from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.faults.fault import Fault
from lab.faults.kubectl import KUBECTL

WRITER_NAME = "line-writer"
WRITER_LABEL = "cascade-lab/role"
"""The writers and their ConfigMap have this label, with `WRITER_NAME` as its value. The key has no
dot, which OpenSearch would read as nesting."""

ORDERS_FOLDER = "/run/lab-line-writers"
"""Each app node has this folder, with one file per writer that tells it what to write."""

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

    def inject(self, cluster: Cluster) -> None:
        for node in cluster.app_nodes:
            cluster.nodes.shell(node, f"mkdir -p {ORDERS_FOLDER}")

    def heal(self, cluster: Cluster) -> None:
        self._kubectl_on_writers(cluster, "delete", "--wait=false")
        for node in cluster.app_nodes:
            cluster.nodes.shell(node, f"rm -rf {ORDERS_FOLDER}")

    def is_active(self, cluster: Cluster) -> bool:
        for node in cluster.app_nodes:
            if cluster.nodes.run(node, ["test", "-d", ORDERS_FOLDER]).code == 0:
                return True

        remaining_objects = self._kubectl_on_writers(cluster, "get", "--output=name")
        return bool(remaining_objects)

    def has_effect(self, cluster: Cluster) -> bool:
        return self.is_active(cluster)

    def _kubectl_on_writers(self, cluster: Cluster, verb: str, option: str) -> str:
        """Run kubectl on the writers' pods and ConfigMaps, and return its output."""
        # `KUBECTL` names a namespace too, but kubectl takes the last one.
        selection = f"--namespace {self.namespace} --selector {WRITER_LABEL}={WRITER_NAME}"
        command = f"{KUBECTL} {verb} pods,configmaps {selection} {option}"
        return cluster.nodes.shell(cluster.control, command, timeout_s=KUBECTL_TIMEOUT_S)
