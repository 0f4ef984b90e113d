"""Computes resource requests and free capacity as the Kubernetes scheduler does.

Amounts are integers in thousandths of their unit (cores, bytes, pods), so that a node can be filled exactly.
"""

from collections import Counter
from collections.abc import Mapping, Sequence

from lab.adapters.kube import Object
from lab.adapters.scoped_kube import quantity_to_float
from lab.logs.pod_specs import pod_template

Resources = Counter[str]
DISPLAY_UNITS = {"cpu": ("cores", 1000), "memory": ("GiB", 1000 * 2**30), "pods": ("pods", 1000)}
"""This maps each resource to the unit in which it is shown, and to the size of that unit."""


def pod_requests(pod: Object) -> Resources:
    """Return what the scheduler reserves for a pod.

    Init containers run one after the other, so only the largest counts. Sidecars (init containers that restart) keep running.
    """
    spec, sidecars, init_peak = pod["spec"], Resources(), Resources()
    for container in spec.get("initContainers") or ():
        init_peak |= sidecars + _container_requests(container)
        if container.get("restartPolicy") == "Always":
            sidecars += _container_requests(container)
    containers = sum(map(_container_requests, spec["containers"]), sidecars) | init_peak
    pod_level = _parse_resources((spec.get("resources") or {}).get("requests"))
    return Resources({**containers, **pod_level, "pods": 1000}) + _parse_resources(spec.get("overhead"))


def free_resources(node: Object, pods: Sequence[Object]) -> Resources:
    """Return what is left of a node's allocatable resources beside these pods."""
    return _parse_resources(node["status"]["allocatable"]) - sum(map(pod_requests, pods), Resources())


def total_requests(objects: Sequence[Object], nodes: Sequence[Object]) -> Resources:
    """Return the sum of the requests of all pods that the objects would run on these nodes."""
    total = Resources()
    for item in objects:
        if (pod := pod_template(item)) and (eligible := _eligible_nodes(pod, nodes)):
            count = len(eligible) if item["kind"] == "DaemonSet" else item["spec"].get("replicas", 1)
            total += Resources({name: count * amount for name, amount in pod_requests(pod).items()})
    return total


def first_unschedulable(objects: Sequence[Object], nodes: Sequence[Object], free: Mapping[str, Resources]) -> tuple[Object, int] | None:
    """Place the pods on the nodes, and return the first object whose pods do not all fit, with the number of pods left over.

    DaemonSets are placed first, and then the pods with the largest requests. `free` has the free resources of each node by name.
    """
    free = dict(free)
    workloads = [(item, pod, pod_requests(pod)) for item in objects if (pod := pod_template(item))]
    workloads.sort(key=lambda workload: (workload[0]["kind"] != "DaemonSet", -workload[2]["cpu"], -workload[2]["memory"]))
    for item, pod, requests in workloads:
        eligible, is_daemon_set = _eligible_nodes(pod, nodes), item["kind"] == "DaemonSet"
        pending = len(eligible) if is_daemon_set else item["spec"].get("replicas", 1)
        for node in eligible:
            count = min(1 if is_daemon_set else pending, *(free[node][name] // amount for name, amount in requests.items()))
            free[node] = free[node] - Resources({name: count * amount for name, amount in requests.items()})
            pending -= count
        if pending:
            return item, pending
    return None


def _eligible_nodes(pod: Object, nodes: Sequence[Object]) -> list[str]:
    selector = pod["spec"].get("nodeSelector", {})
    return [node["metadata"]["name"] for node in nodes if selector.items() <= node["metadata"]["labels"].items()]


def _container_requests(container: Object) -> Resources:
    """Return the requests of a container. A limit without a request is also the request."""
    resources = container.get("resources") or {}
    return _parse_resources({**(resources.get("limits") or {}), **(resources.get("requests") or {})})


def _parse_resources(quantities: Mapping[str, str | float] | None) -> Resources:
    return Resources({name: round(1000 * quantity_to_float(text)) for name, text in (quantities or {}).items() if name in DISPLAY_UNITS})
