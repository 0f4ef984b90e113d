"""Provides a Kubernetes API client that reads, watches and changes objects.

Objects stay plain JSON, because converting them to the models of the kubernetes package takes ten
times as much CPU. `Kube` builds the requests, and a `KubeTransport` authenticates and carries them.
`lab.adapters.scoped_kube` adapts the client to an existing cluster.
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
from yaml import YAMLError  # The kubernetes package reads a kubeconfig with PyYAML.

from lab.core.errors import Command, Refused, Unavailable
from lab.core.paths import KUBECONFIG

Object = dict[str, Any]
"""A Kubernetes object, or a list of them, is kept as parsed JSON."""
_untyped_load_kube_config: Any = load_kube_config

NAMESPACE: Final = "lab"
NAME_LABEL: Final = "app.kubernetes.io/name"
REDEPLOYED_ANNOTATION: Final = "cascade-lab/redeployed"
"""A redeployment of Consul gives this annotation to the pods that it creates."""
FIELD_MANAGER: Final = "cascade-lab"
"""The API server records this name as the owner of the fields that the lab sets."""

# These are the API paths of collections.
NAMESPACES: Final = "/api/v1/namespaces"
NODES: Final = "/api/v1/nodes"
EVENTS: Final = "/api/v1/events"
PODS: Final = f"{NAMESPACES}/{NAMESPACE}/pods"
LEASES: Final = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
_APPS_API_PATH: Final = f"/apis/apps/v1/namespaces/{NAMESPACE}"
DEPLOYMENTS: Final = f"{_APPS_API_PATH}/deployments"

_REQUEST_TIMEOUT_S: Final = 10.0
"""A busy API server can take several seconds to answer."""
DELETE_COLLECTION_TIMEOUT_S: Final = 60.0
"""The server deletes a whole collection before it answers: 11 s for 50 pods on a busy machine."""
_WATCH_DURATION_S: Final = 300
"""A watch is renewed after this time, well below the server's own limit of 30 to 60 minutes."""
_THROTTLED_S_MAX: Final = 30.0
"""A throttled request is repeated for this long. kubectl makes ten attempts, usually 1 s apart."""
_MESSAGE_CHARS_MAX: Final = 200


class VersionTooOld(Unavailable):
    """The resource version is too old to watch from (status 410), so the caller must list again."""


class BadRequest(Unavailable):
    """The request is malformed, as with an invalid selector (status 400)."""


class Forbidden(Unavailable):
    """The user lacks an RBAC permission (status 403)."""


class NotFound(Unavailable):
    """The object does not exist (status 404)."""


class Throttled(Unavailable):
    """The API server is overloaded (status 429), and asks the client to wait `retry_after_s`."""

    retry_after_s = 1.0


_ERROR_BY_STATUS: Final[Mapping[int, type[Unavailable]]] = {
    HTTPStatus.BAD_REQUEST: BadRequest,
    HTTPStatus.FORBIDDEN: Forbidden,
    HTTPStatus.NOT_FOUND: NotFound,
    HTTPStatus.GONE: VersionTooOld,
    HTTPStatus.TOO_MANY_REQUESTS: Throttled,
}


def label_selector(name: str) -> str:
    """Return the label selector for one component of the lab, such as "app"."""
    return f"{NAME_LABEL}={name}"


def api_server_answers(server: str, timeout_s: float = 1.0) -> bool:
    """Return whether an API server answers at this URL.

    The check sends no credentials, and does not verify the certificate.
    """
    pool = urllib3.PoolManager(cert_reqs="CERT_NONE", retries=False, timeout=timeout_s)
    with pool, warnings.catch_warnings():
        warnings.simplefilter("ignore", urllib3.exceptions.InsecureRequestWarning)
        try:
            response = pool.request("GET", f"{server}/readyz")
        except urllib3.exceptions.HTTPError:
            return False
    return response.status < HTTPStatus.INTERNAL_SERVER_ERROR


