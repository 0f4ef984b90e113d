"""Derives the series of kube-state-metrics from the Kubernetes API, which that program reads too.

The source of the names and labels is docs/metrics of kubernetes/kube-state-metrics, version 2.
"""

from collections.abc import Iterator, Mapping, Sequence

from lab.adapters.kube import DEPLOYMENTS, Kube, Object
from lab.adapters.scoped_kube import quantity_to_float
from lab.probes.exporters.watch import MetricSample
from lab.probes.node_health import LeaseWatch

_FROM_CACHE = {"resourceVersion": "0"}
"""With this query, the API server answers from its cache and does not ask etcd."""

_POD_PHASES = ("Pending", "Running", "Succeeded", "Failed", "Unknown")
_POD_REASONS = ("Evicted", "NodeLost", "SchedulingGated")
_DEPLOYMENT_STATUS_FIELDS = {
    "replicas": "replicas",
    "replicas_ready": "readyReplicas",
    "replicas_available": "availableReplicas",
    "replicas_unavailable": "unavailableReplicas",
    "replicas_updated": "updatedReplicas",
    "observed_generation": "observedGeneration",
}


class KubeState:
    """Reads nodes, leases, Deployments, and the pods at `pods_path`, which it keeps in `pods`."""

    def __init__(self, kube: Kube, pods_path: str, lease_watches: Sequence[LeaseWatch]) -> None:
        self._kube = kube
        self._pods_path = pods_path
        self._lease_watches = lease_watches
        self.pods: list[Object] = []

    def read(self) -> Iterator[MetricSample]:
        self.pods = self._kube.get(self._pods_path, _FROM_CACHE)["items"]
        for pod in self.pods:
            yield from _pod_samples(pod)
        for deployment in self._kube.get(DEPLOYMENTS, _FROM_CACHE)["items"]:
            yield from _deployment_samples(deployment)
        for node in self._kube.nodes():
            yield from _node_samples(node)

        for watch in self._lease_watches:
            if watch.problem is None:  # An outdated cache would look like a late heartbeat.
                for name, renewed_at in watch.renewals().items():
                    labels = {"lease": name, "namespace": "kube-node-lease"}
                    yield "kube_lease_renew_time", labels, int(renewed_at.timestamp())


def _node_samples(node: Object) -> Iterator[MetricSample]:
    labels = {"node": node["metadata"]["name"]}
    status = node["status"]

    yield "kube_node_info", {**labels, "kubelet_version": status["nodeInfo"]["kubeletVersion"]}, 1
    yield "kube_node_spec_unschedulable", labels, node["spec"].get("unschedulable", False)
    for taint in node["spec"].get("taints", ()):
        details = {name: taint.get(name, "") for name in ("key", "value", "effect")}
        yield "kube_node_spec_taint", labels | details, 1
    yield from _condition_samples("kube_node_status_condition", labels, status)

    # The cores and the memory are left out, because a kind node reports those of its host.
    for amount in ("capacity", "allocatable"):
        pods = quantity_to_float(status[amount]["pods"])
        yield f"kube_node_status_{amount}", {**labels, "resource": "pods", "unit": "integer"}, pods


def _pod_samples(pod: Object) -> Iterator[MetricSample]:
    metadata = pod["metadata"]
    status = pod["status"]
    labels = {"namespace": metadata["namespace"], "pod": metadata["name"], "uid": metadata["uid"]}

    yield "kube_pod_info", {**labels, "node": pod["spec"].get("nodeName", "")}, 1
    for owner in metadata.get("ownerReferences", ()):
        details = {"owner_kind": owner["kind"], "owner_name": owner["name"]}
        yield "kube_pod_owner", labels | details, 1
    for phase in _POD_PHASES:
        yield "kube_pod_status_phase", {**labels, "phase": phase}, status.get("phase") == phase

    conditions = status.get("conditions", ())
    reasons = {status.get("reason"), *(condition.get("reason") for condition in conditions)}
    for reason in _POD_REASONS:
        yield "kube_pod_status_reason", {**labels, "reason": reason}, reason in reasons
    for condition in conditions:
        if condition["type"] == "Ready":
            yield from _status_samples("kube_pod_status_ready", labels, "condition", condition)

    for container in status.get("containerStatuses", ()):
        yield from _container_samples(container, {**labels, "container": container["name"]})


def _container_samples(container: Object, labels: dict[str, str]) -> Iterator[MetricSample]:
    prefix = "kube_pod_container_status"
    yield f"{prefix}_ready", labels, container["ready"]
    yield f"{prefix}_restarts_total", labels, container["restartCount"]

    if waiting := container.get("state", {}).get("waiting"):
        yield f"{prefix}_waiting_reason", {**labels, "reason": waiting.get("reason", "")}, 1
    if ended := container.get("lastState", {}).get("terminated"):
        yield f"{prefix}_last_terminated_reason", {**labels, "reason": ended.get("reason", "")}, 1


def _deployment_samples(deployment: Object) -> Iterator[MetricSample]:
    metadata = deployment["metadata"]
    status = deployment["status"]
    labels = {"namespace": metadata["namespace"], "deployment": metadata["name"]}

    yield "kube_deployment_spec_replicas", labels, deployment["spec"]["replicas"]
    yield "kube_deployment_metadata_generation", labels, metadata["generation"]
    for name, field in _DEPLOYMENT_STATUS_FIELDS.items():
        yield f"kube_deployment_status_{name}", labels, status.get(field, 0)
    yield from _condition_samples("kube_deployment_status_condition", labels, status)


def _condition_samples(
    name: str, labels: Mapping[str, str], status: Object
) -> Iterator[MetricSample]:
    for condition in status.get("conditions", ()):
        typed_labels = {**labels, "condition": condition["type"]}
        yield from _status_samples(name, typed_labels, "status", condition)


def _status_samples(
    name: str, labels: Mapping[str, str], status_label: str, condition: Object
) -> Iterator[MetricSample]:
    """Yield a series for each possible status of a condition. The present one has the value 1."""
    for status in ("true", "false", "unknown"):
        yield name, {**labels, status_label: status}, condition["status"].lower() == status
