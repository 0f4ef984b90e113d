"""The system clock. Only this module reads the time or sleeps."""

import time
from datetime import UTC, datetime, timedelta
from functools import cached_property

from lab.agent.commands import Handlers
from lab.agent.protocol import Transport, send

COMPARISONS = 5
"""Chosen: the quickest of a few answers has the smallest error."""


class SystemClock:
    """`Clock` on `time.monotonic`."""

    def now_s(self) -> float:
        """Monotonic seconds since an arbitrary start."""
        return time.monotonic()

    def sleep(self, seconds: float) -> None:
        """Sleep; returns at once when `seconds` is not positive."""
        if seconds > 0:
            time.sleep(seconds)

    def utc(self) -> datetime:
        """Now, UTC."""
        return datetime.now(UTC)


class NodesClock(SystemClock):
    """Its wall time is that of the nodes' machine, as in the times that Kubernetes tells."""

    def __init__(self, agent: Transport) -> None:
        self._agent = agent

    @cached_property
    def ahead_s(self) -> float:
        """Seconds by which that machine's wall clock is ahead of this one's; 0 if the difference is within the error of the measurement.

        Raises:
            Unavailable: the node agent does not answer. Later calls do not ask again.
        """
        error_s, ahead_s = min(self._compare() for _ in range(COMPARISONS))
        return round(ahead_s, 3) if abs(ahead_s) > error_s else 0.0

    def utc(self) -> datetime:
        """Now on the nodes' machine, UTC."""
        return super().utc() + timedelta(seconds=self.ahead_s)

    def _compare(self) -> tuple[float, float]:
        before_s = time.time()
        there_s = send(self._agent, Handlers.utc_s)
        after_s = time.time()
        return (after_s - before_s) / 2, there_s - (before_s + after_s) / 2
