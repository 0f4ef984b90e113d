"""Notices when the machine has no CPU to spare during a shipper test. The shippers are then slower than on a machine of their own."""

from dataclasses import dataclass, field
from itertools import pairwise

from lab.core.nodes import MachineCpu

WINDOW_S = 5.0
IDLE_SHARE_MIN = 0.05
"""With less idle time, processes wait for a core most of the time."""
SATURATED_S_MIN = 30.0
"""Starting pods and sending a backlog use all the CPU for a moment on any machine."""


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
        readings = [(at_s, cpu) for at_s, cpu in self._readings if begin_s <= at_s <= end_s]
        saturated_s = sum(
            until_s - from_s
            for (from_s, before), (until_s, after) in pairwise(readings)
            if after.idle_s - before.idle_s < IDLE_SHARE_MIN * (after.all_s - before.all_s)
        )
        if saturated_s < SATURATED_S_MIN:
            return ""
        return f"The machine had no CPU to spare for {saturated_s:.0f} of {end_s - begin_s:.0f} s, so the shippers may have been slowed."
