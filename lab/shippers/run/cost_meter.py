"""Measures what one shipper costs on the node of one scenario, and whether the machine had CPU to spare for it."""

from dataclasses import dataclass, field
from itertools import pairwise

from lab.core.nodes import MachineCpu
from lab.shippers.results import Cost
from lab.shippers.testbed import ContainerUsage

BURST_WINDOW_S = 3.0
"""A burst is the highest average over this time. A shorter one would depend on the moments of the readings."""
WINDOW_S = 5.0
SPARE_SHARE_MIN = 0.05
"""With less CPU to spare, the lab's processes wait for a core most of the time."""
SATURATED_S_MIN = 30.0
"""Starting pods and sending a backlog use all the CPU for a moment on any machine."""
SATURATED_SHARE_MAX = 0.1
"""A machine had CPU to spare in a period if it was saturated for at most this share of it. Restarts on other nodes take about that."""


@dataclass(slots=True)
class CostMeter:
    """Collects readings of a shipper's container, which may be replaced in the meantime."""

    _cpu_s: list[tuple[float, float]] = field(default_factory=list)
    _last: ContainerUsage | None = None
    _memory_bytes: int | None = None
    _disk_bytes: int | None = None

    def add(self, at_s: float, usage: ContainerUsage) -> None:
        """Add a reading. A new container counts from its first one, so its start is no burst."""
        used_s = usage.cpu_s - self._last.cpu_s if self._last and self._last.container_id == usage.container_id else 0.0
        self._cpu_s.append((at_s, used_s + (self._cpu_s[-1][1] if self._cpu_s else 0.0)))
        self._last = usage
        if usage.memory_bytes is not None:
            self._memory_bytes = max(self._memory_bytes or 0, usage.memory_bytes)

    def add_disk(self, size_bytes: int) -> None:
        """Add a reading of what it has stored on the node."""
        self._disk_bytes = max(self._disk_bytes or 0, size_bytes)

    def cost(self, steps_ended_s: float, returned_s: float | None) -> Cost:
        """Return the cost. `returned_s` is the end of the first outage, if there was one."""
        during = [reading for reading in self._cpu_s if reading[0] <= steps_ended_s]
        return Cost(
            memory_bytes=self._memory_bytes,
            disk_bytes=self._disk_bytes,
            cpu_cores=_cores(during[0], during[-1]) if len(during) > 1 and during[-1][0] > during[0][0] else None,
            burst_cores=None if returned_s is None else self._burst(returned_s),
        )

    def _burst(self, returned_s: float) -> float | None:
        after = [reading for reading in self._cpu_s if reading[0] >= returned_s - BURST_WINDOW_S]
        windows, end = [], 0
        for begin in after:
            while end < len(after) and after[end][0] - begin[0] < BURST_WINDOW_S:
                end += 1
            if end < len(after):
                windows.append(_cores(begin, after[end]))
        return max(windows, default=None)


def _cores(begin: tuple[float, float], end: tuple[float, float]) -> float:
    return round((end[1] - begin[1]) / (end[0] - begin[0]), 5)


@dataclass(slots=True)
class IdleCpu:
    """Keeps a reading of the machine's CPU counters for each window."""

    _readings: list[tuple[float, MachineCpu]] = field(default_factory=list)

    def add(self, at_s: float, cpu: MachineCpu) -> None:
        """Keep this reading if a window has passed."""
        if not self._readings or at_s - self._readings[-1][0] >= WINDOW_S:
            self._readings.append((at_s, cpu))

    def describe_saturation(self, begin_s: float, end_s: float) -> str:
        """Return a sentence if the machine was saturated for long in this period, and otherwise an empty text."""
        saturated_s = self._saturated_s(begin_s, end_s)
        if saturated_s < SATURATED_S_MIN:
            return ""
        return f"The machine had no CPU to spare for {saturated_s:.0f} of {end_s - begin_s:.0f} s, so the shippers may have been slowed."

    def had_spare_cpu(self, begin_s: float, end_s: float) -> bool:
        """Return whether the machine was hardly saturated in the windows that overlap this period."""
        return self._saturated_s(begin_s - WINDOW_S, end_s + WINDOW_S) <= SATURATED_SHARE_MAX * (end_s - begin_s)

    def _saturated_s(self, begin_s: float, end_s: float) -> float:
        readings = [(at_s, cpu) for at_s, cpu in self._readings if begin_s <= at_s <= end_s]
        return sum(
            until_s - from_s
            for (from_s, before), (until_s, after) in pairwise(readings)
            if after.spare_share_since(before) < SPARE_SHARE_MIN
        )
