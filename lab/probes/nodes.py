"""Measures links 2 and 3: the nodes' CPU use and throttling, runtime latency, lease age and Ready condition.

On kind it also measures how much CPU the machine has left.
"""

import itertools
import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime

from lab.adapters.kube import KubeCollection, Object
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.nodes import CpuCounters, CpuStalls
from lab.core.protocols import Emit, Probe, Reading
from lab.probes.polling import FIRST_READING, SimpleProbe, measured, polling_probe, reason
from lab.probes.reflector import Reflector

SERIES = "host_idle_ratio"
CORE_WAIT_SERIES = "node_core_wait_ratio"
INTERVAL_S = 2.0
"""CPU time has steps of 10 ms, so the error for one core is 0.5 %."""


@dataclass(slots=True)
class CpuProbe:
    """Measures the cores used by each node and by its system services, and the share of periods in which the node was throttled.

    The counters come from cgroups, because Docker's statistics cost a hundred times as much CPU.

    Args:
        read: reads the counters of a node.
        interval_s: covers 20 periods of 100 ms, so the share has steps of 5 %.
    """

    nodes: Sequence[str]
    read: Callable[[str], CpuCounters]
    clock: Clock
    interval_s: float = 2.0
    timeout_s: float = 5.0
    name: str = "node_cpu"
    _last: dict[str, tuple[float, CpuCounters]] = field(default_factory=dict)

    def sample(self) -> Sequence[Reading]:
        """Return `node_cpu_cores`, `system_services_cpu_cores` and `node_throttled_ratio` of each node."""
        return [reading for node in self.nodes for reading in self._sample_node(node)]

    def _sample_node(self, node: str) -> list[Reading]:
        try:
            now = (self.clock.now_s(), self.read(node))
        except Unavailable as error:
            self._last.pop(node, None)
            return _missing_cpu_readings(node, reason(error))
        last, self._last[node] = self._last.get(node), now
        if last is None:
            return _missing_cpu_readings(node, FIRST_READING)
        return _cpu_readings(node, last, now)


def _missing_cpu_readings(node: str, why: str) -> list[Reading]:
    return [Reading(series, node, None, why) for series in ("node_cpu_cores", "system_services_cpu_cores", "node_throttled_ratio")]


def _cpu_readings(node: str, last: tuple[float, CpuCounters], now: tuple[float, CpuCounters]) -> list[Reading]:
    elapsed_s = now[0] - last[0]
    used_s = now[1].used_s - last[1].used_s
    periods = now[1].periods - last[1].periods
    if elapsed_s <= 0 or used_s < 0 or periods < 0:
        return _missing_cpu_readings(node, "its counters were reset")
    throttled = now[1].throttled_periods - last[1].throttled_periods
    return [
        Reading("node_cpu_cores", node, round(used_s / elapsed_s, 4)),
        _services_cpu_reading(node, elapsed_s, last[1], now[1]),
        Reading("node_throttled_ratio", node, round(throttled / periods, 4) if periods else 0.0),
    ]


def _services_cpu_reading(node: str, elapsed_s: float, last: CpuCounters, now: CpuCounters) -> Reading:
    """Return the CPU use of kubelet and runtime: from their own cgroups if the agent reports them, else as the node's less its pods'."""
    series = "system_services_cpu_cores"
    if (last.services_used_s, now.services_used_s) != (None, None):
        if last.services_used_s is None or now.services_used_s is None or now.services_used_s < last.services_used_s:
            return Reading(series, node, None, "the CPU use of its kubelet and runtime is not known")
        used_s = now.services_used_s - last.services_used_s
    elif last.pods_used_s is None or now.pods_used_s is None or now.pods_used_s < last.pods_used_s:
        return Reading(series, node, None, "the CPU use of its pods is not known")
    else:
        used_s = max(0.0, (now.used_s - last.used_s) - (now.pods_used_s - last.pods_used_s))
    return Reading(series, node, round(used_s / elapsed_s, 4))


