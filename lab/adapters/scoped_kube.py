"""Provides the API client for an existing cluster. It reads only the lab's nodes and namespace, so a large cluster costs no more."""

import contextlib
import json
from collections.abc import Mapping

from kubernetes.utils import parse_quantity

from lab.adapters.kube import LEASES, NAMESPACE, NAMESPACES, Kube, KubeCollection, NotFound, Object
from lab.adapters.kubeconfig import Context
from lab.adapters.kubectl_proxy import KubectlProxy

ROLE_LABEL = "lab.role"
"""A label and a taint with this key reserve a node for the lab. The label's value is core or app."""
LAB_NODES_QUERY = {"labelSelector": f"{ROLE_LABEL} in (core,app)"}
PATH_BY_KIND: Mapping[str, str] = {
    "Deployment": f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments",
    "StatefulSet": f"/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets",
    "DaemonSet": f"/apis/apps/v1/namespaces/{NAMESPACE}/daemonsets",
    "Pod": f"{NAMESPACES}/{NAMESPACE}/pods",
    "Service": f"{NAMESPACES}/{NAMESPACE}/services",
    "ConfigMap": f"{NAMESPACES}/{NAMESPACE}/configmaps",
    "Secret": f"{NAMESPACES}/{NAMESPACE}/secrets",
    "NetworkPolicy": f"/apis/networking.k8s.io/v1/namespaces/{NAMESPACE}/networkpolicies",
}
"""This maps each kind of object that the lab creates in its namespace to the path of its collection."""


def quantity_to_float(text: str | float) -> float:
    """Convert a Kubernetes quantity, such as 100m or 2Gi, to a number."""
    return float(parse_quantity(text))  # type: ignore[no-untyped-call]


class ScopedKube(Kube):
    """Accesses the cluster of a kubeconfig context as the same user as kubectl.

    Raises:
        Refused: kubectl rejects the context, the login fails, or the context now names another server.
    """

    _node_query = LAB_NODES_QUERY

    def __init__(self, context: Context) -> None:
        super().__init__(KubectlProxy.shared(context))
        self._closed = False

    def close(self) -> None:
        """Release the shared proxy. Calling it again does nothing."""
        if not self._closed:
            self._closed = True
            super().close()

    def lease_collections(self) -> list[KubeCollection]:
        """Return one collection per node lease, because leases have no labels and a field selector takes only one name."""
        return [KubeCollection(self, LEASES, {"fieldSelector": f"metadata.name={node['metadata']['name']}"}) for node in self.nodes()]

    def events_collection(self) -> KubeCollection:
        """Return a watch source for the Kubernetes events that occur in the lab's namespace from now on."""
        return KubeCollection(self, f"{NAMESPACES}/{NAMESPACE}/events", from_now=True)

    def find(self, path: str) -> Object | None:
        """Return the object at `path`, or None if it does not exist."""
        with contextlib.suppress(NotFound):
            return self.get(path)
        return None

    def create(self, path: str, item: Object, *, dry_run: bool = False) -> Object:
        """Create an object in the collection at `path`, and return the server's version of it."""
        return dict(json.loads(self._request_with_retry("POST", path, {"dryRun": "All"} if dry_run else {}, item)))

    def apply(self, item: Object) -> None:
        """Create or update an object with server-side apply. Its kind must be in `PATH_BY_KIND`."""
        self._request_with_retry(
            "PATCH", f"{PATH_BY_KIND[item['kind']]}/{item['metadata']['name']}", {"fieldManager": "cascade-lab", "force": "true"}, item
        )

    def delete_collection(self, kind: str, selector: str) -> None:
        """Delete all objects of a kind that match a label selector. Kubernetes deletes their dependents in the background."""
        self._request_with_retry(
            "DELETE", PATH_BY_KIND[kind], {"labelSelector": selector}, {"propagationPolicy": "Background"}, timeout_s=60.0
        )
