"""Measures any shipper from outside: its backlog from Kafka's topic, and its resources from its containers' cgroups and the API."""

import contextlib
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from lab.adapters.kube import KubeCollection, Object
from lab.core.clock import Clock
from lab.core.errors import LabError, Unavailable
from lab.core.nodes import Nodes
from lab.core.protocols import Emit, Reading
from lab.logs.arrivals import TopicFollower
from lab.logs.containers import ShipperContainer, shipper_containers
from lab.logs.table import Shipper
from lab.logs.tally import parse_tallies
from lab.probes.pods import PodWatch
from lab.probes.polling import FIRST_READING, Poller, missing, reason
from lab.probes.reflector import Reflector

USAGE_SERIES = ("shipper_cpu_cores", "shipper_memory_bytes", "shipper_disk_bytes", "shipper_restarts_total", "shipper_oom_kills_total")
TOPIC_POLL_TIMEOUT_S = 10.0


class ShipperWatch(Reflector):
    """Follows the shippers' containers, and counts their restarts and OOM kills, including those in pods that are gone."""

    name = "shippers"

    def __init__(self, source: KubeCollection) -> None:
        super().__init__(source)
        self._by_pod: dict[str, list[ShipperContainer]] = {}
        self._restarts: dict[tuple[str, str], int] = {}
        self._oom_kills: set[tuple[str, str]] = set()

    def containers(self) -> list[ShipperContainer]:
        """Return the containers of all pods that exist."""
        return [container for containers in list(self._by_pod.values()) for container in containers]

    def restarts(self, shipper: str) -> int:
        """Return how often containers of this shipper were restarted."""
        return sum(count for (name, _), count in list(self._restarts.items()) if name == shipper)

    def oom_kills(self, shipper: str) -> int:
        """Return how often containers of this shipper were killed for exceeding their memory limit."""
        return sum(name == shipper for name, _ in list(self._oom_kills))

    def replace(self, objects: Iterable[Object], emit: Emit) -> None:  # noqa: ARG002
        self._by_pod = {pod["metadata"]["name"]: self._record_pod(pod) for pod in objects}

    def apply(self, change: str, item: Object, emit: Emit) -> None:  # noqa: ARG002
        self._by_pod[item["metadata"]["name"]] = self._record_pod(item)
        if change == "DELETED":
            del self._by_pod[item["metadata"]["name"]]

    def _record_pod(self, pod: Object) -> list[ShipperContainer]:
        containers = list(shipper_containers([pod]))
        for container in containers:
            self._restarts[container.shipper, container.pod] = container.restarts
            if container.last_exit.get("reason") == "OOMKilled":
                self._oom_kills.add((container.shipper, container.last_exit.get("containerID", "")))
        return containers


@dataclass(slots=True)
class BacklogProbe:
    """Compares the lines that the pods have written with those that have arrived in Kafka.

    A pod's backlog is what it wrote after its latest line in the topic, so dropped lines do not count. The backlogs of several shippers
    are added. The topics are read in another thread, because a frozen broker blocks that for many seconds.
    """

    app_nodes: Sequence[str]
    watch: PodWatch
    nodes: Nodes
    topics: TopicFollower
    interval_s: float = 1.0
    timeout_s: float = 1.0
    name: str = "backlog"
    _polling: Poller = field(default_factory=lambda: Poller(1, 0.5))

    def sample(self) -> Sequence[Reading]:
        """Return the backlog of each node and of the worst pod, the written lines, and the undelivered lines of each shipper."""
        if self.watch.problem:
            return self._missing_backlog(self.watch.problem)
        try:
            counted = parse_tallies(self.nodes.read_counter_files())
        except Unavailable as error:
            return self._missing_backlog(reason(error))
        written = {pod: tally.written_lines for pod, tally in counted.items()}
        self.topics.record_checkpoint(written)
        self._polling.poll(self._poll_topics, self.name)
        line_bytes = sum(tally.written_bytes for tally in counted.values()) / max(1, sum(written.values()))
        running = {pod.name: pod.node for pod in self.watch.pods() if pod.phase not in ("Succeeded", "Failed") and pod.name in written}
        by_node: Counter[str] = Counter()
        worst, readings = 0, [Reading("log_written_lines", "lab", sum(written.values()))]
        for shipper, arrivals in self.topics.arrivals.items():
            for pod, node in running.items():
                behind = max(0, written[pod] - arrivals.highest_number(pod))
                by_node[node] += behind
                worst = max(worst, behind)
            undelivered = sum(max(0, written[pod] - arrivals.distinct[pod]) for pod in running)
            readings.append(Reading("shipper_undelivered_lines", shipper, max(0, undelivered - arrivals.unread_lines())))
        readings += [Reading("log_backlog_bytes", node, round(by_node[node] * line_bytes)) for node in self.app_nodes]
        return [*readings, Reading("log_backlog_bytes_max", "pod-max", round(worst * line_bytes))]

    def _poll_topics(self) -> list[Reading]:
        with contextlib.suppress(LabError):  # Nothing arrives while Kafka is away. The count at the end reports a lasting error.
            self.topics.poll(TOPIC_POLL_TIMEOUT_S)
        return []

    def _missing_backlog(self, why: str) -> list[Reading]:
        return [
            *(Reading("log_backlog_bytes", node, None, why) for node in self.app_nodes),
            Reading("log_backlog_bytes_max", "pod-max", None, why),
        ]