def core_wait_probe(nodes: Sequence[str], read: Callable[[str], CpuStalls], clock: Clock) -> Probe:
    """Return a probe of the share of the time in which each node waited while its core ran something outside the node.

    That is the time in which the node had work and ran none of it, less the time in which its cap or a container's limit throttled it.
    Throttling that overlaps, on several cores or in several containers, makes the share too low. A kernel without PSI gives no samples.
    """
    previous: dict[str, tuple[float, float, Mapping[str, float]]] = {}

    def readings(node: str) -> list[Reading]:
        before = previous.pop(node, None)
        try:
            now = read(node)
        except Unavailable as error:
            return [Reading(CORE_WAIT_SERIES, node, None, reason(error))] if before else []
        if now.stalled_s is None:
            return []
        now_s = clock.now_s()
        previous[node] = (now_s, now.stalled_s, now.throttled_s)
        if before is None:
            return [Reading(CORE_WAIT_SERIES, node, None, FIRST_READING)]
        before_s, stalled_before_s, throttled_before_s = before
        if now_s <= before_s or now.stalled_s < stalled_before_s:
            return [Reading(CORE_WAIT_SERIES, node, None, "its counters were reset")]
        throttled_s = sum(seconds - throttled_before_s.get(group, 0.0) for group, seconds in now.throttled_s.items())
        waited_s = max(0.0, now.stalled_s - stalled_before_s - throttled_s)
        return [Reading(CORE_WAIT_SERIES, node, round(min(1.0, waited_s / (now_s - before_s)), 3))]

    return SimpleProbe("core_wait", INTERVAL_S, timeout_s=5.0, sample=lambda: [reading for node in nodes for reading in readings(node)])


class NodeWatch(Reflector):
    """Watches each node's Ready condition, and emits its first state and every change."""

    name = "nodes"

    def __init__(self, source: KubeCollection) -> None:
        super().__init__(source)
        self._ready: dict[str, str] = {}
        self._true_conditions: dict[str, set[str]] = {}

    def ready(self) -> dict[str, str]:
        """Return each node's Ready status: "True", "False" or "Unknown"."""
        return dict(self._ready)

    def count_with_condition(self, condition: str) -> int:
        """Return the number of nodes on which a condition such as MemoryPressure is true."""
        return sum(condition in self._true_conditions.get(name, ()) for name in self.ready())

    def replace(self, objects: Iterable[Object], emit: Emit) -> None:
        listed = list(objects)
        for gone in self._ready.keys() - {item["metadata"]["name"] for item in listed}:
            del self._ready[gone]
        for item in listed:
            self.apply("MODIFIED", item, emit)

    def apply(self, change: str, item: Object, emit: Emit) -> None:
        name = item["metadata"]["name"]
        if change == "DELETED":
            self._ready.pop(name, None)
            return
        conditions = item.get("status", {}).get("conditions", ())
        self._true_conditions[name] = {entry["type"] for entry in conditions if entry["status"] == "True"}
        condition = next((entry for entry in conditions if entry["type"] == "Ready"), {"status": "Unknown"})
        ready = str(condition["status"])
        if self._ready.get(name) != ready:
            self._ready[name] = ready
            why = {"message": condition["message"]} if ready != "True" and condition.get("message") else {}
            emit("node", {"node": name, "ready": ready, **why})


class LeaseWatch(Reflector):
    """Watches when each kubelet last renewed its lease."""

    name = "leases"

    def __init__(self, source: KubeCollection) -> None:
        super().__init__(source)
        self._renewed: dict[str, datetime] = {}

    def renewed(self) -> dict[str, datetime]:
        """Return the time of each node's last lease renewal."""
        return dict(self._renewed)

    def replace(self, objects: Iterable[Object], emit: Emit) -> None:
        self._renewed = {}
        for item in objects:
            self.apply("ADDED", item, emit)

    def apply(self, change: str, item: Object, emit: Emit) -> None:  # noqa: ARG002  # Leases are sampled, not emitted.
        renewed = item["spec"].get("renewTime")
        if change == "DELETED" or renewed is None:
            self._renewed.pop(item["metadata"]["name"], None)
        else:
            self._renewed[item["metadata"]["name"]] = datetime.fromisoformat(renewed).astimezone(UTC)


