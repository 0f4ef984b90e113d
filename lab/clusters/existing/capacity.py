"""Computes resource requests and free capacity as the Kubernetes scheduler does.

The capacity check uses these figures to refuse a run whose pods would stay Pending. Amounts are
integers in thousandths of their unit (cores, bytes, pods), so that a node can be filled exactly.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from lab.adapters.kube import Object
from lab.adapters.scoped_kube import quantity_to_float
from lab.logs.pod_specs import pod_template

Resources = Counter[str]
"""The amount of each resource: `{"cpu": 250, "pods": 1000}` is one pod with a quarter of a core."""

DISPLAY_UNITS = {"cpu": ("cores", 1000), "memory": ("GiB", 1000 * 2**30), "pods": ("pods", 1000)}
"""The resources that are counted, each with the name and the size of its unit in messages."""


@dataclass(frozen=True, slots=True)
class Unschedulable:
    """Names a pod or controller, and the number of its pods for which no node has room."""

    item: Object
    pending_pods: int


@dataclass(frozen=True, slots=True)
class _PlacedWorkload:
    """Holds a pod or controller, the nodes that may run its pods, and the requests of one pod."""

    item: Object
    eligible_nodes: list[str]
    requests: Resources

    @property
    def is_daemon_set(self) -> bool:
        return bool(self.item["kind"] == "DaemonSet")

    @property
    def pod_count(self) -> int:
        if self.is_daemon_set:
            return len(self.eligible_nodes)
        replicas: int = self.item["spec"].get("replicas", 1)
        return replicas

    def requests_of(self, pod_count: int) -> Resources:
        return Resources({name: pod_count * amount for name, amount in self.requests.items()})


def pod_requests(pod: Object) -> Resources:
    """Return what the scheduler reserves for a pod."""
    spec = pod["spec"]

    # Init containers run one after the other, so only the largest counts. But sidecars (init
    # containers that restart) keep running beside all later containers.
    sidecars = Resources()
    init_peak = Resources()
    for container in spec.get("initContainers") or ():
        init_peak |= sidecars + _container_requests(container)
        if container.get("restartPolicy") == "Always":
            sidecars += _container_requests(container)

    running = sum(map(_container_requests, spec["containers"]), sidecars)
    containers_peak = running | init_peak

    # A request of the whole pod replaces those of its containers.
    pod_resources = spec.get("resources") or {}
    pod_level = _parse_quantities(pod_resources.get("requests"))
    requests = Resources({**containers_peak, **pod_level, "pods": 1000})
    return requests + _parse_quantities(spec.get("overhead"))


def free_resources(node: Object, pods: Sequence[Object]) -> Resources:
    """Return what is left of a node's allocatable resources beside these pods."""
    allocatable = _parse_quantities(node["status"]["allocatable"])
    return allocatable - sum(map(pod_requests, pods), Resources())


def total_requests(objects: Sequence[Object], nodes: Sequence[Object]) -> Resources:
    """Return the sum of the requests of all pods that the objects would run on these nodes."""
    total = Resources()
    for workload in _find_workloads(objects, nodes):
        if workload.eligible_nodes:
            total += workload.requests_of(workload.pod_count)
    return total


def first_unschedulable(
    objects: Sequence[Object], nodes: Sequence[Object], free_by_node: Mapping[str, Resources]
) -> Unschedulable | None:
    """Return the first object whose pods do not all fit on the nodes, or None if all fit.

    The placement is greedy: DaemonSets come first, and then the pods with the largest requests.
    Each object fills one node before it uses the next.
    """
    left_by_node = dict(free_by_node)
    for workload in sorted(_find_workloads(objects, nodes), key=_placement_order):
        pending_pods = workload.pod_count
        for node in workload.eligible_nodes:
            left = left_by_node[node]
            room = min(left[name] // amount for name, amount in workload.requests.items())
            wanted = 1 if workload.is_daemon_set else pending_pods
            placed = min(wanted, room)

            left_by_node[node] = left - workload.requests_of(placed)
            pending_pods -= placed

        if pending_pods:
            return Unschedulable(workload.item, pending_pods)
    return None


def _find_workloads(objects: Sequence[Object], nodes: Sequence[Object]) -> list[_PlacedWorkload]:
    workloads = []
    for item in objects:
        pod = pod_template(item)
        if pod:
            workloads.append(_PlacedWorkload(item, _eligible_nodes(pod, nodes), pod_requests(pod)))
    return workloads


def _placement_order(workload: _PlacedWorkload) -> tuple[bool, int, int]:
    return not workload.is_daemon_set, -workload.requests["cpu"], -workload.requests["memory"]


def _eligible_nodes(pod: Object, nodes: Sequence[Object]) -> list[str]:
    """Return the names of the nodes that have all labels of the pod's nodeSelector."""
    selector = pod["spec"].get("nodeSelector", {})
    return [
        node["metadata"]["name"]
        for node in nodes
        if selector.items() <= node["metadata"]["labels"].items()
    ]


def _container_requests(container: Object) -> Resources:
    """Return the requests of a container. A limit without a request is also the request."""
    resources = container.get("resources") or {}
    limits = resources.get("limits") or {}
    requests = resources.get("requests") or {}
    return _parse_quantities({**limits, **requests})


def _parse_quantities(quantities: Mapping[str, str | float] | None) -> Resources:
    """Convert Kubernetes' notation, such as `{"cpu": "250m"}`, and drop uncounted resources."""
    amounts = Resources()
    for name, quantity in (quantities or {}).items():
        if name in DISPLAY_UNITS:
            amounts[name] = round(1000 * quantity_to_float(quantity))
    return amounts
