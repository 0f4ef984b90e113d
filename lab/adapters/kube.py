"""Client of the Kubernetes API: objects as plain JSON, watches, and the changes that the lab makes.

Uses the kubernetes package for configuration, TLS and requests. Objects stay plain JSON, because converting them to the package's models
takes ten times as much CPU.
"""

import base64
import json
import warnings
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import urllib3
from kubernetes.client import ApiClient, Configuration
from kubernetes.client.exceptions import ApiException
from kubernetes.config import load_kube_config
from kubernetes.config.config_exception import ConfigException
from pydantic import SecretStr
from yaml import YAMLError  # type: ignore[import-untyped]  # kubernetes reads its configuration with it

from lab.core.errors import Refused, Unavailable
from lab.core.paths import KUBECONFIG

Object = dict[str, Any]
_load: Any = load_kube_config

NAMESPACE: Final = "lab"
NAME_LABEL: Final = "app.kubernetes.io/name"
PODS: Final = f"/api/v1/namespaces/{NAMESPACE}/pods"
NODES: Final = "/api/v1/nodes"
LEASES: Final = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
EVENTS: Final = "/api/v1/events"
NAMESPACES: Final = "/api/v1/namespaces"
_APPS: Final = f"/apis/apps/v1/namespaces/{NAMESPACE}"
DEPLOYMENTS: Final = f"{_APPS}/deployments"

_ANSWER_S: Final = 10.0
"""Time limit for one request. Chosen; a busy API server takes seconds to answer."""
_WATCH_S: Final = 300
"""Duration of one watch request before it is renewed. Chosen: well below the server's limit of 30 to 60 minutes."""
_SWEEP_S: Final = 60.0
"""Time limit for deleting a collection: the server deletes all objects before it answers. Chosen: 50 pods take 11 s on a busy machine."""
_SHORT: Final = 200
_APPLY: Final = "application/apply-patch+yaml"
"""Server-side apply, which creates missing objects. JSON is valid YAML."""
_SERVER_ERROR: Final = 500


def labelled(name: str) -> str:
    """Label selector for one component of the lab."""
    return f"{NAME_LABEL}={name}"


def answers(server: str, timeout_s: float = 1.0) -> bool:
    """Does an API server answer there? Does not check its certificate, and sends no credentials.

    Args:
        server: `https://host:port`.
        timeout_s: seconds to wait.
    """
    with urllib3.PoolManager(cert_reqs="CERT_NONE", retries=False, timeout=timeout_s) as pool, warnings.catch_warnings():
        warnings.simplefilter("ignore", urllib3.exceptions.InsecureRequestWarning)
        try:
            return pool.request("GET", f"{server}/readyz").status < _SERVER_ERROR
        except urllib3.exceptions.HTTPError:
            return False


class VersionTooOld(Unavailable):
    """The resource version is too old to watch from: list again."""


class KubeWatch:
    """A running watch. Iterate for (type, object); `close` ends the iteration from any thread."""

    def __init__(self, response: Any, tried: str) -> None:
        self._response = response
        self._tried = tried
        self._closed = False

    def __iter__(self) -> Iterator[tuple[str, Object]]:
        """Events until the server ends the watch or `close` is called.

        Raises:
            VersionTooOld: the server no longer has the resource version.
            Unavailable: the connection broke, or the server reports an error.
        """
        rest = b""
        try:
            for chunk in self._response.stream(65536, decode_content=False):
                *lines, rest = (rest + chunk).split(b"\n")
                yield from (self._event(line) for line in lines if line)
        except (urllib3.exceptions.HTTPError, OSError, ValueError) as error:
            if not self._closed:
                raise Unavailable(self._tried, f"{type(error).__name__}: {error}"[:_SHORT]) from error
        finally:
            self._response.close()

    def close(self) -> None:
        """End the iteration. Thread-safe and idempotent."""
        self._closed = True
        try:
            self._response.shutdown()
        except (ValueError, RuntimeError, OSError):
            return  # it has already ended

    def _event(self, line: bytes) -> tuple[str, Object]:
        event = json.loads(line)
        if event["type"] == "ERROR":
            status = event["object"]
            kind = VersionTooOld if status.get("code") == 410 else Unavailable
            raise kind(self._tried, str(status.get("message", ""))[:_SHORT])
        return event["type"], event["object"]


