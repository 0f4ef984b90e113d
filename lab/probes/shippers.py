"""Measures the resources that any log shipper, such as Filebeat, uses, without asking it.

The API says which containers belong to a shipper, and how often they were restarted or killed. The
cgroups of those containers give their CPU, memory and disk use.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from functools import partial

from lab.adapters.kube import KubeCollection, Object
from lab.agent.usage import Usage
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.nodes import Nodes
from lab.core.protocols import Emit, Reading
from lab.logs.containers import ShipperContainer, shipper_containers
from lab.logs.table import Shipper
from lab.probes.polling import FIRST_READING, missing, reason
from lab.probes.reflector import Reflector
from lab.probes.snapshots import CounterTracker

NODE_CPU_SERIES = "sidecar_cpu_cores"
USAGE_SERIES = (
    "shipper_cpu_cores",
    "shipper_memory_bytes",
    "shipper_disk_bytes",
    "shipper_restarts_total",
    "shipper_oom_kills_total",
)


class ShipperWatch(Reflector):
    """Caches the shippers' containers. Its totals include the containers of pods that are gone.

    The watch's thread writes in `replace` and `apply`, while the probe's thread reads, without a
    lock. A loop over a collection raises if another thread resizes it. So each reader first copies
    the collection with `list`, which is atomic under CPython's global interpreter lock.
    """

    name = "shippers"

    def __init__(self, source: KubeCollection) -> None:
        super().__init__(source)
        self._containers_by_pod: dict[str, list[ShipperContainer]] = {}
        self._restarts_by_shipper_and_pod: dict[tuple[str, str], int] = {}
        self._oom_kills: set[tuple[str, str]] = set()  # Each is a shipper and a container id.

    def containers(self) -> list[ShipperContainer]:
        """Return the shippers' containers in all pods that exist."""
        per_pod = list(self._containers_by_pod.values())
        return [container for containers in per_pod for container in containers]

    def restarts(self, shipper: str) -> int:
        restarts = list(self._restarts_by_shipper_and_pod.items())
        return sum(count for (name, _), count in restarts if name == shipper)

    def oom_kills(self, shipper: str) -> int:
        """Return how often a shipper's containers were killed for exceeding their memory limit."""
        return sum(name == shipper for name, _ in list(self._oom_kills))

    def replace(self, objects: Iterable[Object], emit: Emit) -> None:  # noqa: ARG002
        self._containers_by_pod = {
            pod["metadata"]["name"]: self._record_containers(pod) for pod in objects
        }

    def apply(self, change: str, item: Object, emit: Emit) -> None:  # noqa: ARG002
        pod = item["metadata"]["name"]
        # A deleted pod is recorded too, because its last state may show a restart or an OOM kill.
        self._containers_by_pod[pod] = self._record_containers(item)
        if change == "DELETED":
            del self._containers_by_pod[pod]

    def _record_containers(self, pod: Object) -> list[ShipperContainer]:
        """Note the restarts and OOM kills of the shippers' containers in a pod, and return them."""
        containers = list(shipper_containers([pod]))
        for container in containers:
            self._restarts_by_shipper_and_pod[container.shipper, container.pod] = container.restarts
            if container.last_exit.get("reason") == "OOMKilled":
                self._oom_kills.add((container.shipper, container.last_exit.get("containerID", "")))
        return containers


@dataclass(frozen=True, slots=True)
class _ContainerUsage:
    shipper: str
    cores: float
    memory_bytes: int | None
    disk_bytes: int | None


@dataclass(frozen=True, slots=True)
class _NodeUsage:
    """Holds the usage of the shippers' containers on one node, or the reason why it is unknown."""

    node: str
    containers: Sequence[_ContainerUsage] = ()
    problem: str | None = None

    def cpu_reading(self) -> Reading:
        if self.problem:
            return Reading(NODE_CPU_SERIES, self.node, None, self.problem)
        cores = sum((container.cores for container in self.containers), start=0.0)
        return Reading(NODE_CPU_SERIES, self.node, round(cores, 4))


