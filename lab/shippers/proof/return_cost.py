"""Works out what it costs when the destination returns, and a patched shipper sends all that it has kept."""

from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import dataclass

from lab.shippers.results import ShipperTest

OUTAGE_S = 3600.0
LINE_BYTES = 280
"""This is the average size of the lines in the scenario `backlog`."""
BACKLOG_LINES_MIN = 20_000
"""A shipper sends a smaller backlog within its pause between two retries, so that shows no speed."""
SPEED_WINDOW_S = 3.0
"""The CPU burst is measured over the same time."""


@dataclass(frozen=True, slots=True)
class ReturnCost:
    """Holds what was measured after the outage that left the patched shipper the largest backlog.

    Args:
        scenario: the scenario with that outage.
        original_cores: the original's highest CPU use after it.
        patched_cores: the patched shipper's.
        lines_per_s: the patched shipper's highest speed, or None if the backlog was too small to show it.
    """

    scenario: str
    original_cores: float
    patched_cores: float
    lines_per_s: float | None

    def burst_s(self, rate_bytes_per_s: float) -> float | None:
        """Return how long the lines of an hour take at this speed while new ones come, or None if the shipper never catches up."""
        new_per_s = rate_bytes_per_s / LINE_BYTES
        spare_per_s = (self.lines_per_s or 0.0) - new_per_s
        return OUTAGE_S * new_per_s / spare_per_s if spare_per_s > 0 else None


def measure_return(test: ShipperTest, original: str, patched: str) -> ReturnCost | None:
    """Return the cost of these two shippers, or None if the test has measured it after no outage."""
    found = []
    for name, result in test.results.items():
        before, after = (result.shippers[one].cost.burst_cores if one in result.shippers else None for one in (original, patched))
        returned_s = max((mark.until_s for mark in test.marks if mark.until_s and name in mark.scenarios), default=None)
        if before is None or after is None or returned_s is None:
            continue
        if any(count.still_arriving and not count.whole for count in (result.shippers[one].count for one in (original, patched))):
            continue  # Its burst had not begun.
        samples = [(sample.at_s, sample.arrived.get(patched, 0)) for sample in test.lines.get(name, ())]
        since_return = samples[max(0, bisect_left(samples, (returned_s, 0)) - 1) :]
        backlog = since_return[-1][1] - since_return[0][1] if since_return else 0
        found.append((backlog, ReturnCost(name, before, after, _top_speed(since_return) if backlog >= BACKLOG_LINES_MIN else None)))
    return max(found, key=lambda pair: pair[0])[1] if found else None


def _top_speed(samples: Sequence[tuple[float, int]]) -> float | None:
    ends = (bisect_left(samples, (at_s + SPEED_WINDOW_S, 0)) for at_s, _ in samples)
    windows = [(begin, samples[end]) for begin, end in zip(samples, ends, strict=True) if end < len(samples)]
    return max(((last[1] - first[1]) / (last[0] - first[0]) for first, last in windows), default=None)