class KubeWatch:
    """Iterates over the events of a running watch, such as ("MODIFIED", pod).

    Args:
        response: the server's open response, which has one line of JSON for each event.
        tried: what an error says that the lab could not do.
    """

    def __init__(self, response: Any, tried: str) -> None:
        self._response = response
        self._tried = tried
        self._is_closed = False

    def __iter__(self) -> Iterator[tuple[str, Object]]:
        """Yield events until the server ends the watch, or `close` is called.

        Raises:
            VersionTooOld: the server no longer has the resource version.
            Unavailable: the connection broke, or the server reports an error.
        """
        partial_line = b""
        try:
            for chunk in self._response.stream(65536, decode_content=False):
                *lines, partial_line = (partial_line + chunk).split(b"\n")
                for line in lines:
                    if line:
                        yield self._parse_event(line)
        except (urllib3.exceptions.HTTPError, OSError, ValueError) as error:
            if not self._is_closed:
                raise Unavailable(self._tried, _describe_exception(error)) from error
        finally:
            self._response.close()

    def close(self) -> None:
        """End the iteration. Any thread may call this method, also more than once."""
        self._is_closed = True
        with contextlib.suppress(ValueError, RuntimeError, OSError):  # The watch has ended already.
            self._response.shutdown()

    def _parse_event(self, line: bytes) -> tuple[str, Object]:
        event = json.loads(line)
        if event["type"] != "ERROR":
            return event["type"], event["object"]

        status = event["object"]
        message = str(status.get("message", ""))[:_MESSAGE_CHARS_MAX]
        if status.get("code") == HTTPStatus.GONE:
            raise VersionTooOld(self._tried, message)
        raise Unavailable(self._tried, message)


@dataclass(frozen=True, slots=True)
class KubeCollection:
    """Lists and watches one collection of objects.

    Args:
        kube: sends the requests, and raises `Unavailable` if the API server does not answer.
        path: the API path of the collection.
        query: label and field selectors, as query parameters.
        from_now: skip the objects that exist already.
    """

    kube: "Kube"
    path: str
    query: dict[str, str] = field(default_factory=dict)
    from_now: bool = False

    def list(self) -> tuple[list[Object], str]:
        """Return all objects, and the resource version to watch from."""
        if self.from_now:
            # Only the version is needed, and a list of one object has it too.
            listing = self.kube.get(self.path, {**self.query, "limit": "1"})
            return [], listing["metadata"]["resourceVersion"]

        listing = self.kube.get(self.path, self.query)
        return listing["items"], listing["metadata"]["resourceVersion"]

    def watch(self, version: str) -> KubeWatch:
        """Watch the collection from a resource version on, or raise `VersionTooOld`."""
        return self.kube.watch(self.path, version, self.query)


class KubeTransport(Protocol):
    """Carries authenticated requests to an API server."""

    def request(self, method: str, target: str, **options: Any) -> urllib3.BaseHTTPResponse:
        """Send a request for a path with its query. The options are those of urllib3's urlopen."""

    def close(self) -> None:
        """Close the connections."""


class DirectTransport:
    """Connects to a kind cluster with the client certificate in its kubeconfig.

    Other clusters go through `KubectlProxy`.

    Raises:
        Refused: the kubeconfig is missing or invalid.
    """

    def __init__(self, kubeconfig: Path) -> None:
        configuration: Any = Configuration()
        try:
            _untyped_load_kube_config(
                str(kubeconfig),
                client_configuration=configuration,
                persist_config=False,
                # The certificates become files, which a killed process must not leave in /tmp.
                temp_file_path=str(kubeconfig.parent),
            )
        except (ConfigException, YAMLError, OSError) as error:
            cause = str(error)[:_MESSAGE_CHARS_MAX]
            raise Refused(f"read the kubeconfig {kubeconfig}", cause, Command("lab up")) from error

        configuration.proxy = None  # The API server is on this host.
        self._server = configuration.host
        self._pool: urllib3.PoolManager = ApiClient(configuration).rest_client.pool_manager

    def request(self, method: str, target: str, **options: Any) -> urllib3.BaseHTTPResponse:
        return self._pool.urlopen(method, self._server + target, retries=False, **options)

    def close(self) -> None:
        self._pool.clear()


def _requested_wait_s(state: RetryCallState) -> float:
    error = state.outcome and state.outcome.exception()
    assert isinstance(error, Throttled)
    return error.retry_after_s


_retry_if_throttled = retry(
    retry=retry_if_exception_type(Throttled),
    wait=_requested_wait_s,
    stop=stop_before_delay(_THROTTLED_S_MAX),
    reraise=True,
)


