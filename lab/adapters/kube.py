"""Provides a Kubernetes API client that reads, watches and changes objects.

Objects stay plain JSON, because converting them to the models of the kubernetes package takes ten times as much CPU.
"""

import base64
import contextlib
import json
import warnings
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from http import HTTPStatus
from pathlib import Path
from typing import Any, ClassVar, Final, Protocol
from urllib.parse import quote, urlencode

import urllib3
from kubernetes.client import ApiClient, Configuration
from kubernetes.config import load_kube_config
from kubernetes.config.config_exception import ConfigException
from pydantic import SecretStr
from tenacity import RetryCallState, retry, retry_if_exception_type, stop_before_delay
from yaml import YAMLError  # kubernetes reads its configuration with it

from lab.core.errors import Refused, Unavailable
from lab.core.paths import KUBECONFIG

Object = dict[str, Any]
_load_kubeconfig: Any = load_kube_config

NAMESPACE: Final = "lab"
NAME_LABEL: Final = "app.kubernetes.io/name"
PODS: Final = f"/api/v1/namespaces/{NAMESPACE}/pods"
NODES: Final = "/api/v1/nodes"
LEASES: Final = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
EVENTS: Final = "/api/v1/events"
NAMESPACES: Final = "/api/v1/namespaces"
_APPS_API_PATH: Final = f"/apis/apps/v1/namespaces/{NAMESPACE}"
DEPLOYMENTS: Final = f"{_APPS_API_PATH}/deployments"

_REQUEST_TIMEOUT_S: Final = 10.0
"""A busy API server can take several seconds to answer."""
_WATCH_DURATION_S: Final = 300
"""The client renews a watch after this time, well below the server's own limit of 30 to 60 minutes."""
_DELETE_ALL_TIMEOUT_S: Final = 60.0
"""The server deletes a whole collection before it answers, which takes 11 s for 50 pods on a busy machine."""
_MESSAGE_CHARS_MAX: Final = 200
_APPLY_CONTENT_TYPE: Final = "application/apply-patch+yaml"
"""This content type selects server-side apply, which creates missing objects. JSON is valid YAML."""
_THROTTLED_S_MAX: Final = 30.0
"""A request that gets status 429 is repeated for this long. kubectl makes ten attempts, usually one second apart."""


def label_selector(name: str) -> str:
    """Return the label selector for one component of the lab."""
    return f"{NAME_LABEL}={name}"


def api_server_answers(server: str, timeout_s: float = 1.0) -> bool:
    """Return whether an API server answers at this URL. The check sends no credentials and does not verify the certificate."""
    with urllib3.PoolManager(cert_reqs="CERT_NONE", retries=False, timeout=timeout_s) as pool, warnings.catch_warnings():
        warnings.simplefilter("ignore", urllib3.exceptions.InsecureRequestWarning)
        try:
            return pool.request("GET", f"{server}/readyz").status < HTTPStatus.INTERNAL_SERVER_ERROR
        except urllib3.exceptions.HTTPError:
            return False


class VersionTooOld(Unavailable):
    """The resource version is too old to watch from, so the caller must list again."""


class NotFound(Unavailable):
    """The object does not exist (status 404)."""


class Throttled(Unavailable):
    """The API server is overloaded (status 429), and asks the client to wait for `retry_after_s`."""

    retry_after_s = 1.0