def node_health(nodes: NodeWatch, leases: Sequence[LeaseWatch], clock: Clock) -> Probe:
    """Return a probe of the number of NotReady nodes and the age of each lease, by the nodes' `clock`. Leases are renewed every 2 s."""

    def sample() -> list[Reading]:
        now, nodes_problem = clock.utc(), nodes.problem
        not_ready = sum(ready != "True" for ready in nodes.ready().values())
        gaps = [
            Reading("lease_gap_s", node, None if problem else round((now - renewed).total_seconds(), 3), problem)
            for watch, problem in [(watch, watch.problem) for watch in leases]
            for node, renewed in sorted(watch.renewed().items())
        ]
        return [Reading("nodes_not_ready", "cluster", None if nodes_problem else not_ready, nodes_problem), *gaps]

    return SimpleProbe("nodes", interval_s=1.0, timeout_s=1.0, sample=sample)


def node_pressure(nodes: NodeWatch) -> Probe:
    """Return a probe that counts the nodes whose kubelet reports memory or disk pressure."""
    conditions = {"nodes_memory_pressure": "MemoryPressure", "nodes_disk_pressure": "DiskPressure"}

    def sample() -> list[Reading]:
        problem = nodes.problem
        return [
            Reading(series, "cluster", None if problem else nodes.count_with_condition(name), problem)
            for series, name in conditions.items()
        ]

    return SimpleProbe("pressure", interval_s=2.0, timeout_s=1.0, sample=sample)


def runtime_latency(nodes: Sequence[str], answer_s: Callable[[str, float], float]) -> Probe:
    """Time each node's container runtime in rotation. `answer_s` makes one call, given a node and a time-out.

    The call needs very little CPU, so anything above a few milliseconds is time spent waiting for CPU. A round takes 4 s, so that a
    starving node is measured three times in its grace period. After the 10 s time-out, a kubelet considers its runtime broken.
    """
    rotation, interval_s, timeout_s = itertools.cycle(nodes), 4.0 / len(nodes), 10.0

    def measure() -> list[Reading]:
        node = next(rotation)
        return [measured("cri_latency_ms", node, lambda: answer_s(node, timeout_s) * 1000)]

    return polling_probe("cri", measure, interval_s=interval_s, timeout_s=timeout_s, max_in_flight=math.ceil(timeout_s / interval_s))


def idle_cpu_probe(read_counters: Callable[[], Mapping[str, Sequence[float]]], pinned_cores: Iterable[int]) -> Probe:
    """Return a probe of the idle share since its last sample, for the whole machine (`host`) and for each of these cores (`cpu0`).

    Args:
        read_counters: returns the idle and the total CPU seconds, by the names of /proc/stat.
        pinned_cores: lists the cores that nodes are pinned to. Such a node cannot use the idle time of other cores.
    """
    targets = {"cpu": "host", **{f"cpu{core}": f"cpu{core}" for core in sorted(pinned_cores)}}
    previous: dict[str, Sequence[float]] = {}

    def reading(name: str, now: Sequence[float] | None) -> Reading:
        before = previous.get(name)
        if before is None or now is None or now[1] <= before[1]:
            return Reading(SERIES, targets[name], None, FIRST_READING)
        return Reading(SERIES, targets[name], round(max(0.0, now[0] - before[0]) / (now[1] - before[1]), 3))

    def sample() -> list[Reading]:
        try:
            counters = read_counters()
        except Unavailable as error:
            return [Reading(SERIES, target, None, reason(error)) for target in targets.values()]
        readings = [reading(name, counters.get(name)) for name in targets]
        previous.update(counters)
        return readings

    return SimpleProbe("idle_cpu", interval_s=INTERVAL_S, timeout_s=INTERVAL_S, sample=sample)
