"""Dates the readings of counters, so that a rate is divided by the time that they really span.

A *snapshot* holds counters and the time at which they were read. A read of cgroup files can block
for many seconds while a throttled task holds a lock in the kernel. The caller cannot tell whether
the counters of such a read are from before or after the wait, so it is repeated.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Generic, TypeVar

from lab.core.clock import Clock
from lab.core.errors import Unavailable

Counters = TypeVar("Counters")

BLOCKED_READ_S = 0.25
"""A longer read is repeated. Chosen: an eighth of the shortest interval between two snapshots."""
SPAN_S_MIN = 1.0
"""Closer snapshots give no rate. A capped node uses its quota at the start of each period of
100 ms, so it exceeds its cap within a shorter time."""


@dataclass(frozen=True, slots=True)
class Snapshot(Generic[Counters]):
    """Holds counters together with the time at which they were read. Two snapshots give a rate."""

    at_s: float
    counters: Counters


@dataclass(frozen=True, slots=True)
class CounterChange(Generic[Counters]):
    """Holds two readings of the same counters, and the time between them."""

    before: Counters
    now: Counters
    elapsed_s: float


def take_snapshot(now_s: Callable[[], float], read: Callable[[], Counters]) -> Snapshot[Counters]:
    """Read the counters, and read them again if that has blocked."""
    started_s = now_s()
    counters = read()
    if now_s() - started_s > BLOCKED_READ_S:
        counters = read()
    return Snapshot(now_s(), counters)


class CounterTracker(Generic[Counters]):
    """Keeps the latest snapshot of each target, such as a node."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._snapshots: dict[str, Snapshot[Counters]] = {}

    def read_change(
        self, target: str, read: Callable[[], Counters]
    ) -> CounterChange[Counters] | None:
        """Take a snapshot, and compare it with the last. Return None if none is old enough.

        Raises:
            Unavailable: the read failed. The next one counts as the first.
        """
        try:
            now = take_snapshot(self._clock.now_s, read)
        except Unavailable:
            self._snapshots.pop(target, None)
            raise

        # After a read that blocked, the next sample is overdue and follows at once.
        before = self._snapshots.setdefault(target, now)
        elapsed_s = now.at_s - before.at_s
        if elapsed_s < SPAN_S_MIN:
            return None

        self._snapshots[target] = now
        return CounterChange(before.counters, now.counters, elapsed_s)

    def clear(self) -> None:
        self._snapshots.clear()
