"""Provides the real clocks. No other module on the host reads the time or sleeps."""

import time
from datetime import UTC, datetime, timedelta
from functools import cached_property

from lab.agent.commands import Handlers
from lab.agent.protocol import Transport, send

OFFSET_SAMPLES = 5
"""The clock offset is measured this often, and the fastest round trip is used because it has the smallest error."""


class SystemClock:
    """Implements `Clock` with the system's clocks."""

    def now_s(self) -> float:
        return time.monotonic()

    def sleep(self, seconds: float) -> None:
        if seconds > 0:
            time.sleep(seconds)

    def utc(self) -> datetime:
        return datetime.now(UTC)


class NodesClock(SystemClock):
    """Reports the wall time of the machine that runs the nodes, so that it matches Kubernetes timestamps."""

    def __init__(self, agent: Transport) -> None:
        self._agent = agent

    @cached_property
    def clock_offset_s(self) -> float:
        """Return how many seconds the nodes' clock is ahead of the local one, or 0 if that is within the measurement error.

        Raises:
            Unavailable: the node agent does not answer. A successful measurement is cached.
        """
        error_s, clock_offset_s = min(self._measure_offset() for _ in range(OFFSET_SAMPLES))
        return round(clock_offset_s, 3) if abs(clock_offset_s) > error_s else 0.0

    def utc(self) -> datetime:
        return super().utc() + timedelta(seconds=self.clock_offset_s)

    def _measure_offset(self) -> tuple[float, float]:
        before_s = time.time()
        remote_s = send(self._agent, Handlers.utc_s)
        after_s = time.time()
        return (after_s - before_s) / 2, remote_s - (before_s + after_s) / 2