class Kube:
    """Reads and changes the objects of one cluster.

    Every request raises `Unavailable` if it times out, or gets an error status.

    Args:
        source: the kubeconfig of a kind cluster, or a transport to any cluster.

    Raises:
        Refused: the kubeconfig is missing or invalid.
    """

    _node_query: ClassVar[dict[str, str]] = {}
    """This query selects the nodes that the client sees."""

    def __init__(self, source: Path | KubeTransport = KUBECONFIG) -> None:
        self._transport = DirectTransport(source) if isinstance(source, Path) else source

    def close(self) -> None:
        """Close the connections to the API server."""
        self._transport.close()

    # These methods read.

    def get(
        self,
        path: str,
        query: Mapping[str, str] | None = None,
        *,
        timeout_s: float = _REQUEST_TIMEOUT_S,
    ) -> Object:
        """Return the object or the list at `path`."""
        with _as_unavailable(f"GET {path}"):
            content = self._request("GET", path, query or {}, timeout_s=timeout_s)
            return dict(json.loads(content))

    def text(self, path: str, *, timeout_s: float = _REQUEST_TIMEOUT_S) -> str:
        """Return a plain text, such as metrics. Probes use this method, so it never retries."""
        with _as_unavailable(f"GET {path}"):
            response = self._open("GET", path, query={}, body=None, timeout=timeout_s)
            return response.read().decode(errors="replace")

    def watch(self, path: str, version: str, query: Mapping[str, str] | None = None) -> KubeWatch:
        """Watch the collection at `path`, from the resource version `version` on."""
        watch_query = {
            "watch": "1",
            "allowWatchBookmarks": "true",
            "timeoutSeconds": str(_WATCH_DURATION_S),
            "resourceVersion": version,
            **(query or {}),
        }
        timeout = urllib3.Timeout(connect=_REQUEST_TIMEOUT_S, read=_WATCH_DURATION_S + 30.0)

        tried = f"watch {path}"
        with _as_unavailable(tried):
            response = self._open("GET", path, watch_query, body=None, timeout=timeout)
        return KubeWatch(response, tried)

    def nodes(self) -> list[Object]:
        """Return all nodes of a kind cluster, or those reserved for the lab on an existing one."""
        return list(self.get(NODES, self._node_query)["items"])

    def pods(self, selector: str = "", *, namespace: str = NAMESPACE) -> list[Object]:
        """Return the pods that match a label selector. An empty `namespace` stands for all."""
        path = f"{NAMESPACES}/{namespace}/pods" if namespace else "/api/v1/pods"
        query = {"labelSelector": selector} if selector else None
        return list(self.get(path, query)["items"])

    def statefulsets_with_pods(self) -> list[str]:
        """Return the names of the StatefulSets that may still have pods."""
        statefulsets = self.get(f"{_APPS_API_PATH}/statefulsets")["items"]
        return [str(item["metadata"]["name"]) for item in statefulsets if _may_have_pods(item)]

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

    # These methods change objects.

    def create(self, path: str, item: Object) -> Object:
        """Create an object in the collection at `path`, and return it as the server stored it."""
        content = self._request("POST", path, {"fieldManager": FIELD_MANAGER}, item)
        return dict(json.loads(content))

    def merge(self, path: str, change: Object) -> None:
        """Apply a merge patch (RFC 7386) to the object at `path`. None removes a field."""
        self._request("PATCH", path, body=change)

    def scale(self, name: str, replicas: int, *, kind: str = "deployments") -> None:
        """Scale a Deployment, or a StatefulSet if `kind` is "statefulsets"."""
        path = f"{_APPS_API_PATH}/{kind}/{name}/scale"
        self._request("PATCH", path, body={"spec": {"replicas": replicas}})

    def apply_secret(self, name: str, files: Mapping[str, SecretStr]) -> None:
        """Create or update a Secret with these files. No message or log shows their content."""
        encoded_files = {
            file: base64.b64encode(text.get_secret_value().encode()).decode()
            for file, text in files.items()
        }
        metadata = {"name": name, "labels": {"app.kubernetes.io/part-of": "cascade-lab"}}
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": encoded_files}
        self._apply(f"{NAMESPACES}/{NAMESPACE}/secrets/{name}", secret)

    def delete(self, path: str) -> None:
        """Delete the object at `path` if it exists. Its dependents follow in the background."""
        with contextlib.suppress(NotFound):
            self._request("DELETE", path, body={"propagationPolicy": "Background"})

    def delete_pod(self, name: str) -> None:
        """Delete one pod without a grace period, if it exists."""
        with contextlib.suppress(NotFound):
            self._request("DELETE", f"{PODS}/{name}", body={"gracePeriodSeconds": 0})

    def delete_pods(self, selector: str, *, grace_s: int = 0, namespace: str = NAMESPACE) -> None:
        """Delete all pods that match a label selector, with one request."""
        path = f"{NAMESPACES}/{namespace}/pods"
        query = {"labelSelector": selector}
        options = {"gracePeriodSeconds": grace_s}
        self._request("DELETE", path, query, options, timeout_s=DELETE_COLLECTION_TIMEOUT_S)

    def _apply(self, path: str, item: Object) -> None:
        """Create or update the object at `path` with server-side apply."""
        self._request("PATCH", path, {"fieldManager": FIELD_MANAGER, "force": "true"}, item)

    @_retry_if_throttled
    def _request(
        self,
        method: str,
        path: str,
        query: Mapping[str, str] | None = None,
        body: Object | None = None,
        *,
        timeout_s: float = _REQUEST_TIMEOUT_S,
    ) -> bytes:
        """Send a request, and return the content of its response."""
        with _as_unavailable(f"{method} {path}"):
            response = self._open(method, path, query or {}, body, timeout_s)
            return bytes(response.read())

    def _open(
        self,
        method: str,
        path: str,
        query: Mapping[str, str],
        body: Object | None,
        timeout: float | urllib3.Timeout,
    ) -> urllib3.BaseHTTPResponse:
        """Send a request, and return its response unread. An error status raises."""
        target = f"{path}?{urlencode(query, quote_via=quote)}" if query else path
        headers = {"Accept": "application/json", "User-Agent": "cascade-lab"}
        content = None
        if body is not None:
            headers["Content-Type"] = _content_type(method, query)
            content = json.dumps(body).encode()

        response = self._transport.request(
            method, target, body=content, headers=headers, timeout=timeout, preload_content=False
        )
        if response.status >= HTTPStatus.MULTIPLE_CHOICES:
            raise _response_error(f"{method} {path}", response)
        return response


