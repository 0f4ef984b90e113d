"""Makes time a parameter, so that tests can advance it instead of sleeping.

Code that reads the time or waits takes a `Clock`. The real one is in `lab.adapters.clock`.
"""

from datetime import datetime
from typing import Protocol


class Clock(Protocol):
    """Provides a monotonic clock for durations and deadlines, and the wall time for dates."""

    def now_s(self) -> float:
        """Return monotonic seconds. Only the difference between two readings has a meaning."""

    def sleep(self, seconds: float) -> None:
        """Sleep for `seconds`, or return at once if that is zero or less."""

    def utc(self) -> datetime:
        """Return the wall time as a timezone-aware datetime in UTC."""
