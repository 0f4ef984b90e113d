"""Creates and deletes Kubernetes objects of any kind, such as those of a user's log shipper.

The API path of a kind is not known in advance, so it is looked up in the server's *discovery*
documents. The objects go straight to the API server, so no Secret is written to a file.
"""

import contextlib
from typing import NamedTuple
from urllib.parse import quote

from lab.adapters.kube import Kube, NotFound, Object


class ObjectName(NamedTuple):
    """Identifies an object. The namespace of a cluster-scoped object is empty, or is ignored."""

    api_version: str
    kind: str
    namespace: str
    name: str

    @classmethod
    def of(cls, item: Object) -> "ObjectName":
        """Return the name of this object."""
        metadata = item["metadata"]
        namespace = metadata.get("namespace") or ""
        return cls(item["apiVersion"], item["kind"], namespace, metadata["name"])

    def __str__(self) -> str:
        if self.namespace:
            return f"{self.kind} {self.namespace}/{self.name}"
        return f"{self.kind} {self.name}"


class KubeObjects:
    """Handles objects by their kind and name, instead of their API path.

    Every method raises `Unavailable` if the API server fails, or rejects the request.
    """

    def __init__(self, kube: Kube) -> None:
        self._kube = kube
        self._resources_by_api: dict[str, list[Object]] = {}

    def create(self, item: Object) -> Object:
        """Create the object, and return it as the server stored it."""
        return self._kube.create(self._collection_path(ObjectName.of(item)), item)

    def exists(self, name: ObjectName) -> bool:
        """Return whether the object exists, even if it is being deleted."""
        try:
            self._kube.get(self._object_path(name))
        except NotFound:
            return False
        return True

    def delete(self, name: ObjectName) -> None:
        """Delete the object, if it exists."""
        with contextlib.suppress(NotFound):  # The cluster may not even know its kind.
            self._kube.delete(self._object_path(name))

    def _object_path(self, name: ObjectName) -> str:
        return self._collection_path(name) + "/" + quote(name.name, safe=":")

    def _collection_path(self, name: ObjectName) -> str:
        """Return a path such as /apis/apps/v1/namespaces/logging/daemonsets."""
        is_core_api = "/" not in name.api_version
        api_path = f"/api/{name.api_version}" if is_core_api else f"/apis/{name.api_version}"

        resource = self._find_resource(api_path, name)
        if not resource["namespaced"]:
            return f"{api_path}/{resource['name']}"
        namespace = quote(name.namespace or "default", safe="")
        return f"{api_path}/namespaces/{namespace}/{resource['name']}"

    def _find_resource(self, api_path: str, name: ObjectName) -> Object:
        """Return the entry of the object's kind in the API's discovery document."""
        if api_path not in self._resources_by_api:
            self._resources_by_api[api_path] = self._kube.get(api_path)["resources"]

        for resource in self._resources_by_api[api_path]:
            # A subresource, such as pods/status, can have the same kind.
            if resource["kind"] == name.kind and "/" not in resource["name"]:
                return resource

        cause = f"the cluster's API {name.api_version} does not have it"
        raise NotFound(f"find the kind {name.kind}", cause)