def _may_have_pods(statefulset: Object) -> bool:
    status = statefulset.get("status", {})
    if status.get("replicas") or status.get("currentReplicas"):
        return True
    # Until the controller has observed the latest change, the counts are out of date.
    return bool(status.get("observedGeneration", 0) < statefulset["metadata"]["generation"])


def _content_type(method: str, query: Mapping[str, str]) -> str:
    if method != "PATCH":
        return "application/json"
    if "fieldManager" in query:
        # This type selects server-side apply, which creates missing objects. JSON is valid YAML.
        return "application/apply-patch+yaml"
    return "application/merge-patch+json"


def _response_error(tried: str, response: urllib3.BaseHTTPResponse) -> Unavailable:
    error_type = _ERROR_BY_STATUS.get(response.status, Unavailable)
    error = error_type(tried, f"{response.status} {_parse_error_message(response.read())}")

    if isinstance(error, Throttled):
        retry_after = response.headers.get("Retry-After", "")
        if retry_after.isdecimal():
            error.retry_after_s = max(0.1, float(retry_after))
    return error


def _parse_error_message(content: bytes) -> str:
    """Return the message of the server's Status object, or else the start of the content."""
    try:
        return str(json.loads(content)["message"])[: 2 * _MESSAGE_CHARS_MAX]
    except (ValueError, LookupError, TypeError):
        return content[:_MESSAGE_CHARS_MAX].decode(errors="replace")


def _describe_exception(error: Exception) -> str:
    return f"{type(error).__name__}: {error}"[:_MESSAGE_CHARS_MAX]


@contextmanager
def _as_unavailable(action: str) -> Iterator[None]:
    tried = f"{action} of the Kubernetes API"
    try:
        yield
    except urllib3.exceptions.NewConnectionError as error:  # This is a subclass of the next error.
        raise Unavailable(tried, str(error.__cause__ or error)[:_MESSAGE_CHARS_MAX]) from error
    except urllib3.exceptions.TimeoutError as error:
        raise Unavailable(tried, "timed out") from error
    except (urllib3.exceptions.HTTPError, OSError, ValueError) as error:
        raise Unavailable(tried, _describe_exception(error)) from error
