"""Makes time a parameter, so that tests can advance it instead of sleeping."""

from datetime import datetime
from typing import Protocol


class Clock(Protocol):
    """Provides a monotonic clock for durations, and the wall time."""

    def now_s(self) -> float:
        """Return monotonic seconds. Only differences are meaningful."""

    def sleep(self, seconds: float) -> None:
        """Sleep for `seconds`, or return at once if that is zero or less."""

    def utc(self) -> datetime:
        """Return the wall time as a timezone-aware UTC datetime."""