@dataclass(slots=True)
class ShipperUsageProbe:
    """Measures `USAGE_SERIES` for each shipper, and the CPU use of all shippers on each node.

    A shipper's CPU use is the sum over its containers. Memory and disk are those of the largest.
    """

    shippers: Sequence[Shipper]
    app_nodes: Sequence[str]
    watch: ShipperWatch
    nodes: Nodes
    clock: Clock
    interval_s: float = 2.0
    timeout_s: float = 5.0
    name: str = "shippers"
    _tracker: CounterTracker[dict[str, Usage]] = field(init=False)

    def __post_init__(self) -> None:
        self._tracker = CounterTracker(self.clock)

    def sample(self) -> Sequence[Reading]:
        problem = self.watch.problem
        if problem:
            self._tracker.clear()
            per_node = [Reading(NODE_CPU_SERIES, node, None, problem) for node in self.app_nodes]
            return self._missing_usage(problem) + per_node

        node_usages = [self._measure_node(node) for node in self.app_nodes]
        readings = [usage.cpu_reading() for usage in node_usages]

        # A shipper's figures need all nodes.
        containers: list[_ContainerUsage] = []
        for usage in node_usages:
            if usage.problem:
                return readings + self._missing_usage(usage.problem)
            containers += usage.containers

        for shipper in self.shippers:
            readings += self._shipper_readings(shipper.name, containers)
        return readings

    def _measure_node(self, node: str) -> _NodeUsage:
        shipper_by_cgroup = self._shippers_by_cgroup(node)
        read = partial(self.nodes.cgroup_usage, node, list(shipper_by_cgroup))
        try:
            change = self._tracker.read_change(node, read)
        except Unavailable as error:
            return _NodeUsage(node, problem=reason(error))
        if change is None:
            return _NodeUsage(node, problem=FIRST_READING)

        containers = []
        for cgroup, usage in change.now.items():
            cpu_s, memory_bytes, disk_bytes = usage
            # A new container counts from its first reading.
            cpu_before_s, _, _ = change.before.get(cgroup, usage)
            cores = max(0.0, cpu_s - cpu_before_s) / change.elapsed_s
            shipper = shipper_by_cgroup[cgroup]
            containers.append(_ContainerUsage(shipper, cores, memory_bytes, disk_bytes))
        return _NodeUsage(node, containers)

    def _shippers_by_cgroup(self, node: str) -> dict[str, str]:
        """Map each container id on a node, and each systemd service, to the name of its shipper."""
        shipper_by_cgroup = {}
        for container in self.watch.containers():
            if container.node == node and container.id:
                shipper_by_cgroup[container.id] = container.shipper
        for shipper in self.shippers:
            if shipper.service:
                shipper_by_cgroup[shipper.service] = shipper.name
        return shipper_by_cgroup

    def _shipper_readings(
        self, shipper: str, all_containers: Iterable[_ContainerUsage]
    ) -> list[Reading]:
        containers = [container for container in all_containers if container.shipper == shipper]
        cores = sum(container.cores for container in containers)
        memory_sizes = [container.memory_bytes for container in containers]
        disk_sizes = [container.disk_bytes for container in containers]
        return [
            Reading("shipper_cpu_cores", shipper, round(cores, 4)),
            _largest_size_reading("shipper_memory_bytes", shipper, memory_sizes),
            _largest_size_reading("shipper_disk_bytes", shipper, disk_sizes),
            Reading("shipper_restarts_total", shipper, self.watch.restarts(shipper)),
            Reading("shipper_oom_kills_total", shipper, self.watch.oom_kills(shipper)),
        ]

    def _missing_usage(self, why: str) -> list[Reading]:
        readings = []
        for shipper in self.shippers:
            readings += missing(USAGE_SERIES, shipper.name, why)
        return readings


def _largest_size_reading(series: str, shipper: str, sizes: Iterable[int | None]) -> Reading:
    known_sizes = [size for size in sizes if size is not None]
    if not known_sizes:
        return Reading(series, shipper, None, "no container to measure")
    return Reading(series, shipper, max(known_sizes))
