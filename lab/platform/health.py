"""Checks the health of a cluster outside a run: its nodes, the app's pods, and the app's answers.

`lab status` shows the counts of `ClusterHealth`. After a run, `why_app_is_down` tells whether the
app serves its users again.
"""

import queue
import threading
from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass
from http import HTTPStatus

from lab.adapters import plain_http
from lab.adapters.kube import DEPLOYMENTS, Kube, NotFound, label_selector
from lab.core.agents import pod_of_member
from lab.core.errors import LabError, Unavailable
from lab.platform.cluster import PlatformCluster
from lab.platform.kube_status import is_pod_ready, is_ready

QUICK_TIMEOUT_S = 3.0
"""An idle API server answers within 0.1 s, and a user should not have to wait for a dead one."""


@dataclass(frozen=True, slots=True)
class ClusterHealth:
    """Counts the nodes and the app's pods. A pod runs if it is Ready and not being deleted."""

    nodes_ready: int
    nodes: int
    pods_running: int
    pods_wanted: int

    @property
    def has_all_nodes_and_a_pod(self) -> bool:
        return self.nodes_ready == self.nodes and self.pods_running > 0

    def describe_nodes(self) -> str:
        """Return a clause such as `5 of 7 nodes are Ready`."""
        return f"{self.nodes_ready} of {self.nodes} nodes are Ready"

    def describe_pods(self) -> str:
        """Return a clause such as `3 of 10 app pods run`."""
        return f"{self.pods_running} of {self.pods_wanted} app pods run"


def read_health(kube: Kube) -> ClusterHealth:
    """Count the nodes and pods. Raise `Unavailable` if the API server does not answer."""
    nodes = kube.nodes()
    return ClusterHealth(
        nodes_ready=sum(map(is_ready, nodes)),
        nodes=len(nodes),
        pods_running=len(_running_pod_names(kube)),
        pods_wanted=_count_wanted_pods(kube),
    )


def read_health_quickly(
    open_kube: Callable[[], AbstractContextManager[Kube]],
) -> ClusterHealth | str:
    """Return the health, or the reason why it could not be read within `QUICK_TIMEOUT_S`."""
    results: queue.SimpleQueue[ClusterHealth | str] = queue.SimpleQueue()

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
    """Describe the problem, or return None if all nodes are Ready and the app answers."""
    health = read_health(kube)
    if not health.pods_wanted:
        return None  # An app that is scaled to 0 is not expected to answer.

    # An answer alone proves little, because a lost node goes on running its evicted pods, and ends
    # them when it returns.
    counts = f"{health.describe_nodes()}, {health.describe_pods()}"
    if not health.has_all_nodes_and_a_pod:
        return counts

    try:
        problem = _why_request_fails(cluster, kube)
    except Unavailable as error:
        problem = f"could not {error.tried}: {error.cause}"
    return f"{counts}, but {problem}" if problem else None


def is_only_balancer_stale(cluster: PlatformCluster, kube: Kube) -> bool:
    """Return whether all nodes are Ready and pods run, but the balancer routes to none of them."""
    if not read_health(kube).has_all_nodes_and_a_pod:
        return False
    return _has_balancer(kube) and not _has_running_backend(cluster, kube)


def _why_request_fails(cluster: PlatformCluster, kube: Kube) -> str | None:
    """Send a request to the app, through the load balancer if the cluster has one."""
    if _has_balancer(kube):
        if not _has_running_backend(cluster, kube):
            return "none of them is a healthy backend of the balancer"
        cluster.balancer().request_page()
        return None

    reply = plain_http.request("GET", cluster.endpoints.app, "/healthz", timeout_s=QUICK_TIMEOUT_S)
    if reply.status != HTTPStatus.OK:
        return f"the app answers with status {reply.status}"
    return None


def _has_balancer(kube: Kube) -> bool:
    return bool(kube.pods(label_selector("balancer")))


def _has_running_backend(cluster: PlatformCluster, kube: Kube) -> bool:
    """Return whether one of the balancer's healthy backends belongs to a pod that runs."""
    backend_pods = set()
    for backend, is_healthy in cluster.balancer().backends().items():
        if is_healthy:
            member, _, _ = backend.partition(":")
            backend_pods.add(pod_of_member(member))
    return bool(backend_pods & _running_pod_names(kube))


def _running_pod_names(kube: Kube) -> set[str]:
    return {
        pod["metadata"]["name"] for pod in kube.pods(label_selector("app")) if is_pod_ready(pod)
    }


def _count_wanted_pods(kube: Kube) -> int:
    try:
        return int(kube.get(f"{DEPLOYMENTS}/app")["spec"]["replicas"])
    except NotFound:
        return 0
