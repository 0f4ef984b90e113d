"""Measures whether the nodes are short of CPU.

A node can lack CPU for two reasons. Its own quota *throttles* it, which `CpuProbe` measures along
with its use. Or its core runs something else, which `core_wait_probe` and `idle_cpu_probe` show on
kind. Each value is the change of the kernel's counters between two samples.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.nodes import CpuCounters, CpuStalls
from lab.core.protocols import Probe, Reading
from lab.probes.polling import FIRST_READING, SimpleProbe, missing, reason
from lab.probes.snapshots import CounterChange, CounterTracker

INTERVAL_S = 2.0
"""CPU time has steps of 10 ms, so the error for one core is 0.5 %. The interval also covers 20
scheduler periods of 100 ms, so the throttled share has steps of 5 %."""
CPU_SERIES = ("node_cpu_cores", "system_services_cpu_cores", "node_throttled_ratio")
CORE_WAIT_SERIES = "node_core_wait_ratio"
IDLE_SERIES = "host_idle_ratio"
COUNTERS_RESET = "its counters were reset"


@dataclass(slots=True)
class CpuProbe:
    """Measures the cores used by each node and by its system services, and its throttling.

    The counters come from cgroups, because Docker's statistics cost a hundred times as much CPU.
    """

    nodes: Sequence[str]
    read_counters: Callable[[str], CpuCounters]
    clock: Clock
    interval_s: float = INTERVAL_S
    timeout_s: float = 5.0
    name: str = "node_cpu"
    _tracker: CounterTracker[CpuCounters] = field(init=False)

    def __post_init__(self) -> None:
        self._tracker = CounterTracker(self.clock)

    def sample(self) -> Sequence[Reading]:
        return [reading for node in self.nodes for reading in self._sample_node(node)]

    def _sample_node(self, node: str) -> list[Reading]:
        try:
            change = self._tracker.read_change(node, partial(self.read_counters, node))
        except Unavailable as error:
            return missing(CPU_SERIES, node, reason(error))

        if change is None:
            return missing(CPU_SERIES, node, FIRST_READING)
        return _cpu_readings(node, change.before, change.now, change.elapsed_s)


def _cpu_readings(
    node: str, before: CpuCounters, now: CpuCounters, elapsed_s: float
) -> list[Reading]:
    used_s = now.used_s - before.used_s
    periods = now.periods - before.periods
    if used_s < 0 or periods < 0:
        return missing(CPU_SERIES, node, COUNTERS_RESET)

    throttled_periods = now.throttled_periods - before.throttled_periods
    throttled_ratio = throttled_periods / periods if periods else 0.0
    return [
        Reading("node_cpu_cores", node, round(used_s / elapsed_s, 4)),
        _system_services_reading(node, before, now, elapsed_s),
        Reading("node_throttled_ratio", node, round(throttled_ratio, 4)),
    ]


def _system_services_reading(
    node: str, before: CpuCounters, now: CpuCounters, elapsed_s: float
) -> Reading:
    """Return the cores used by a node's kubelet and container runtime."""
    series = "system_services_cpu_cores"

    if before.services_used_s is not None or now.services_used_s is not None:
        services_s = _increase(before.services_used_s, now.services_used_s)
        if services_s is None:
            why = "the CPU use of its kubelet and runtime is not known"
            return Reading(series, node, None, why)
    else:
        # The services have no counter on kind, where a node runs only them and the pods.
        pods_s = _increase(before.pods_used_s, now.pods_used_s)
        if pods_s is None:
            return Reading(series, node, None, "the CPU use of its pods is not known")
        services_s = max(0.0, now.used_s - before.used_s - pods_s)

    return Reading(series, node, round(services_s / elapsed_s, 4))


def _increase(before: float | None, now: float | None) -> float | None:
    """Return how much a counter has grown, or None if it was missing or reset."""
    if before is None or now is None or now < before:
        return None
    return now - before


