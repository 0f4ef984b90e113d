"""Scrapes a node's kubelet, and derives cAdvisor's CPU series from the node's cgroups.

A scrape of cAdvisor would cost a capped node too much CPU, so the node agent reads the cgroups from
outside. cAdvisor is a part of the kubelet, so its series are missing while that does not answer.
"""

import re
from collections.abc import Callable, Iterator, Sequence

from prometheus_client.parser import text_string_to_metric_families

from lab.adapters.kube import Kube, Object
from lab.core.nodes import Nodes
from lab.probes.exporters.watch import SCRAPE_TIMEOUT_S, MetricSample

_KEPT_LINE_PATTERN = re.compile(
    r"^(?:kubelet_pleg_|kubelet_node_name|kubelet_running_|process_cpu_seconds_total).*$",
    re.MULTILINE,
)
"""Only these lines are parsed, because the whole response has more than a thousand."""

CADVISOR_LABELS = {"metrics_path": "/metrics/cadvisor"}


def read_kubelet(
    node: str, kube: Kube, nodes: Nodes, list_pods: Callable[[], Sequence[Object]]
) -> Iterator[MetricSample]:
    """Yield the kubelet's own metrics, and the CPU seconds of the node and of its containers."""
    text = kube.text(f"/api/v1/nodes/{node}/proxy/metrics", timeout_s=SCRAPE_TIMEOUT_S)
    for family in text_string_to_metric_families("\n".join(_KEPT_LINE_PATTERN.findall(text))):
        for sample in family.samples:
            yield sample.name, sample.labels, sample.value

    # cAdvisor reports the whole node as the container with the id "/".
    name = "container_cpu_usage_seconds_total"
    cpu_labels = {**CADVISOR_LABELS, "cpu": "total"}
    yield name, {**cpu_labels, "id": "/"}, round(nodes.cpu(node).used_s, 3)

    labels_by_id = _running_containers(node, list_pods())
    for container_id, (cpu_s, _, _) in nodes.cgroup_usage(node, list(labels_by_id)).items():
        yield name, cpu_labels | labels_by_id[container_id], round(cpu_s, 3)


def _running_containers(node: str, pods: Sequence[Object]) -> dict[str, dict[str, str]]:
    """Return cAdvisor's labels for each running container of a node, by the container's id."""
    labels_by_id = {}
    for pod in pods:
        if pod["spec"].get("nodeName") != node:
            continue
        for container in pod["status"].get("containerStatuses", ()):
            if "running" in container.get("state", {}):
                container_id = container["containerID"].rpartition("//")[2]
                labels_by_id[container_id] = {
                    "namespace": pod["metadata"]["namespace"],
                    "pod": pod["metadata"]["name"],
                    "container": container["name"],
                    "image": container["image"],
                    "name": container_id,
                }
    return labels_by_id
