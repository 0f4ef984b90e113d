"""Measures what a shipper costs on the node of a scenario, and whether the machine had CPU for it.

The cost is memory, disk and CPU. The whole machine is watched too, because a *saturated* one can
slow a shipper down until it loses lines.
"""

from collections import deque
from dataclasses import dataclass, field
from itertools import pairwise
from typing import NamedTuple

from lab.core.nodes import MachineCpu
from lab.shippers.results import Cost
from lab.shippers.testbed import ContainerUsage

BURST_WINDOW_S = 3.0
"""A burst is the highest average over this time. A shorter time would make it depend on the moments
of the readings."""
SATURATION_WINDOW_S = 5.0
"""The machine's spare CPU is measured in windows of this length."""
SPARE_SHARE_MIN = 0.05
"""With less spare CPU, a window is saturated: the lab's processes mostly wait for a core."""
SATURATED_S_MIN = 30.0
"""A shorter saturation is not reported: starting pods or sending a backlog causes it anywhere."""
SATURATED_SHARE_MAX = 0.1
"""A period still had CPU to spare if at most this share of it was saturated. Restarts of pods on
other nodes alone cause about that much."""


class _CpuReading(NamedTuple):
    """Holds the CPU time that a shipper's containers have used since the first reading."""

    at_s: float
    used_s: float


class _MachineReading(NamedTuple):
    at_s: float
    cpu: MachineCpu


@dataclass(slots=True)
class CostMeter:
    """Collects readings of a shipper's container, which may be replaced in the meantime."""

    _cpu_readings: list[_CpuReading] = field(default_factory=list)
    _last: ContainerUsage | None = None
    _memory_bytes: int | None = None
    _disk_bytes: int | None = None

    def add(self, at_s: float, usage: ContainerUsage) -> None:
        """Add a reading. CPU counts from a container's first reading, so its start is no burst."""
        used_s = self._cpu_readings[-1].used_s if self._cpu_readings else 0.0
        if self._last and self._last.container_id == usage.container_id:
            used_s += usage.cpu_s - self._last.cpu_s
        self._cpu_readings.append(_CpuReading(at_s, used_s))
        self._last = usage

        if usage.memory_bytes is not None:
            self._memory_bytes = max(self._memory_bytes or 0, usage.memory_bytes)

    def add_disk(self, size_bytes: int) -> None:
        self._disk_bytes = max(self._disk_bytes or 0, size_bytes)

    def cost(self, steps_ended_s: float, outage_ended_s: float | None) -> Cost:
        """Return the cost. `outage_ended_s` is the end of the first outage, if there was one."""
        return Cost(
            memory_bytes=self._memory_bytes,
            disk_bytes=self._disk_bytes,
            cpu_cores=self._average_cores(steps_ended_s),
            burst_cores=None if outage_ended_s is None else self._burst_cores(outage_ended_s),
        )

    def _average_cores(self, until_s: float) -> float | None:
        readings = [reading for reading in self._cpu_readings if reading.at_s <= until_s]
        if len(readings) < 2 or readings[-1].at_s <= readings[0].at_s:
            return None
        return _cores_between(readings[0], readings[-1])

    def _burst_cores(self, outage_ended_s: float) -> float | None:
        """Return the highest CPU in a window that ends after the outage."""
        since_s = outage_ended_s - BURST_WINDOW_S
        readings = [reading for reading in self._cpu_readings if reading.at_s >= since_s]

        window_cores = []
        open_windows: deque[_CpuReading] = deque()  # This has the first reading of each.
        for end in readings:
            while open_windows and end.at_s - open_windows[0].at_s >= BURST_WINDOW_S:
                window_cores.append(_cores_between(open_windows.popleft(), end))
            open_windows.append(end)
        return max(window_cores, default=None)


def _cores_between(begin: _CpuReading, end: _CpuReading) -> float:
    return round((end.used_s - begin.used_s) / (end.at_s - begin.at_s), 5)


@dataclass(slots=True)
class SaturationMeter:
    """Tells from the machine's CPU counters for how long it had no CPU to spare."""

    _readings: list[_MachineReading] = field(default_factory=list)

    def add(self, at_s: float, cpu: MachineCpu) -> None:
        """Keep this reading if a window has passed."""
        if not self._readings or at_s - self._readings[-1].at_s >= SATURATION_WINDOW_S:
            self._readings.append(_MachineReading(at_s, cpu))

    def describe_saturation(self, begin_s: float, end_s: float) -> str:
        """Return a sentence if the machine was saturated for long in this period, or else ""."""
        saturated_s = self._saturated_s(begin_s, end_s)
        if saturated_s < SATURATED_S_MIN:
            return ""
        return (
            f"The machine had no CPU to spare for {saturated_s:.0f} of {end_s - begin_s:.0f} s, "
            "so the shippers may have been slowed."
        )

    def had_spare_cpu(self, begin_s: float, end_s: float) -> bool:
        """Return whether the machine was hardly saturated in the windows that touch this period."""
        saturated_s = self._saturated_s(begin_s - SATURATION_WINDOW_S, end_s + SATURATION_WINDOW_S)
        return saturated_s <= SATURATED_SHARE_MAX * (end_s - begin_s)

    def _saturated_s(self, begin_s: float, end_s: float) -> float:
        readings = [reading for reading in self._readings if begin_s <= reading.at_s <= end_s]
        return sum(
            after.at_s - before.at_s
            for before, after in pairwise(readings)
            if after.cpu.spare_share_since(before.cpu) < SPARE_SHARE_MIN
        )