class KubeWatch:
    """Iterates over the (type, object) events of a running watch. Any thread may call `close` to end the iteration."""

    def __init__(self, response: Any, tried: str) -> None:
        self._response = response
        self._tried = tried
        self._closed = False

    def __iter__(self) -> Iterator[tuple[str, Object]]:
        """Yield events until the server ends the watch or `close` is called.

        Raises:
            VersionTooOld: the server no longer has the resource version.
            Unavailable: the connection broke, or the server reports an error.
        """
        rest = b""
        try:
            for chunk in self._response.stream(65536, decode_content=False):
                *lines, rest = (rest + chunk).split(b"\n")
                yield from (self._parse_event(line) for line in lines if line)
        except (urllib3.exceptions.HTTPError, OSError, ValueError) as error:
            if not self._closed:
                raise Unavailable(self._tried, f"{type(error).__name__}: {error}"[:_MESSAGE_CHARS_MAX]) from error
        finally:
            self._response.close()

    def close(self) -> None:
        """End the iteration. This method is thread-safe and idempotent."""
        self._closed = True
        try:
            self._response.shutdown()
        except (ValueError, RuntimeError, OSError):
            return  # The watch has already ended.

    def _parse_event(self, line: bytes) -> tuple[str, Object]:
        event = json.loads(line)
        if event["type"] == "ERROR":
            status = event["object"]
            kind = VersionTooOld if status.get("code") == 410 else Unavailable
            raise kind(self._tried, str(status.get("message", ""))[:_MESSAGE_CHARS_MAX])
        return event["type"], event["object"]


@dataclass(frozen=True, slots=True)
class KubeCollection:
    """Lists and watches one collection of objects.

    Args:
        path: API path of the collection.
        query: label and field selectors, as query parameters.
        from_now: skip existing objects.
    """

    kube: "Kube"
    path: str
    query: dict[str, str] = field(default_factory=dict)
    from_now: bool = False

    def list(self) -> tuple[list[Object], str]:
        """Return all objects and the resource version to watch from.

        Raises:
            Unavailable: the API server does not answer.
        """
        limit = {"limit": "1"} if self.from_now else {}
        listing = self.kube.get(self.path, self.query | limit)
        return [] if self.from_now else listing["items"], listing["metadata"]["resourceVersion"]

    def watch(self, version: str) -> KubeWatch:
        """Watch the collection, starting at resource version `version`.

        Raises:
            VersionTooOld: `version` is too old.
            Unavailable: the API server does not answer.
        """
        return self.kube.watch(self.path, version, self.query)


class Transport(Protocol):
    """Carries authenticated requests to an API server."""

    def request(self, method: str, target: str, **options: Any) -> urllib3.BaseHTTPResponse:
        """Send a request for a path with its query. The options are those of urllib3's `urlopen`."""

    def close(self) -> None:
        """Close the connections."""


class DirectTransport:
    """Connects to a kind cluster with the client certificate in its kubeconfig. Other clusters go through `KubectlProxy`.

    Raises:
        Refused: the kubeconfig is missing or invalid.
    """

    def __init__(self, kubeconfig: Path) -> None:
        configuration: Any = Configuration()
        try:  # The package writes the certificates to files, which a killed process must not leave in /tmp.
            _load_kubeconfig(
                str(kubeconfig), client_configuration=configuration, persist_config=False, temp_file_path=str(kubeconfig.parent)
            )
        except (ConfigException, YAMLError, OSError) as error:
            raise Refused(f"read the kubeconfig {kubeconfig}", str(error)[:_MESSAGE_CHARS_MAX], "lab up") from error
        configuration.proxy = None  # The API server is on this host.
        self._server = configuration.host
        self._pool: urllib3.PoolManager = ApiClient(configuration).rest_client.pool_manager

    def request(self, method: str, target: str, **options: Any) -> urllib3.BaseHTTPResponse:
        return self._pool.urlopen(method, self._server + target, retries=False, **options)

    def close(self) -> None:
        self._pool.clear()


def _retry_after_s(state: RetryCallState) -> float:
    error = state.outcome and state.outcome.exception()
    assert isinstance(error, Throttled)
    return error.retry_after_s


