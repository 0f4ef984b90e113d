"""Decides whether a cluster can be reused after a run or must be recreated."""

from contextlib import suppress
from datetime import datetime, timedelta

from lab.adapters.kube import Kube
from lab.core.errors import Aborted, Unavailable
from lab.core.progress import Progress
from lab.platform.cluster import ManagedCluster
from lab.platform.reset import delete_workload_pods, pod_ready, uid_of, unready_nodes
from lab.platform.wait import wait_until

POD_START_GRACE = timedelta(seconds=60)
"""A younger pod may still be starting. Kafka, Consul and Vault are ready within 30 s."""

RECOVERY_TIMEOUT_S = 40.0
"""Pods recover within 38 s after a run, and a new cluster takes 65 s."""

POD_END_TIMEOUT_S = 12.0
"""Deleted pods end within their grace period of 5 s, unless their nodes are overloaded."""

ORPHANS_MAX = 12
"""Waiting for more deleted, still running pods than this takes longer than `RECOVERY_TIMEOUT_S`."""


def needs_recreate(cluster: ManagedCluster, kube: Kube, progress: Progress, *, keep: bool) -> str | None:
    """Remove the last run's CPU caps and return why the cluster must be recreated, or None if it can be reused.

    After a cascade, nodes may still run dozens of deleted pods, which overload them again as soon as they get CPU. Cleaning that up takes
    longer than a new cluster. So this only waits for nodes that were short of CPU, not for lost nodes or dozens of such pods. Without
    `keep` the workload is deleted first.
    """
    cluster.remove_cpu_limits()
    try:
        if why := why_unrecoverable(cluster, kube):
            return why
        if not keep and cluster.pristine_pods() == 0:  # It is new. The reset waits for its services, however slowly they start.
            return None
        if not keep and _unready_pods(kube, cluster.clock.utc()):
            delete_workload_pods(cluster, kube)
            wait_until(
                progress,
                cluster.clock,
                "most of the old pods to end",
                lambda: _too_many_orphans(_count_orphans(cluster, kube)),
                POD_END_TIMEOUT_S,
            )
        wait_until(
            progress, cluster.clock, "pods of the previous run to settle", lambda: _why_not_recovered(cluster, kube), RECOVERY_TIMEOUT_S
        )
    except Unavailable:
        return "its API server does not answer"
    except Aborted as late:
        return late.cause
    return None


def pause_unrecoverable(cluster: ManagedCluster, kube: Kube) -> None:
    """Pause the app nodes of a cluster that the next run will recreate anyway, to free their CPU."""
    with suppress(Unavailable):  # An API server that does not answer may still recover.
        if why_unrecoverable(cluster, kube):
            cluster.freeze(cluster.app_nodes)


def why_unrecoverable(cluster: ManagedCluster, kube: Kube) -> str | None:
    """Return why the cluster cannot recover quickly, or None if it can."""
    lost, orphans = unready_nodes(kube), _count_orphans(cluster, kube)
    if lost and orphans:
        return f"not Ready: {lost}"
    return _too_many_orphans(orphans)


def _too_many_orphans(orphans: int) -> str | None:
    return _describe_orphans(orphans) if orphans > ORPHANS_MAX else None


def _why_not_recovered(cluster: ManagedCluster, kube: Kube) -> str | None:
    lost = unready_nodes(kube)
    return f"not Ready: {lost}" if lost else _unready_pods(kube, cluster.clock.utc()) or _describe_orphans(_count_orphans(cluster, kube))


def _describe_orphans(orphans: int) -> str | None:
    return f"{orphans} deleted pods are still running" if orphans else None


def _unready_pods(kube: Kube, now: datetime) -> str | None:
    """Describe how many pods are not ready. New pods do not count, because `lab up` does not wait for all of them."""
    pods = kube.pods()
    unready = sum(
        not pod_ready(pod) and now - datetime.fromisoformat(pod["metadata"]["creationTimestamp"]) > POD_START_GRACE for pod in pods
    )
    return f"{unready} of {len(pods)} pods not ready" if unready else None


def _count_orphans(cluster: ManagedCluster, kube: Kube) -> int:
    """Count the deleted pods that are still running. The running pods are read first, so that a new pod is not counted."""
    alive = cluster.nodes.running_pod_uids(cluster.app_nodes)
    return len(alive - {uid_of(pod) for pod in kube.pods(namespace="")})  # All namespaces count, because of kube-proxy.