@dataclass(frozen=True, slots=True)
class KubeCollection:
    """A collection of objects to list and watch.

    Args:
        kube: the API.
        path: API path of the collection.
        query: selectors, as in the API.
        from_now: skip existing objects.
    """

    kube: "Kube"
    path: str
    query: dict[str, str] = field(default_factory=dict)
    from_now: bool = False

    def list(self) -> tuple[list[Object], str]:
        """All objects, and the resource version to watch from.

        Raises:
            Unavailable: the API server does not answer.
        """
        limit = {"limit": "1"} if self.from_now else {}
        listing = self.kube.get(self.path, self.query | limit)
        return [] if self.from_now else listing["items"], listing["metadata"]["resourceVersion"]

    def watch(self, version: str) -> KubeWatch:
        """Follow the collection from `version`.

        Raises:
            VersionTooOld: `version` is too old.
            Unavailable: the API server does not answer.
        """
        return self.kube.watch(self.path, version, self.query)


def configured(files: str, context: str | None, room: Path | None = None) -> Any:
    """The client's settings for a context of a kubeconfig, or for its current one.

    The client writes certificates to files that a killed process leaves behind: in `room`, or the folder for temporary files.

    Raises:
        Refused: there is no usable kubeconfig.
    """
    configuration: Any = Configuration()
    try:
        _load(files, context, client_configuration=configuration, persist_config=False, temp_file_path=room and str(room))
    except (ConfigException, YAMLError, OSError) as error:
        raise Refused(f"read the kubeconfig {files}", str(error)[:_SHORT], "lab up") from error
    configuration.retries = False  # by default it would retry three times after a time-out
    return configuration


