"""The API of a team's cluster. It asks only for the lab's nodes and namespace, so its cost does not grow with the cluster."""

import contextlib
import json
from collections.abc import Mapping
from typing import Any
from urllib.parse import urlsplit

from kubernetes.client import ApiClient
from kubernetes.utils import parse_quantity

from lab.adapters.kube import LEASES, NAMESPACE, NAMESPACES, NODES, Kube, KubeCollection, NotFound, Object, configured
from lab.adapters.kubeconfig import Context
from lab.core.errors import Refused

ROLE = "lab.role"
"""Key of the label and of the taint that set a node aside for the lab; the label's value is core or app."""
SET_ASIDE = {"labelSelector": f"{ROLE} in (core,app)"}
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
CONNECTIONS_MAX = 1024
"""Chosen: one watch for each node's lease."""


def quantity(text: str | float) -> float:
    """A quantity of Kubernetes, such as 100m or 2Gi, as a number."""
    return float(parse_quantity(text))  # type: ignore[no-untyped-call]


class ScopedKube(Kube):
    """The API behind a context.

    Raises:
        Refused: the kubeconfig cannot be read, or names another server by now.
    """

    def __init__(self, context: Context) -> None:
        configuration = configured(context.files, context.name, context.state if context.state.is_dir() else None)
        if configuration.host != context.server.rstrip("/"):
            raise Refused(f"use the context {context.name}", f"it was {context.server}, and is now {configuration.host}", "run it again")
        if urlsplit(context.server).hostname in ("127.0.0.1", "localhost", "::1"):
            configuration.proxy = None
        configuration.connection_pool_maxsize = CONNECTIONS_MAX
        self._client: Any = ApiClient(configuration)

    def nodes(self) -> list[Object]:
        """The nodes that are set aside for the lab."""
        return list(self.get(NODES, SET_ASIDE)["items"])

    def nodes_source(self) -> KubeCollection:
        """The same."""
        return KubeCollection(self, NODES, SET_ASIDE)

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
