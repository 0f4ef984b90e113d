"""Reads the status of pods and nodes from the JSON objects that the Kubernetes API returns."""

from collections.abc import Sequence

from lab.adapters.kube import Kube, Object


def uid_of(pod: Object) -> str:
    """Return a pod's uid. Unlike the name, it changes when a stateful set replaces the pod."""
    return str(pod["metadata"]["uid"])


def is_ready(item: Object) -> bool:
    """Return whether the Ready condition of a pod or node is True."""
    conditions = item.get("status", {}).get("conditions", [])
    return any(entry["type"] == "Ready" and entry["status"] == "True" for entry in conditions)


def is_terminating(pod: Object) -> bool:
    """Return whether a pod is being deleted."""
    return "deletionTimestamp" in pod["metadata"]


def is_pod_ready(pod: Object) -> bool:
    """Return whether a pod is Ready and not being deleted."""
    return not is_terminating(pod) and is_ready(pod)


def describe_unready_nodes(kube: Kube) -> str | None:
    """Return the nodes that are not Ready, as in "worker2, worker3", or None if all are Ready."""
    names = [node["metadata"]["name"] for node in kube.nodes() if not is_ready(node)]
    return ", ".join(names) or None


def waiting_reasons(pods: Sequence[Object]) -> str:
    """Return why the pods' containers wait, to end a message: " (CrashLoopBackOff)", or ""."""
    reasons = set()
    for pod in pods:
        for container in pod["status"].get("containerStatuses", []):
            if "waiting" in container["state"]:
                reasons.add(container["state"]["waiting"].get("reason", "waiting"))

    if not reasons:
        return ""
    return f" ({', '.join(sorted(reasons))})"
