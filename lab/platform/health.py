"""Reads how many nodes are Ready and how many of the app's pods run, and checks whether the app answers its users."""

import contextlib
import queue
import threading
from collections.abc import Callable
from dataclasses import dataclass
from http import HTTPStatus

from lab.adapters import plain_http
from lab.adapters.kube import DEPLOYMENTS, Kube, NotFound, label_selector
from lab.core.agents import pod_of_member
from lab.core.errors import LabError, Unavailable
from lab.platform.cluster import PlatformCluster
from lab.platform.reset import is_ready, pod_ready

QUICK_TIMEOUT_S = 3.0
"""An idle API server answers within 0.1 s, and a user who asks for the status should not wait for a dead one."""


@dataclass(frozen=True, slots=True)
class Health:
    """Counts the nodes and the app's pods. A pod runs if it is Ready and not being deleted."""

    nodes_ready: int
    nodes: int
    pods_running: int
    pods_wanted: int

    def describe_nodes(self) -> str:
        """Return a clause such as `5 of 7 nodes are Ready`."""
        return f"{self.nodes_ready} of {self.nodes} nodes are Ready"

    def describe_pods(self) -> str:
        """Return a clause such as `3 of 10 app pods run`."""
        return f"{self.pods_running} of {self.pods_wanted} app pods run"


def read_health(kube: Kube) -> Health:
    """Count the nodes and pods. Raise `Unavailable` if the API server does not answer."""
    nodes = kube.nodes()
    return Health(sum(map(is_ready, nodes)), len(nodes), len(_running_pods(kube)), _count_wanted_pods(kube))


def read_health_quickly(open_kube: Callable[[], contextlib.AbstractContextManager[Kube]]) -> Health | str:
    """Return the health, or the reason why it could not be read within `QUICK_TIMEOUT_S`."""
    results: queue.SimpleQueue[Health | str] = queue.SimpleQueue()

    def read() -> None:
        try:
            with open_kube() as kube:
                results.put(read_health(kube))
        except LabError as error:
            results.put(f"could not {error.tried}: {error.cause}")

    threading.Thread(target=read, name="health", daemon=True).start()
    try:
        return results.get(timeout=QUICK_TIMEOUT_S)
    except queue.Empty:
        return f"the API server did not answer within {QUICK_TIMEOUT_S:g} s"


def why_app_is_down(cluster: PlatformCluster, kube: Kube) -> str | None:
    """Return what was seen, unless all nodes are Ready and the app answers. An app that is scaled to 0 is not expected to answer.

    An answer alone proves little, because a lost node goes on running its evicted pods, and ends them when it returns.
    """
    health = read_health(kube)
    if not health.pods_wanted:
        return None
    counts = f"{health.describe_nodes()}, {health.describe_pods()}"
    if health.nodes_ready < health.nodes or not health.pods_running:
        return counts
    try:
        problem = _ask_balancer(cluster, kube) if kube.pods(label_selector("balancer")) else _ask_pods(cluster)
    except Unavailable as error:
        problem = f"could not {error.tried}: {error.cause}"
    return problem and f"{counts}, but {problem}"


def is_only_balancer_stale(cluster: PlatformCluster, kube: Kube) -> bool:
    """Return whether all nodes are Ready and pods run, but the balancer has none of them as a healthy backend."""
    health = read_health(kube)
    is_up = health.nodes_ready == health.nodes and bool(health.pods_running) and bool(kube.pods(label_selector("balancer")))
    return is_up and not _has_live_backend(cluster, kube)


def _has_live_backend(cluster: PlatformCluster, kube: Kube) -> bool:
    live = {pod_of_member(backend.partition(":")[0]) for backend, is_up in cluster.balancer().backends().items() if is_up}
    return bool(live & _running_pods(kube))


def _ask_balancer(cluster: PlatformCluster, kube: Kube) -> str | None:
    if not _has_live_backend(cluster, kube):
        return "none of them is a healthy backend of the balancer"
    cluster.balancer().request_page()
    return None


def _ask_pods(cluster: PlatformCluster) -> str | None:
    status = plain_http.request("GET", cluster.endpoints.app, "/healthz", timeout_s=QUICK_TIMEOUT_S).status
    return None if status == HTTPStatus.OK else f"the app answers with status {status}"


def _running_pods(kube: Kube) -> set[str]:
    return {pod["metadata"]["name"] for pod in kube.pods(label_selector("app")) if pod_ready(pod)}


def _count_wanted_pods(kube: Kube) -> int:
    try:
        return int(kube.get(f"{DEPLOYMENTS}/app")["spec"]["replicas"])
    except NotFound:
        return 0