@dataclass(slots=True)
class ShipperUsageProbe:
    """Measures the CPU of each shipper over all its containers, and the memory and disk of its largest container."""

    shippers: Sequence[Shipper]
    app_nodes: Sequence[str]
    watch: ShipperWatch
    nodes: Nodes
    clock: Clock
    interval_s: float = 2.0
    timeout_s: float = 5.0
    name: str = "shippers"
    _last: dict[str, tuple[float, Mapping[str, float]]] = field(default_factory=dict)

    def sample(self) -> Sequence[Reading]:
        """Return `USAGE_SERIES` for each shipper, and `sidecar_cpu_cores` for each node."""
        if self.watch.problem:
            self._last.clear()
            return [
                *self._missing_usage(self.watch.problem),
                *(Reading("sidecar_cpu_cores", n, None, self.watch.problem) for n in self.app_nodes),
            ]
        usage: defaultdict[str, list[tuple[float, float | None, float | None]]] = defaultdict(list)
        readings = [self._read_node_usage(node, usage) for node in self.app_nodes]
        if why := next((reading.reason for reading in readings if reading.value is None), None):
            return [*readings, *self._missing_usage(why)]
        for name in (shipper.name for shipper in self.shippers):
            memory, disk = (max((size for row in usage[name] if (size := row[column]) is not None), default=None) for column in (1, 2))
            values = (round(sum(row[0] for row in usage[name]), 4), memory, disk, self.watch.restarts(name), self.watch.oom_kills(name))
            readings += [
                Reading(series, name, value, "no container to measure" if value is None else None)
                for series, value in zip(USAGE_SERIES, values, strict=True)
            ]
        return readings

    def _read_node_usage(self, node: str, usage: defaultdict[str, list[tuple[float, float | None, float | None]]]) -> Reading:
        """Add the cores, memory and disk of each container on the node to `usage`, and return the node's CPU reading."""
        owners = {container.id: container.shipper for container in self.watch.containers() if container.node == node and container.id}
        owners |= {shipper.service: shipper.name for shipper in self.shippers if shipper.service}
        last = self._last.pop(node, None)
        try:
            cgroups = self.nodes.cgroup_usage(node, list(owners))
        except Unavailable as error:
            return Reading("sidecar_cpu_cores", node, None, reason(error))
        now_s = self.clock.now_s()
        self._last[node] = now_s, {name: used_s for name, (used_s, _, _) in cgroups.items()}
        if last is None or now_s <= last[0]:
            return Reading("sidecar_cpu_cores", node, None, FIRST_READING)
        total = 0.0
        for name, (used_s, memory, disk) in cgroups.items():
            cores = max(0.0, used_s - last[1].get(name, used_s)) / (now_s - last[0])  # A new container counts from its first reading.
            usage[owners[name]].append((cores, memory, disk))
            total += cores
        return Reading("sidecar_cpu_cores", node, round(total, 4))

    def _missing_usage(self, why: str) -> list[Reading]:
        return [reading for shipper in self.shippers for reading in missing(USAGE_SERIES, shipper.name, why)]
