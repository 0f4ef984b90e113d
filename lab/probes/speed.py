"""Measures the machine's speed, as the CPU time that it needs for a fixed piece of work."""

from collections import deque
from collections.abc import Callable, Sequence

from lab.core.protocols import Reading
from lab.probes.polling import Poller, measured

RECENT_SAMPLES = 15
"""These cover the half minute in which the nodes are sized."""


class SpeedProbe:
    """Measures `host_work_ms`. `recent_ms` has the latest values.

    It measures on `cores`, which are set once the app nodes are pinned, or else on any core.
    """

    name = "speed"
    interval_s = timeout_s = 2.0

    def __init__(self, fixed_work_cpu_s: Callable[[Sequence[int]], float]) -> None:
        self._fixed_work_cpu_s = fixed_work_cpu_s
        self._poller = Poller(max_in_flight=1, wait_s=0.8 * self.interval_s)
        self.cores: Sequence[int] = ()
        self.recent_ms: deque[float] = deque(maxlen=RECENT_SAMPLES)

    def sample(self) -> Sequence[Reading]:
        readings = self._poller.poll(self._measure, self.name)
        self.recent_ms.extend(reading.value for reading in readings if reading.value)
        return readings

    def _measure(self) -> list[Reading]:
        return [measured("host_work_ms", "host", lambda: 1000 * self._fixed_work_cpu_s(self.cores))]
