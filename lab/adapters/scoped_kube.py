"""The API of a team's cluster. It asks only for the lab's nodes and namespace, so its cost does not grow with the cluster."""

import contextlib
import json
from collections.abc import Mapping

from kubernetes.utils import parse_quantity

from lab.adapters.kube import LEASES, NAMESPACE, NAMESPACES, NODES, Kube, KubeCollection, NotFound, Object
from lab.adapters.kubeconfig import Context
from lab.adapters.kubectl_proxy import KubectlProxy

ROLE = "lab.role"
"""Key of the label and of the taint that set a node aside for the lab; the label's value is core or app."""
LAB_NODES = {"labelSelector": f"{ROLE} in (core,app)"}
KINDS: Mapping[str, str] = {
    "Deployment": f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments",
    "StatefulSet": f"/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets",
    "DaemonSet": f"/apis/apps/v1/namespaces/{NAMESPACE}/daemonsets",
    "Pod": f"{NAMESPACES}/{NAMESPACE}/pods",
    "Service": f"{NAMESPACES}/{NAMESPACE}/services",
    "ConfigMap": f"{NAMESPACES}/{NAMESPACE}/configmaps",
    "Secret": f"{NAMESPACES}/{NAMESPACE}/secrets",
    "NetworkPolicy": f"/apis/networking.k8s.io/v1/namespaces/{NAMESPACE}/networkpolicies",
}
"""Every kind of object that the lab puts into its namespace, with the path of its collection."""


def quantity(text: str | float) -> float:
    """A quantity of Kubernetes, such as 100m or 2Gi, as a number."""
    return float(parse_quantity(text))  # type: ignore[no-untyped-call]


class ScopedKube(Kube):
    """The API behind a context.

    Raises:
        Refused: kubectl rejects the context, the login fails, or the context now names another server.
    """

    def __init__(self, context: Context) -> None:
        self._transport = KubectlProxy.shared(context)
        self._closed = False

    def close(self) -> None:
        """Release the shared proxy. Calling it again does nothing."""
        if not self._closed:
            self._closed = True
            super().close()

    def nodes(self) -> list[Object]:
        """The nodes that are set aside for the lab."""
        return list(self.get(NODES, LAB_NODES)["items"])

    def nodes_source(self) -> KubeCollection:
        """The same."""
        return KubeCollection(self, NODES, LAB_NODES)

    def leases_sources(self) -> list[KubeCollection]:
        """The lease of each of them. Leases have no labels, and a selector takes one name."""
        return [KubeCollection(self, LEASES, {"fieldSelector": f"metadata.name={node['metadata']['name']}"}) for node in self.nodes()]

    def events_source(self) -> KubeCollection:
        """New events in the lab's namespace."""
        return KubeCollection(self, f"{NAMESPACES}/{NAMESPACE}/events", from_now=True)

    def find(self, path: str) -> Object | None:
        """The object at `path`, or None if there is none."""
        with contextlib.suppress(NotFound):
            return self.get(path)
        return None

    def create(self, path: str, item: Object, *, dry_run: bool = False) -> Object:
        """Create an object in the collection at `path`, and return it as the server has it."""
        return dict(json.loads(self._call("POST", path, {"dryRun": "All"} if dry_run else {}, item)))

    def apply(self, item: Object) -> None:
        """Create or change an object of one of `KINDS`. Fields that it no longer has are removed."""
        self._call("PATCH", f"{KINDS[item['kind']]}/{item['metadata']['name']}", {"fieldManager": "cascade-lab", "force": "true"}, item)

    def delete_collection(self, kind: str, selector: str) -> None:
        """Delete all objects of one of `KINDS` with these labels; objects that they own follow later."""
        self._call("DELETE", KINDS[kind], {"labelSelector": selector}, {"propagationPolicy": "Background"}, timeout_s=60.0)