class Kube:
    """The API of one cluster, by its kubeconfig.

    Raises:
        Refused: there is no usable kubeconfig.
    """

    def __init__(self, kubeconfig: Path = KUBECONFIG) -> None:
        configuration = configured(str(kubeconfig), None, kubeconfig.parent)
        configuration.proxy = None  # the API server is on this host, so no proxy
        self._client: Any = ApiClient(configuration)

    def get(self, path: str, query: Mapping[str, str] | None = None, *, timeout_s: float = _ANSWER_S) -> Object:
        """The object or list at `path`.

        Raises:
            Unavailable: no answer in time, or an error status. The same applies to all methods.
        """
        with _translated(f"GET {path}"):
            return dict(json.loads(self._call("GET", path, query or {}, timeout_s=timeout_s)))

    def text(self, path: str, *, timeout_s: float = _ANSWER_S) -> str:
        """A response that is not JSON, such as metrics."""
        return self._call("GET", path, {}, timeout_s=timeout_s).decode()

    def watch(self, path: str, version: str, query: Mapping[str, str] | None = None) -> KubeWatch:
        """Watch `path`, starting at resource version `version`."""
        asked = {"watch": "1", "allowWatchBookmarks": "true", "timeoutSeconds": str(_WATCH_S), "resourceVersion": version, **(query or {})}
        tried = f"watch {path}"
        with _translated(tried):
            return KubeWatch(self._send("GET", path, asked, None, (_ANSWER_S, _WATCH_S + 30.0)).response, tried)

    def nodes(self) -> list[Object]:
        """All nodes."""
        return list(self.get(NODES)["items"])

    def pods(self, selector: str = "", *, namespace: str = NAMESPACE) -> list[Object]:
        """Pods of a namespace, or of all namespaces if it is "", filtered by a label selector."""
        path = f"/api/v1/namespaces/{namespace}/pods" if namespace else "/api/v1/pods"
        return list(self.get(path, {"labelSelector": selector} if selector else None)["items"])

    def statefulsets_counting(self) -> list[str]:
        """Stateful sets that still have pods, or whose controller has not seen their latest change."""
        return [
            str(stateful["metadata"]["name"])
            for stateful in self.get(f"{_APPS}/statefulsets")["items"]
            if any(stateful.get("status", {}).get(count, 0) for count in ("replicas", "currentReplicas"))
            or stateful.get("status", {}).get("observedGeneration", 0) < stateful["metadata"]["generation"]
        ]

    def scale(self, name: str, replicas: int, *, kind: str = "deployments") -> None:
        """Scale a deployment (or one of `statefulsets`)."""
        self._call("PATCH", f"{_APPS}/{kind}/{name}/scale", {}, {"spec": {"replicas": replicas}})

    def merge(self, path: str, change: Object) -> None:
        """Apply a merge patch (RFC 7386) to the object at `path`; null removes a field."""
        self._call("PATCH", path, {}, change)

    def fill_secret(self, name: str, files: Mapping[str, SecretStr]) -> None:
        """Write these files to a Secret, which is created if missing. No message or log shows their content."""
        encoded = {file: base64.b64encode(text.get_secret_value().encode()).decode() for file, text in files.items()}
        labels = {"app.kubernetes.io/part-of": "cascade-lab"}
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "labels": labels}, "data": encoded}
        manager = {"fieldManager": "cascade-lab", "force": "true"}
        self._call("PATCH", f"{NAMESPACES}/{NAMESPACE}/secrets/{name}", manager, secret)

    def delete(self, path: str) -> None:
        """Delete the object at `path`; objects that it owns follow later. Idempotent."""
        try:
            self._call("DELETE", path, {}, {"propagationPolicy": "Background"})
        except NotFound:
            return

    def delete_pods(self, selector: str, *, grace_s: int = 0) -> None:
        """Delete all pods with these labels at once."""
        self._call("DELETE", PODS, {"labelSelector": selector}, {"gracePeriodSeconds": grace_s}, timeout_s=_SWEEP_S)

    def pods_source(self) -> KubeCollection:
        """The workload's pods."""
        return KubeCollection(self, PODS, {"labelSelector": labelled("app")})

    def nodes_source(self) -> KubeCollection:
        """All nodes."""
        return KubeCollection(self, NODES)

    def leases_sources(self) -> list[KubeCollection]:
        """The kubelets' leases."""
        return [KubeCollection(self, LEASES)]

    def events_source(self) -> KubeCollection:
        """New Kubernetes events of all namespaces."""
        return KubeCollection(self, EVENTS, from_now=True)

    def close(self) -> None:
        """Close the connections."""
        self._client.close()

    def _call(self, method: str, path: str, query: Mapping[str, str], body: Object | None = None, *, timeout_s: float = _ANSWER_S) -> bytes:
        with _translated(f"{method} {path}"):
            return bytes(self._send(method, path, query, body, timeout_s).read())

    def _send(self, method: str, path: str, query: Mapping[str, str], body: Object | None, timeout_s: float | tuple[float, float]) -> Any:
        """The response, still unread. A patch with a field manager is a server-side apply."""
        headers = {"Accept": "application/json"}
        if body is not None:
            patch = _APPLY if "fieldManager" in query else "application/merge-patch+json"
            headers["Content-Type"] = patch if method == "PATCH" else "application/json"
        request = self._client.param_serialize(
            method, path, query_params=list(query.items()), header_params=headers, body=body, auth_settings=["BearerToken"]
        )
        response = self._client.call_api(*request, _request_timeout=timeout_s)
        if response.status >= 400:
            kind = {404: NotFound, 410: VersionTooOld}.get(response.status, Unavailable)
            raise kind(f"{method} {path}", f"{response.status} {_message(response.read())}")
        return response


class NotFound(Unavailable):
    """Status 404."""


def _message(answer: bytes) -> str:
    """The server's own words in an error."""
    try:
        return str(json.loads(answer)["message"])[: 2 * _SHORT]
    except (ValueError, LookupError, TypeError):
        return answer[:_SHORT].decode(errors="replace")


@contextmanager
def _translated(tried: str) -> Iterator[None]:
    try:
        yield
    except urllib3.exceptions.TimeoutError as error:
        raise Unavailable(f"{tried} of the Kubernetes API", "timed out") from error
    except (ApiException, urllib3.exceptions.HTTPError, OSError, ValueError) as error:
        raise Unavailable(f"{tried} of the Kubernetes API", f"{type(error).__name__}: {error}"[:_SHORT]) from error
