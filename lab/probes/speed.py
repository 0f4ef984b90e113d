"""Measures the machine's speed, as the CPU time that it needs for a fixed piece of work.

Linux sets the clock of each core separately, and a CPU can have two kinds of cores. So the work
runs on the cores of the app nodes, and a second probe runs it on those of the core node if that has
its own.
"""

from collections import deque
from collections.abc import Callable, Sequence
from statistics import median

from lab.core.protocols import Reading
from lab.core.series import APP_CORES_TARGET
from lab.probes.polling import WAIT_SHARE, Poller, measured

RECENT_SAMPLES = 15
"""This many samples cover the half minute in which the lab chooses the nodes' CPU quotas."""


class SpeedProbe:
    """Measures `host_work_ms`, which is lower on a faster machine.

    Args:
        fixed_work_cpu_s: does the work on the given cores, and returns its CPU seconds.
        target: names the group of cores in the readings.

    Attributes:
        cores: is set once the nodes are pinned. Until then it is empty, which means any core.
        recent_ms: the latest values, without missing ones.
    """

    name = "speed"
    interval_s = 2.0
    timeout_s = 2.0

    def __init__(
        self, fixed_work_cpu_s: Callable[[Sequence[int]], float], target: str = APP_CORES_TARGET
    ) -> None:
        self._target = target
        self._fixed_work_cpu_s = fixed_work_cpu_s
        self._poller = Poller(max_in_flight=1, wait_s=self.interval_s * WAIT_SHARE)
        self.cores: Sequence[int] = ()
        self.recent_ms: deque[float] = deque(maxlen=RECENT_SAMPLES)

    def sample(self) -> Sequence[Reading]:
        readings = self._poller.poll(self._measure, self.name)
        self.recent_ms.extend(reading.value for reading in readings if reading.value)
        return readings

    def recent_median_ms(self) -> float | None:
        return median(self.recent_ms) if self.recent_ms else None

    def _measure(self) -> list[Reading]:
        def work_ms() -> float:
            return 1000 * self._fixed_work_cpu_s(self.cores)

        return [measured("host_work_ms", self._target, work_ms)]
