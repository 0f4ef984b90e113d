"""Links 2 and 3: CPU use and throttling of the nodes, latency of their runtimes, age of their leases, and their Ready condition."""

import itertools
import math
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime

from lab.adapters.kube import KubeCollection, Object
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.nodes import CpuCounters
from lab.core.protocols import Emit, Probe, Reading
from lab.probes.ask import FIRST_READING, SimpleProbe, measured, paced, reason
from lab.probes.reflector import Reflector


@dataclass(slots=True)
class CpuProbe:
    """Cores used by each node and by its system services, and the share of scheduling periods in which it was throttled.

    Read from control groups, because the engine's counters cost a hundred times the CPU.

    Args:
        nodes: names.
        read: reads the counters of a node.
        interval_s: chosen: 20 periods of 100 ms, so the share has steps of 5 %.
        timeout_s: only reads files.
    """

    nodes: Sequence[str]
    read: Callable[[str], CpuCounters]
    clock: Clock
    interval_s: float = 2.0
    timeout_s: float = 5.0
    name: str = "node_cpu"
    _last: dict[str, tuple[float, CpuCounters]] = field(default_factory=dict)

    def sample(self) -> Sequence[Reading]:
        """`node_cpu_cores`, `system_services_cpu_cores`, `node_throttled_ratio` of each node."""
        return [reading for node in self.nodes for reading in self._of(node)]

    def _of(self, node: str) -> list[Reading]:
        try:
            now = self.clock.now_s(), self.read(node)
        except Unavailable as error:
            self._last.pop(node, None)
            return _no_cpu(node, reason(error))
        last, self._last[node] = self._last.get(node), now
        if last is None:
            return _no_cpu(node, FIRST_READING)
        return _cpu(node, last, now)


def _no_cpu(node: str, why: str) -> list[Reading]:
    return [Reading(series, node, None, why) for series in ("node_cpu_cores", "system_services_cpu_cores", "node_throttled_ratio")]


def _cpu(node: str, last: tuple[float, CpuCounters], now: tuple[float, CpuCounters]) -> list[Reading]:
    elapsed_s = now[0] - last[0]
    used_s = now[1].used_s - last[1].used_s
    periods = now[1].periods - last[1].periods
    if elapsed_s <= 0 or used_s < 0 or periods < 0:
        return _no_cpu(node, "its counters were reset")
    stopped = now[1].throttled_periods - last[1].throttled_periods
    return [
        Reading("node_cpu_cores", node, round(used_s / elapsed_s, 4)),
        _services(node, used_s, elapsed_s, last[1].pods_used_s, now[1].pods_used_s),
        Reading("node_throttled_ratio", node, round(stopped / periods, 4) if periods else 0.0),
    ]


def _services(node: str, used_s: float, elapsed_s: float, last_s: float | None, now_s: float | None) -> Reading:
    """What the node used and its pods did not."""
    if last_s is None or now_s is None or now_s < last_s:
        return Reading("system_services_cpu_cores", node, None, "the CPU use of its pods is not known")
    return Reading("system_services_cpu_cores", node, round(max(0.0, used_s - (now_s - last_s)) / elapsed_s, 4))


class NodeWatch(Reflector):
    """Ready condition of each node; emits the first state and every change."""

    name = "nodes"

    def __init__(self, source: KubeCollection) -> None:
        super().__init__(source)
        self._ready: dict[str, str] = {}

    def ready(self) -> dict[str, str]:
        """Node name to "True", "False" or "Unknown"."""
        return dict(self._ready)

    def replace(self, objects: Iterable[Object], emit: Emit) -> None:
        """Take over a fresh list."""
        listed = list(objects)
        for gone in self._ready.keys() - {item["metadata"]["name"] for item in listed}:
            del self._ready[gone]
        for item in listed:
            self.apply("MODIFIED", item, emit)

    def apply(self, change: str, item: Object, emit: Emit) -> None:
        """Take over one node."""
        name = item["metadata"]["name"]
        if change == "DELETED":
            self._ready.pop(name, None)
            return
        conditions = item.get("status", {}).get("conditions", ())
        condition = next((entry for entry in conditions if entry["type"] == "Ready"), {"status": "Unknown"})
        ready = str(condition["status"])
        if self._ready.get(name) != ready:
            self._ready[name] = ready
            why = {"message": condition["message"]} if ready != "True" and condition.get("message") else {}
            emit("node", {"node": name, "ready": ready, **why})


class LeaseWatch(Reflector):
    """When each kubelet last renewed its lease."""

    name = "leases"

    def __init__(self, source: KubeCollection) -> None:
        super().__init__(source)
        self._renewed: dict[str, datetime] = {}

    def renewed(self) -> dict[str, datetime]:
        """Node name to the time of its last renewal."""
        return dict(self._renewed)

    def replace(self, objects: Iterable[Object], emit: Emit) -> None:
        """Take over a fresh list."""
        self._renewed = {}
        for item in objects:
            self.apply("ADDED", item, emit)

    def apply(self, change: str, item: Object, emit: Emit) -> None:  # noqa: ARG002  a lease is sampled, not emitted
        """Take over one lease."""
        renewed = item["spec"].get("renewTime")
        if change == "DELETED" or renewed is None:
            self._renewed.pop(item["metadata"]["name"], None)
        else:
            self._renewed[item["metadata"]["name"]] = datetime.fromisoformat(renewed).astimezone(UTC)


def node_health(nodes: NodeWatch, leases: Sequence[LeaseWatch], clock: Clock) -> Probe:
    """The number of nodes that are not Ready, and the age of each lease by the nodes' `clock`. Interval chosen: leases are renewed every 2 s."""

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


def runtime_latency(nodes: Sequence[str], answer_s: Callable[[str, float], float]) -> Probe:
    """Latency of each node's container runtime, one node after the other; `answer_s` measures it, given a node and a time-out.

    The question needs very little CPU, so whatever exceeds a few milliseconds is time spent waiting for the CPU. A round of 4 s chosen: a
    starving node is measured three times in its grace period. Time-out chosen: after it a kubelet considers its runtime broken.
    """
    turns, interval_s, timeout_s = itertools.cycle(nodes), 4.0 / len(nodes), 10.0

    def ask() -> list[Reading]:
        node = next(turns)
        return [measured("cri_latency_ms", node, lambda: answer_s(node, timeout_s) * 1000)]

    return paced("cri", ask, interval_s=interval_s, timeout_s=timeout_s, most=math.ceil(timeout_s / interval_s))
