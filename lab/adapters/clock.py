"""Provides the real clocks behind `lab.core.clock.Clock`.

Other modules get a clock as a parameter instead of reading the time or sleeping, so that a test can
pass a fake one. The nodes may run on another machine, whose wall time `NodesClock` reports.
"""

import time
from datetime import UTC, datetime, timedelta
from functools import cached_property
from typing import NamedTuple

from lab.agent.commands import Handlers
from lab.agent.protocol import Transport, send

OFFSET_MEASUREMENTS = 5
"""The offset is measured this often. The fastest round trip wins, as it has the smallest error."""


class SystemClock:
    """Implements `Clock` with the clocks of this machine."""

    def now_s(self) -> float:
        return time.monotonic()

    def sleep(self, seconds: float) -> None:
        if seconds > 0:
            time.sleep(seconds)

    def utc(self) -> datetime:
        return datetime.now(UTC)


class _OffsetMeasurement(NamedTuple):
    """Holds one measurement. The error comes first, so the smallest tuple is the most accurate."""

    error_s: float
    offset_s: float


class NodesClock(SystemClock):
    """Reports the wall time of the nodes' machine, so that it matches Kubernetes' timestamps."""

    def __init__(self, agent: Transport) -> None:
        self._agent = agent

    @cached_property
    def clock_offset_s(self) -> float:
        """Return how far the nodes' clock is ahead, or 0 if that is within the measurement error.

        Raises:
            Unavailable: the node agent does not answer. The next call measures again.
        """
        best = min(self._measure_offset() for _ in range(OFFSET_MEASUREMENTS))
        if abs(best.offset_s) > best.error_s:
            return round(best.offset_s, 3)
        return 0.0

    def utc(self) -> datetime:
        return super().utc() + timedelta(seconds=self.clock_offset_s)

    def _measure_offset(self) -> _OffsetMeasurement:
        sent_s = time.time()
        remote_s = send(self._agent, Handlers.utc_s)
        received_s = time.time()

        # The agent has read its clock at some moment of the round trip. Assume the middle.
        middle_s = (sent_s + received_s) / 2
        return _OffsetMeasurement(error_s=(received_s - sent_s) / 2, offset_s=remote_s - middle_s)
