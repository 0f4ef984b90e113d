"""Records, confines and removes the *installation* of a user's shipper on a kind cluster.

Before anything changes, a *record* file lists the objects that will be created, and firewall rules
keep the shipper inside the lab. With the record, any later process can remove the installation
without knowing the shipper.
"""

import json
from collections.abc import Callable, Sequence
from contextlib import closing
from functools import partial

from lab.adapters.kube import NAMESPACE, Kube, label_selector
from lab.adapters.kube_objects import KubeObjects, ObjectName
from lab.backends.kind import egress, host_paths
from lab.clusters.kind.cluster import KindCluster
from lab.core.cluster import Cluster
from lab.core.errors import HEAL_ADVICE, LabError, NotHealed, TimedOut, Unavailable
from lab.core.files import write_atomically
from lab.core.polling import poll
from lab.core.progress import Progress
from lab.logs.objects import OWNER_LABEL

RECORD_FILE = "installed-shippers.json"
"""The record is in the cluster's state folder until the installation's removal is confirmed."""
REMOVAL_TIMEOUT_S = 120.0
"""Kubernetes needs at least 5 s to delete a namespace, and far longer on a busy machine."""
POLL_S = 0.5
KAFKA_LISTENERS = ObjectName("v1", "Secret", NAMESPACE, "kafka-listeners")
"""Kafka reads the listeners that a shipper expects from this Secret, but only when it starts."""

_ALL_NAMESPACES = ""
_GRACE_S = 1
"""With a grace period of 0, a pod would vanish from the API while it can still write to a node."""


def begin(progress: Progress, cluster: KindCluster, names: Sequence[ObjectName]) -> None:
    """Record the objects that the caller will create, and block connections that leave the lab."""
    write_atomically(cluster.state / RECORD_FILE, json.dumps(names))
    with progress.step("Blocking connections that leave the lab"):
        egress.block_egress(cluster.nodes, _all_nodes(cluster))


def is_installed(cluster: KindCluster) -> bool:
    """Return whether the cluster has an installation, or a part of one."""
    return (cluster.state / RECORD_FILE).exists()


def uninstall(progress: Progress, cluster: KindCluster) -> None:
    """Remove the installation, and confirm that it is gone.

    If the installation has used Kafka, Kafka gets a new pod without its listeners, users or topics.

    Raises:
        NotHealed: something remains. The egress stays blocked, and the call can be repeated.
    """
    record = json.loads((cluster.state / RECORD_FILE).read_text(encoding="utf-8"))
    names = [ObjectName(*name) for name in record]

    try:
        with (
            progress.step("Removing what was installed for the shipper", REMOVAL_TIMEOUT_S),
            closing(cluster.kube()) as kube,
        ):
            _delete_objects(cluster, kube, names)
            host_paths.delete_new_paths_and_record(cluster.nodes, cluster.app_nodes)
            egress.unblock_egress(cluster.nodes, _all_nodes(cluster))
    except LabError as error:
        cause = f"{error.failure}: {error.cause}"
        advice = HEAL_ADVICE
        raise NotHealed("remove the shipper", cause, advice) from error
    forget(cluster)


def forget(cluster: KindCluster) -> None:
    """Delete the record of an installation that is removed, or whose cluster is gone."""
    (cluster.state / RECORD_FILE).unlink(missing_ok=True)


def wait_for_no_problem(
    cluster: Cluster, check: Callable[[], str | None], timeout_s: float
) -> str | None:
    """Repeat a check that returns a problem, such as "its pod is not ready", until it returns None.

    Return None on success, or the last problem at the time-out. An API server that is too busy to
    answer counts as a problem, and does not end the wait.
    """

    def tolerant_check() -> str | None:
        try:
            return check()
        except Unavailable as error:
            return f"{error.failure}: {error.cause}"

    return poll(cluster.clock, tolerant_check, timeout_s, POLL_S)


def _all_nodes(cluster: KindCluster) -> list[str]:
    # CoreDNS forwards queries from the control plane, and a shipper may start pods on any node.
    return [cluster.control, cluster.core, *cluster.app_nodes]


def _delete_objects(cluster: KindCluster, kube: Kube, names: Sequence[ObjectName]) -> None:
    """Delete the objects in the reverse order of the record, wait for that, and reset Kafka."""
    api = KubeObjects(kube)
    objects = [name for name in reversed(names) if name.kind != "Namespace"]
    namespaces = [name for name in reversed(names) if name.kind == "Namespace"]

    # Each step is repeated until it reports nothing. Namespaces go after the pods, because a
    # namespace with pods waits for their whole grace period.
    steps = (
        partial(_delete_remaining, api, objects),
        partial(_delete_remaining_pods, kube),
        partial(_delete_remaining, api, namespaces),
        partial(_reset_kafka, kube, names),
    )
    for step in steps:
        problem = wait_for_no_problem(cluster, step, REMOVAL_TIMEOUT_S)
        if problem:
            raise TimedOut(f"after {REMOVAL_TIMEOUT_S:.0f} s", problem)


def _delete_remaining(api: KubeObjects, names: Sequence[ObjectName]) -> str | None:
    """Delete the objects that still exist. Return their names, or None if all are gone."""
    remaining = [name for name in names if api.exists(name)]
    for name in remaining:
        api.delete(name)
    return ", ".join(map(str, remaining)) or None


def _delete_remaining_pods(kube: Kube) -> str | None:
    """Delete the shippers' pods. Say how many still exist, or return None if all are gone."""
    pods = kube.pods(OWNER_LABEL, namespace=_ALL_NAMESPACES)

    # Skip the pods that an earlier call has already deleted with the short grace period.
    to_delete = [
        pod for pod in pods if pod["metadata"].get("deletionGracePeriodSeconds") != _GRACE_S
    ]
    for namespace in {pod["metadata"]["namespace"] for pod in to_delete}:
        kube.delete_pods(OWNER_LABEL, grace_s=_GRACE_S, namespace=namespace)
    return f"{len(pods)} pods remain" if pods else None


def _reset_kafka(kube: Kube, removed: Sequence[ObjectName]) -> None:
    """Reset Kafka with a new pod, if uninstalling the shipper has removed its listeners."""
    if KAFKA_LISTENERS in removed:
        kube.delete_pods(label_selector("kafka"))