class Kube:
    """Reads and changes the objects of one cluster, through a kind cluster's kubeconfig or through a given transport.

    Raises:
        Refused: the kubeconfig is missing or invalid.
    """

    _node_query: ClassVar[dict[str, str]] = {}
    """This query selects the nodes that the client sees."""

    def __init__(self, source: Path | Transport = KUBECONFIG) -> None:
        self._transport = DirectTransport(source) if isinstance(source, Path) else source

    def get(self, path: str, query: Mapping[str, str] | None = None, *, timeout_s: float = _REQUEST_TIMEOUT_S) -> Object:
        """Return the object or list at `path`.

        Raises:
            Unavailable: the request timed out or got an error status. All other methods raise it too.
        """
        with _as_unavailable(f"GET {path}"):
            return dict(json.loads(self._request_with_retry("GET", path, query or {}, timeout_s=timeout_s)))

    def text(self, path: str, *, timeout_s: float = _REQUEST_TIMEOUT_S) -> str:
        """Return a plain text response, such as metrics. Probes use this method, so it does not retry a throttled request."""
        with _as_unavailable(f"GET {path}"):
            return self._send_request("GET", path, {}, None, timeout_s).read().decode(errors="replace")

    def watch(self, path: str, version: str, query: Mapping[str, str] | None = None) -> KubeWatch:
        """Watch `path`, starting at resource version `version`."""
        options = {"watch": "1", "allowWatchBookmarks": "true", "timeoutSeconds": str(_WATCH_DURATION_S), "resourceVersion": version}
        tried, timeout = f"watch {path}", urllib3.Timeout(connect=_REQUEST_TIMEOUT_S, read=_WATCH_DURATION_S + 30.0)
        with _as_unavailable(tried):
            return KubeWatch(self._send_request("GET", path, {**options, **(query or {})}, None, timeout), tried)

    def nodes(self) -> list[Object]:
        """Return the nodes: all of a kind cluster, and those reserved for the lab on an existing cluster."""
        return list(self.get(NODES, self._node_query)["items"])

    def pods(self, selector: str = "", *, namespace: str = NAMESPACE) -> list[Object]:
        """Return the pods that match a label selector. An empty `namespace` means all namespaces."""
        path = f"/api/v1/namespaces/{namespace}/pods" if namespace else "/api/v1/pods"
        return list(self.get(path, {"labelSelector": selector} if selector else None)["items"])

    def statefulsets_with_pods(self) -> list[str]:
        """Return the StatefulSets that still have pods, or whose controller has not observed their latest generation."""
        return [
            str(stateful["metadata"]["name"])
            for stateful in self.get(f"{_APPS_API_PATH}/statefulsets")["items"]
            if any(stateful.get("status", {}).get(count, 0) for count in ("replicas", "currentReplicas"))
            or stateful.get("status", {}).get("observedGeneration", 0) < stateful["metadata"]["generation"]
        ]

    def scale(self, name: str, replicas: int, *, kind: str = "deployments") -> None:
        """Scale a Deployment, or a StatefulSet if `kind` is "statefulsets"."""
        self._request_with_retry("PATCH", f"{_APPS_API_PATH}/{kind}/{name}/scale", {}, {"spec": {"replicas": replicas}})

    def merge(self, path: str, change: Object) -> None:
        """Apply a merge patch (RFC 7386) to the object at `path`; null removes a field."""
        self._request_with_retry("PATCH", path, {}, change)

    def create(self, path: str, item: Object) -> Object:
        """Create an object in the collection at `path`, and return it as the server stored it."""
        return dict(json.loads(self._request_with_retry("POST", path, {"fieldManager": "cascade-lab"}, item)))

    def apply_secret(self, name: str, files: Mapping[str, SecretStr]) -> None:
        """Write these files to a Secret, which is created if missing. No message or log shows their content."""
        encoded = {file: base64.b64encode(text.get_secret_value().encode()).decode() for file, text in files.items()}
        labels = {"app.kubernetes.io/part-of": "cascade-lab"}
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "labels": labels}, "data": encoded}
        manager = {"fieldManager": "cascade-lab", "force": "true"}
        self._request_with_retry("PATCH", f"{NAMESPACES}/{NAMESPACE}/secrets/{name}", manager, secret)

    def delete(self, path: str) -> None:
        """Delete the object at `path` if it exists. Kubernetes deletes its dependents in the background."""
        try:
            self._request_with_retry("DELETE", path, {}, {"propagationPolicy": "Background"})
        except NotFound:
            return

    def delete_pod(self, name: str) -> None:
        """Delete one pod without a grace period, if it exists."""
        with contextlib.suppress(NotFound):
            self._request_with_retry("DELETE", f"{PODS}/{name}", {}, {"gracePeriodSeconds": 0})

    def delete_pods(self, selector: str, *, grace_s: int = 0, namespace: str = NAMESPACE) -> None:
        """Delete all pods with these labels at once."""
        path = f"{NAMESPACES}/{namespace}/pods"
        self._request_with_retry(
            "DELETE", path, {"labelSelector": selector}, {"gracePeriodSeconds": grace_s}, timeout_s=_DELETE_ALL_TIMEOUT_S
        )

    def pods_collection(self) -> KubeCollection:
        """Return the collection of the workload's pods."""
        return KubeCollection(self, PODS, {"labelSelector": label_selector("app")})

    def nodes_collection(self) -> KubeCollection:
        """Return the collection of the same nodes as `nodes`."""
        return KubeCollection(self, NODES, self._node_query)

    def lease_collections(self) -> list[KubeCollection]:
        """Return the collections that contain the kubelets' leases."""
        return [KubeCollection(self, LEASES)]

    def events_collection(self) -> KubeCollection:
        """Return the collection of new Kubernetes events in all namespaces."""
        return KubeCollection(self, EVENTS, from_now=True)

    def close(self) -> None:
        """Close the connections."""
        self._transport.close()

    @retry(retry=retry_if_exception_type(Throttled), wait=_retry_after_s, stop=stop_before_delay(_THROTTLED_S_MAX), reraise=True)
    def _request_with_retry(
        self, method: str, path: str, query: Mapping[str, str], body: Object | None = None, *, timeout_s: float = _REQUEST_TIMEOUT_S
    ) -> bytes:
        with _as_unavailable(f"{method} {path}"):
            return bytes(self._send_request(method, path, query, body, timeout_s).read())

    def _send_request(
        self, method: str, path: str, query: Mapping[str, str], body: Object | None, timeout: float | urllib3.Timeout
    ) -> urllib3.BaseHTTPResponse:
        """Send a request and return the unread response. A patch with a field manager is a server-side apply."""
        headers = {"Accept": "application/json", "User-Agent": "cascade-lab"}
        if body is not None:
            patch = _APPLY_CONTENT_TYPE if "fieldManager" in query else "application/merge-patch+json"
            headers["Content-Type"] = patch if method == "PATCH" else "application/json"
        target = f"{path}?{urlencode(query, quote_via=quote)}" if query else path
        encoded = None if body is None else json.dumps(body).encode()
        response = self._transport.request(method, target, body=encoded, headers=headers, timeout=timeout, preload_content=False)
        if response.status >= HTTPStatus.MULTIPLE_CHOICES:
            kind = {404: NotFound, 410: VersionTooOld, 429: Throttled}.get(response.status, Unavailable)
            error = kind(f"{method} {path}", f"{response.status} {_parse_error_message(response.read())}")
            if isinstance(error, Throttled) and (seconds := response.headers.get("Retry-After", "")).isdecimal():
                error.retry_after_s = max(0.1, float(seconds))
            raise error
        return response


def _parse_error_message(answer: bytes) -> str:
    """Extract the server's message from an error response."""
    try:
        return str(json.loads(answer)["message"])[: 2 * _MESSAGE_CHARS_MAX]
    except (ValueError, LookupError, TypeError):
        return answer[:_MESSAGE_CHARS_MAX].decode(errors="replace")


@contextmanager
def _as_unavailable(tried: str) -> Iterator[None]:
    try:
        yield
    except urllib3.exceptions.NewConnectionError as error:  # urllib3 derives this class from its TimeoutError.
        raise Unavailable(f"{tried} of the Kubernetes API", str(error.__cause__ or error)[:_MESSAGE_CHARS_MAX]) from error
    except urllib3.exceptions.TimeoutError as error:
        raise Unavailable(f"{tried} of the Kubernetes API", "timed out") from error
    except (urllib3.exceptions.HTTPError, OSError, ValueError) as error:
        raise Unavailable(f"{tried} of the Kubernetes API", f"{type(error).__name__}: {error}"[:_MESSAGE_CHARS_MAX]) from error
