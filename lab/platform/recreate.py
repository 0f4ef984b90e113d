"""Decides whether a cluster can be reused after a run, or must be recreated.

After a cascade, the nodes may still run dozens of *orphans*: pods that are deleted in the API, but
whose containers have not stopped. They overload the nodes again as soon as those get CPU, and
cleaning up takes longer than creating a cluster. So the lab waits only for a cluster that was
merely short of CPU, and gives up at once on one with many orphans, or with orphans and lost nodes.
"""

from contextlib import suppress
from datetime import datetime, timedelta

from lab.adapters.kube import Kube
from lab.core.errors import Aborted, Unavailable
from lab.core.progress import Progress
from lab.platform.cluster import ManagedCluster
from lab.platform.kube_status import describe_unready_nodes, is_pod_ready, uid_of
from lab.platform.reset import delete_workload_pods
from lab.platform.wait import wait_until

POD_START_GRACE = timedelta(seconds=60)
"""A younger pod may still be starting. Kafka, Consul and Vault are ready within 30 s."""
RECOVERY_TIMEOUT_S = 40.0
"""Pods recover within 38 s after a run, and a new cluster takes 65 s."""
POD_END_TIMEOUT_S = 12.0
"""Deleted pods end within their grace period of 5 s, unless their nodes are overloaded."""
ORPHANS_MAX = 12
"""Waiting for more orphans than this takes longer than `RECOVERY_TIMEOUT_S`."""


def why_must_recreate(
    cluster: ManagedCluster, kube: Kube, progress: Progress, *, keep: bool
) -> str | None:
    """Remove the last run's CPU limits, and give the cluster a short time to recover.

    Unless `keep` is set, the workload's pods are deleted if any pod is not ready.

    Returns:
        The reason why the cluster must be recreated, or None if it can be reused.
    """
    cluster.remove_cpu_limits()
    try:
        reason = why_unrecoverable(cluster, kube)
        if reason:
            return reason
        _await_recovery(cluster, kube, progress, keep_workload=keep)
    except Unavailable:
        return "its API server does not answer"
    except Aborted as timeout:
        return timeout.cause
    return None


def pause_unrecoverable(cluster: ManagedCluster, kube: Kube) -> None:
    """Pause the app nodes if the next run will recreate the cluster anyway, to free their CPU."""
    with suppress(Unavailable):  # An API server that does not answer may still recover.
        if why_unrecoverable(cluster, kube):
            cluster.freeze(cluster.app_nodes)


def why_unrecoverable(cluster: ManagedCluster, kube: Kube) -> str | None:
    """Return why the cluster cannot recover quickly, or None if it can."""
    lost_nodes = describe_unready_nodes(kube)
    orphans = _count_orphans(cluster, kube)
    if lost_nodes and orphans:
        return f"not Ready: {lost_nodes}"
    return _describe_orphans(orphans, tolerated=ORPHANS_MAX)


def _await_recovery(
    cluster: ManagedCluster, kube: Kube, progress: Progress, *, keep_workload: bool
) -> None:
    def describe_many_orphans() -> str | None:
        return _describe_orphans(_count_orphans(cluster, kube), tolerated=ORPHANS_MAX)

    def describe_damage() -> str | None:
        lost_nodes = describe_unready_nodes(kube)
        if lost_nodes:
            return f"not Ready: {lost_nodes}"
        unready_pods = _describe_unready_pods(kube, cluster.clock.utc())
        return unready_pods or _describe_orphans(_count_orphans(cluster, kube), tolerated=0)

    if not keep_workload:
        if cluster.pristine_pods() == 0:
            return  # The cluster is new. The reset waits for its services, however slow they are.
        if _describe_unready_pods(kube, cluster.clock.utc()):
            delete_workload_pods(cluster, kube)
            title = "most of the old pods to end"
            wait_until(progress, cluster.clock, title, describe_many_orphans, POD_END_TIMEOUT_S)

    title = "pods of the previous run to settle"
    wait_until(progress, cluster.clock, title, describe_damage, RECOVERY_TIMEOUT_S)


def _describe_unready_pods(kube: Kube, now: datetime) -> str | None:
    pods = kube.pods()

    unready_count = 0
    for pod in pods:
        if not is_pod_ready(pod):
            # New pods do not count, because `lab up` does not wait for all of them.
            created = datetime.fromisoformat(pod["metadata"]["creationTimestamp"])
            if now - created > POD_START_GRACE:
                unready_count += 1

    return f"{unready_count} of {len(pods)} pods not ready" if unready_count else None


def _describe_orphans(orphans: int, tolerated: int) -> str | None:
    return f"{orphans} deleted pods are still running" if orphans > tolerated else None


def _count_orphans(cluster: ManagedCluster, kube: Kube) -> int:
    # The nodes are asked before the API, so that a new pod is not taken for an orphan.
    running_uids = cluster.nodes.running_pod_uids(cluster.app_nodes)
    # All namespaces count, because kube-proxy runs on the app nodes too.
    known_uids = {uid_of(pod) for pod in kube.pods(namespace="")}
    return len(running_uids - known_uids)
