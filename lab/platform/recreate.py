"""Decides whether a cluster can be reused after a run or must be recreated."""

from contextlib import suppress
from datetime import datetime, timedelta

from lab.adapters.kube import Kube, Object
from lab.core.errors import Aborted, Unavailable
from lab.core.progress import Progress
from lab.platform.cluster import ManagedCluster
from lab.platform.reset import discard, pod_ready, uid_of, unready_nodes
from lab.platform.settle import until

STARTS_WITHIN = timedelta(seconds=60)
"""Age in seconds below which a pod may still be starting. Chosen: Kafka, Consul and Vault are ready within 30 s."""

RESTS_WITHIN_S = 40.0
"""Chosen: pods recover within 38 s after a run; a new cluster takes 65 s."""

ENDS_WITHIN_S = 12.0
"""Chosen: deleted pods end within their grace period of 5 s, unless their nodes are overloaded."""

STRAYS_MAX = 12
"""Largest number of deleted, still running pods worth waiting for. Chosen: 20 were not gone after `RESTS_WITHIN_S`."""


def needs_recreate(cluster: ManagedCluster, kube: Kube, progress: Progress, *, keep: bool) -> str:
    """Remove the last run's CPU caps and return why the cluster must be recreated, or "" if it can be reused.

    After a cascade, nodes may still run dozens of deleted pods, which overload them again as soon as they get CPU. Cleaning that up takes
    longer than a new cluster. So this only waits for nodes that were short of CPU, not for lost nodes or dozens of such pods. Without
    `keep` the workload is deleted first.
    """
    cluster.uncap()
    try:
        if why := _spent(cluster, kube):
            return why
        if not keep and _unready_pods(kube, cluster.clock.utc()):
            discard(cluster, kube)
            until(progress, cluster.clock, "most of the old pods to end", lambda: _too_many(_strays(cluster, kube)), ENDS_WITHIN_S)
        until(progress, cluster.clock, "pods of the previous run to settle", lambda: _restless(cluster, kube), RESTS_WITHIN_S)
    except Unavailable:
        return "its API server does not answer"
    except Aborted as late:
        return late.cause
    return ""


def pause_unrecoverable(cluster: ManagedCluster, kube: Kube) -> None:
    """Pause the app nodes of a cluster that the next run will recreate anyway, to free their CPU."""
    with suppress(Unavailable):  # an API server that does not answer may still recover
        if _spent(cluster, kube):
            cluster.freeze(cluster.app_nodes)


def _spent(cluster: ManagedCluster, kube: Kube) -> str:
    """Why the cluster cannot recover quickly, or ""."""
    lost, strays = unready_nodes(kube), _strays(cluster, kube)
    if lost and strays:
        return f"not Ready: {lost}"
    return _too_many(strays)


def _too_many(strays: int) -> str:
    return _given_up(strays) if strays > STRAYS_MAX else ""


def _restless(cluster: ManagedCluster, kube: Kube) -> str:
    lost = unready_nodes(kube)
    return f"not Ready: {lost}" if lost else _unready_pods(kube, cluster.clock.utc()) or _given_up(_strays(cluster, kube))


def _given_up(strays: int) -> str:
    return f"{strays} deleted pods are still running" if strays else ""


def _unready_pods(kube: Kube, now: datetime) -> str:
    """How many pods are not ready, or "". New pods may still be starting, because `lab up` does not wait for all."""
    pods = kube.pods()
    unready = sum(not pod_ready(pod) and now - _made(pod) > STARTS_WITHIN for pod in pods)
    return f"{unready} of {len(pods)} pods not ready" if unready else ""


def _strays(cluster: ManagedCluster, kube: Kube) -> int:
    """Number of deleted pods that are still running. Reads the running pods first, so that a new pod is not counted."""
    alive = cluster.nodes.pods(cluster.app_nodes)
    return len(alive - {uid_of(pod) for pod in kube.pods(namespace="")})  # includes kube-proxy


def _made(pod: Object) -> datetime:
    return datetime.fromisoformat(pod["metadata"]["creationTimestamp"])
