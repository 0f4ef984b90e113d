"""Provides the Kubernetes API client for an existing cluster.

Unlike a kind cluster, such a cluster may be large, and have other users. So the client reads only
the nodes that are reserved for the lab, and the lab's namespace. It authenticates through
`lab.adapters.kubectl_proxy`.
"""

import json
from collections.abc import Mapping

from kubernetes.utils import parse_quantity

from lab.adapters.kube import (
    DELETE_COLLECTION_TIMEOUT_S,
    LEASES,
    NAMESPACE,
    NAMESPACES,
    Kube,
    KubeCollection,
    NotFound,
    Object,
)
from lab.adapters.kubeconfig import Context
from lab.adapters.kubectl_proxy import KubectlProxy

ROLE_LABEL = "lab.role"
"""A label and a taint with this key reserve a node for the lab. The value is core or app."""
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
"""These are the collections of all kinds of object that the lab creates in its namespace."""


def quantity_to_float(text: str | float) -> float:
    """Convert a Kubernetes quantity, such as 100m or 2Gi, to a number."""
    return float(parse_quantity(text))  # type: ignore[no-untyped-call]


class ScopedKube(Kube):
    """Accesses the cluster of a kubeconfig context, as the same user as kubectl.

    Raises:
        Refused: kubectl rejects the context, the login fails, or the context has another server.
    """

    _node_query = LAB_NODES_QUERY

    def __init__(self, context: Context) -> None:
        super().__init__(KubectlProxy.shared(context))
        self._is_closed = False

    def close(self) -> None:
        """Release the shared proxy. The call is idempotent."""
        if not self._is_closed:
            self._is_closed = True
            super().close()

    def lease_collections(self) -> list[KubeCollection]:
        """Return one collection for the lease of each of the lab's nodes."""
        # Leases have no labels, and a field selector takes only one name.
        names = [node["metadata"]["name"] for node in self.nodes()]
        queries = [{"fieldSelector": f"metadata.name={name}"} for name in names]
        return [KubeCollection(self, LEASES, query) for query in queries]

    def events_collection(self) -> KubeCollection:
        """Return the collection of new Kubernetes events in the lab's namespace."""
        return KubeCollection(self, f"{NAMESPACES}/{NAMESPACE}/events", from_now=True)

    def find(self, path: str) -> Object | None:
        """Return the object at `path`, or None if it does not exist."""
        try:
            return self.get(path)
        except NotFound:
            return None

    def create(self, path: str, item: Object, *, dry_run: bool = False) -> Object:
        """Create an object in the collection at `path`, and return the server's version of it.

        With `dry_run`, the server checks the object, but does not store it.
        """
        query = {"dryRun": "All"} if dry_run else {}
        content = self._request("POST", path, query, item)
        return dict(json.loads(content))

    def apply(self, item: Object) -> None:
        """Create or update an object with server-side apply. Its kind must be in `PATH_BY_KIND`."""
        collection = PATH_BY_KIND[item["kind"]]
        name = item["metadata"]["name"]
        self._apply(f"{collection}/{name}", item)

    def delete_collection(self, kind: str, selector: str) -> None:
        """Delete the objects of a kind that match a label selector, and later their dependents."""
        path = PATH_BY_KIND[kind]
        query = {"labelSelector": selector}
        options = {"propagationPolicy": "Background"}
        self._request("DELETE", path, query, options, timeout_s=DELETE_COLLECTION_TIMEOUT_S)