def core_wait_probe(nodes: Sequence[str], read: Callable[[str], CpuStalls], clock: Clock) -> Probe:
    """Return a probe of the share of time in which each node waited while its core ran other work.

    That is the time in which the node had work but ran none, less its throttled time. The share is
    below 0.1 on a node that only its cap throttles, and above 0.4 on one that other work starves.
    Throttling that overlaps, on several cores or in several containers, makes it too low.

    A kernel without pressure stall information (PSI) gives no samples.
    """
    tracker: CounterTracker[CpuStalls] = CounterTracker(clock)
    # Only an earlier read shows that the kernel has PSI, and so that a value is missing.
    nodes_with_psi: set[str] = set()

    def read_stalls(node: str) -> CpuStalls:
        stalls = read(node)
        if stalls.stalled_s is not None:
            nodes_with_psi.add(node)
        return stalls

    def sample_node(node: str) -> list[Reading]:
        try:
            reading = _core_wait_reading(
                node, tracker.read_change(node, partial(read_stalls, node))
            )
        except Unavailable as error:
            reading = Reading(CORE_WAIT_SERIES, node, None, reason(error))
        return [reading] if node in nodes_with_psi else []

    def sample() -> list[Reading]:
        return [reading for node in nodes for reading in sample_node(node)]

    return SimpleProbe("core_wait", INTERVAL_S, timeout_s=5.0, sample=sample)


def _core_wait_reading(node: str, change: CounterChange[CpuStalls] | None) -> Reading:
    if change is None:
        return Reading(CORE_WAIT_SERIES, node, None, FIRST_READING)

    stalled_s = _increase(change.before.stalled_s, change.now.stalled_s)
    if stalled_s is None:
        return Reading(CORE_WAIT_SERIES, node, None, COUNTERS_RESET)

    # A node stalls when it has work and runs none of it. What remains without the throttled time is
    # the wait for a core. That is too low if several cores or containers were throttled at once.
    throttled_s = sum(
        total_s - change.before.throttled_s.get(cgroup, 0.0)
        for cgroup, total_s in change.now.throttled_s.items()
    )
    waited_s = max(0.0, stalled_s - throttled_s)
    share = min(1.0, waited_s / change.elapsed_s)
    return Reading(CORE_WAIT_SERIES, node, round(share, 3))


def idle_cpu_probe(
    read_counters: Callable[[], Mapping[str, Sequence[float]]], pinned_cores: Iterable[int]
) -> Probe:
    """Return a probe of the idle share of the whole machine (`host`) and of single cores (`cpu0`).

    Args:
        read_counters: returns the idle and the total CPU seconds by the names of /proc/stat, as in
            `{"cpu": (70.0, 200.0), "cpu0": (30.0, 100.0)}`.
        pinned_cores: the cores that nodes are pinned to. Such a node cannot use other idle cores.
    """
    targets_by_name = {"cpu": "host"}
    for core in sorted(pinned_cores):
        targets_by_name[f"cpu{core}"] = f"cpu{core}"
    previous: dict[str, Sequence[float]] = {}

    def sample() -> list[Reading]:
        try:
            counters = read_counters()
        except Unavailable as error:
            why = reason(error)
            return [Reading(IDLE_SERIES, target, None, why) for target in targets_by_name.values()]

        readings = [
            _idle_reading(target, previous.get(name), counters.get(name))
            for name, target in targets_by_name.items()
        ]
        previous.update(counters)
        return readings

    return SimpleProbe("idle_cpu", INTERVAL_S, timeout_s=INTERVAL_S, sample=sample)


def _idle_reading(
    target: str, before: Sequence[float] | None, now: Sequence[float] | None
) -> Reading:
    if before is not None and now is not None:
        idle_before_s, total_before_s = before
        idle_s, total_s = now
        if total_s > total_before_s:
            share = max(0.0, idle_s - idle_before_s) / (total_s - total_before_s)
            return Reading(IDLE_SERIES, target, round(share, 3))
    return Reading(IDLE_SERIES, target, None, FIRST_READING)
