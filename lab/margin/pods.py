"""Finds the log shippers without a CPU limit, and the Consul agents inside pods.

A shipper is known by the name of its image or of its container. A Consul agent is *inside a pod* if
it is a client beside another container. One agent for each node, from a DaemonSet, does not count.
"""

import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field

from lab.adapters.kube import Object
from lab.margin.result import Containers, PodFindings

SHIPPER_PATTERN = re.compile(
    r"fluent-?bit|fluentd|filebeat|elastic-agent|logstash|promtail|grafana-agent|vlagent|rsyslog"
    r"|syslog-ng|otelcol|(otel|opentelemetry)-collector|^(vector|alloy|logger)$"
    r"|log-?(shipper|forwarder|collector|agent)"
)
CONSUL_IMAGES = ("consul", "consul-enterprise")

DAEMONSET_NAMESPACE = "kube-system"
DAEMONSET_NAME = "kubelet-weight"
"""The DaemonSet of manifests/margin and its container have this name."""

_ContainerKey = tuple[str, str, str]
"""A container is identified by its namespace, its workload and its name."""


@dataclass(slots=True)
class PodCensus:
    """Counts the containers that matter, and keeps nothing else of the pods.

    Attributes:
        daemonset_pod_by_node: the name of the running pod of `kubelet-weight` on each node.
    """

    daemonset_pod_by_node: dict[str, str] = field(default_factory=dict)
    _shippers: Counter[_ContainerKey] = field(default_factory=Counter)
    _consul_agents: Counter[_ContainerKey] = field(default_factory=Counter)

    def add(self, pod: Object) -> None:
        namespace = pod["metadata"]["namespace"]
        workload = _workload_of(pod)
        spec = pod["spec"]

        # An init container that is always restarted is a sidecar.
        sidecars = [item for item in spec.get("initContainers", ()) if item.get("restartPolicy")]
        containers = [*spec["containers"], *sidecars]
        can_hold_agent = len(containers) > 1 and not workload.startswith("DaemonSet/")

        for container in containers:
            key = (namespace, workload, container["name"])
            if _is_shipper(container) and not (_has_cpu_limit(container) or _has_cpu_limit(spec)):
                self._shippers[key] += 1
            if can_hold_agent and _is_consul_client(container, pod):
                self._consul_agents[key] += 1

        is_fix = (namespace, workload) == (DAEMONSET_NAMESPACE, f"DaemonSet/{DAEMONSET_NAME}")
        if is_fix and _is_running(pod):
            self.daemonset_pod_by_node[spec["nodeName"]] = pod["metadata"]["name"]

    def findings(self) -> PodFindings:
        return PodFindings(
            shippers_without_cpu_limit=tuple(_most_frequent_first(self._shippers)),
            consul_agents_in_pods=tuple(_most_frequent_first(self._consul_agents)),
        )


def _workload_of(pod: Object) -> str:
    """Return what the user edits to change the pod, such as "Deployment/shop"."""
    metadata = pod["metadata"]
    owner = next(iter(metadata.get("ownerReferences", ())), None)
    if owner is None:
        return f"Pod/{metadata['name']}"

    template_hash = metadata.get("labels", {}).get("pod-template-hash")
    if owner["kind"] == "ReplicaSet" and template_hash:
        return f"Deployment/{owner['name'].removesuffix(f'-{template_hash}')}"
    return f"{owner['kind']}/{owner['name']}"


def _image_name(container: Object) -> str:
    """Return the last part of the image's repository, without its tag or digest."""
    last_part = container.get("image", "").rpartition("/")[2]
    return re.split("[:@]", last_part)[0]


def _is_shipper(container: Object) -> bool:
    names = (_image_name(container), container["name"])
    if any("operator" in name for name in names):
        return False
    return any(SHIPPER_PATTERN.search(name) for name in names)


def _has_cpu_limit(container_or_pod_spec: Object) -> bool:
    limits = container_or_pod_spec.get("resources", {}).get("limits", {})
    return bool(limits.get("cpu", "0") != "0")


def _is_consul_client(container: Object, pod: Object) -> bool:
    if _image_name(container) not in CONSUL_IMAGES:
        return False

    # HashiCorp's chart makes an agent a server in a config file, and says so only in a label.
    words = " ".join([*container.get("command", ()), *container.get("args", ())]).split()
    is_server = "-server" in words or pod["metadata"].get("labels", {}).get("component") == "server"
    is_agent = "agent" in words or not words  # The image starts an agent by default.
    return is_agent and not is_server


def _is_running(pod: Object) -> bool:
    statuses = pod.get("status", {}).get("containerStatuses", ())
    is_deleted = "deletionTimestamp" in pod["metadata"]
    return not is_deleted and any("running" in status["state"] for status in statuses)


def _most_frequent_first(counts: Counter[_ContainerKey]) -> Iterable[Containers]:
    for (namespace, workload, container), pods in counts.most_common():
        yield Containers(namespace=namespace, workload=workload, container=container, pods=pods)
