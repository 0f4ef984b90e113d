"""Measures the nodes' health as the API server sees it.

Each kubelet renews a *lease* every 2 s, as its heartbeat. The time since the last renewal is the
*lease gap*. Once the gap exceeds the grace period, Kubernetes sets the node's Ready condition to
Unknown.
"""

from collections.abc import Iterable, Sequence
from datetime import UTC, datetime

from lab.adapters.kube import KubeCollection, Object
from lab.core.clock import Clock
from lab.core.protocols import Emit, Probe, Reading
from lab.probes.polling import SimpleProbe
from lab.probes.reflector import Reflector, cached_reading

PRESSURE_CONDITIONS_BY_SERIES = {
    "nodes_memory_pressure": "MemoryPressure",
    "nodes_disk_pressure": "DiskPressure",
}


class NodeWatch(Reflector):
    """Emits a `node` event with each node's first Ready status, and with every change of it."""

    name = "nodes"

    def __init__(self, source: KubeCollection) -> None:
        super().__init__(source)
        self._ready_by_node: dict[str, str] = {}
        self._true_conditions_by_node: dict[str, set[str]] = {}

    def ready(self) -> dict[str, str]:
        """Return each node's Ready status: "True", "False" or "Unknown"."""
        return dict(self._ready_by_node)

    def count_with_condition(self, condition: str) -> int:
        """Return the number of nodes on which a condition such as MemoryPressure is true."""
        true_conditions = self._true_conditions_by_node
        return sum(condition in true_conditions.get(node, ()) for node in self.ready())

    def replace(self, objects: Iterable[Object], emit: Emit) -> None:
        items = list(objects)
        listed_nodes = {item["metadata"]["name"] for item in items}
        for node in self._ready_by_node.keys() - listed_nodes:
            del self._ready_by_node[node]

        for item in items:
            self.apply("MODIFIED", item, emit)

    def apply(self, change: str, item: Object, emit: Emit) -> None:
        node = item["metadata"]["name"]
        if change == "DELETED":
            self._ready_by_node.pop(node, None)
            return

        conditions = item.get("status", {}).get("conditions", ())
        true_conditions = {entry["type"] for entry in conditions if entry["status"] == "True"}
        self._true_conditions_by_node[node] = true_conditions

        ready_condition = _ready_condition(conditions)
        ready = str(ready_condition["status"])
        if self._ready_by_node.get(node) == ready:
            return
        self._ready_by_node[node] = ready

        fields = {"node": node, "ready": ready}
        if ready != "True" and ready_condition.get("message"):
            fields["message"] = ready_condition["message"]
        emit("node", fields)


def _ready_condition(conditions: Iterable[Object]) -> Object:
    for condition in conditions:
        if condition["type"] == "Ready":
            return condition
    return {"status": "Unknown"}


class LeaseWatch(Reflector):
    """Caches when each kubelet last renewed its lease. It emits no events."""

    name = "leases"

    def __init__(self, source: KubeCollection) -> None:
        super().__init__(source)
        self._renewals: dict[str, datetime] = {}

    def renewals(self) -> dict[str, datetime]:
        """Return a copy of the cache, which the watch's thread keeps changing."""
        return dict(self._renewals)

    def replace(self, objects: Iterable[Object], emit: Emit) -> None:
        self._renewals = {}
        for item in objects:
            self.apply("ADDED", item, emit)

    def apply(self, change: str, item: Object, emit: Emit) -> None:  # noqa: ARG002
        node = item["metadata"]["name"]
        renewed_at = item["spec"].get("renewTime")
        if change == "DELETED" or renewed_at is None:
            self._renewals.pop(node, None)
        else:
            self._renewals[node] = datetime.fromisoformat(renewed_at).astimezone(UTC)


def node_health(node_watch: NodeWatch, lease_watches: Sequence[LeaseWatch], clock: Clock) -> Probe:
    """Return a probe of `nodes_not_ready` and of each node's `lease_gap_s`.

    `clock` must agree with the nodes' clocks, because the kubelets date their own renewals.
    """

    def sample() -> list[Reading]:
        now = clock.utc()
        problem = node_watch.problem
        not_ready_count = sum(ready != "True" for ready in node_watch.ready().values())
        readings = [cached_reading("nodes_not_ready", "cluster", not_ready_count, problem)]

        for lease_watch in lease_watches:
            problem = lease_watch.problem
            for node, renewed_at in sorted(lease_watch.renewals().items()):
                gap_s = round((now - renewed_at).total_seconds(), 3)
                readings.append(cached_reading("lease_gap_s", node, gap_s, problem))
        return readings

    return SimpleProbe("nodes", interval_s=1.0, timeout_s=1.0, sample=sample)


def node_pressure(node_watch: NodeWatch) -> Probe:
    """Return a probe that counts the nodes whose kubelet reports memory or disk pressure."""

    def sample() -> list[Reading]:
        problem = node_watch.problem
        return [
            cached_reading(series, "cluster", node_watch.count_with_condition(condition), problem)
            for series, condition in PRESSURE_CONDITIONS_BY_SERIES.items()
        ]

    return SimpleProbe("pressure", interval_s=2.0, timeout_s=1.0, sample=sample)
