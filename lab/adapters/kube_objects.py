"""Creates and deletes Kubernetes objects of any kind. The objects go straight to the API server, so no Secret is written to a file."""

from typing import NamedTuple
from urllib.parse import quote

from lab.adapters.kube import Kube, NotFound, Object


class ObjectName(NamedTuple):
    """Identifies an object. A cluster-scoped object has an empty namespace, or one that is ignored."""

    api_version: str
    kind: str
    namespace: str
    name: str

    @classmethod
    def of(cls, item: Object) -> "ObjectName":
        """Return the name of this object."""
        return cls(item["apiVersion"], item["kind"], item["metadata"].get("namespace") or "", item["metadata"]["name"])

    def __str__(self) -> str:
        return f"{self.kind} {self.namespace}/{self.name}" if self.namespace else f"{self.kind} {self.name}"


class KubeObjects:
    """Finds the API path of each kind by discovery. Every method raises `Unavailable` if the API server fails or rejects the request."""

    def __init__(self, kube: Kube) -> None:
        self._kube = kube
        self._resources: dict[str, list[Object]] = {}

    def create(self, item: Object) -> Object:
        """Create the object, and return it as the server stored it."""
        return self._kube.create(self._collection_path(ObjectName.of(item)), item)

    def exists(self, name: ObjectName) -> bool:
        """Return whether the object exists, even if it is being deleted."""
        try:
            self._kube.get(self._path(name))
        except NotFound:
            return False
        return True

    def delete(self, name: ObjectName) -> None:
        """Delete the object if it exists."""
        try:
            self._kube.delete(self._path(name))
        except NotFound:  # The cluster does not know its kind.
            return

    def _path(self, name: ObjectName) -> str:
        return f"{self._collection_path(name)}/{quote(name.name, safe=':')}"

    def _collection_path(self, name: ObjectName) -> str:
        root = f"/apis/{name.api_version}" if "/" in name.api_version else f"/api/{name.api_version}"
        if root not in self._resources:
            self._resources[root] = self._kube.get(root)["resources"]
        for resource in self._resources[root]:
            if resource["kind"] == name.kind and "/" not in resource["name"]:
                scope = f"/namespaces/{quote(name.namespace or 'default', safe='')}" if resource["namespaced"] else ""
                return f"{root}{scope}/{resource['name']}"
        raise NotFound(f"find the kind {name.kind}", f"the cluster's API {name.api_version} does not have it")
