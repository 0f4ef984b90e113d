"""Works out what it costs when the destination returns, and a patched shipper sends its backlog.

Of all outages in a test, the one with the largest backlog is used. The highest speed at which its
lines arrived says how long the shipper would need after an outage of an hour.
"""

from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import dataclass

from lab.shippers.results import ShipperTest

OUTAGE_S = 3600.0
LINE_BYTES = 280
"""This is the average size of the lines in the scenario `backlog`."""
BACKLOG_LINES_MIN = 20_000
"""A smaller backlog shows no speed, because sending it takes less than a pause between retries."""
SPEED_WINDOW_S = 3.0
"""The speed is averaged over this time, which is also the window of the CPU burst."""

_Arrivals = Sequence[tuple[float, int]]
"""These are times in seconds, each with the lines that had arrived by then."""


@dataclass(frozen=True, slots=True)
class ReturnCost:
    """Holds what was measured after the outage that left the patched shipper the largest backlog.

    Args:
        scenario: the scenario with that outage.
        original_cores: the original's highest CPU use after it.
        patched_cores: the patched shipper's highest CPU use after it.
        lines_per_s: the patched shipper's highest speed, or None if the backlog was too small.
    """

    scenario: str
    original_cores: float
    patched_cores: float
    lines_per_s: float | None

    def burst_s(self, rate_bytes_per_s: float) -> float | None:
        """Return how long the shipper needs for the backlog of an outage of `OUTAGE_S`.

        Return None if its speed is unknown, or if it cannot outpace the newly written lines.
        """
        written_lines_per_s = rate_bytes_per_s / LINE_BYTES
        if self.lines_per_s is None or self.lines_per_s <= written_lines_per_s:
            return None

        backlog_lines = OUTAGE_S * written_lines_per_s
        return backlog_lines / (self.lines_per_s - written_lines_per_s)


def measure_return(test: ShipperTest, original: str, patched: str) -> ReturnCost | None:
    """Return the cost for the two named shippers, or None if no outage has a burst for both."""
    candidates = []
    for scenario, result in test.results.items():
        marks = [mark for mark in test.marks if scenario in mark.scenarios]
        returns_s = [mark.until_s for mark in marks if mark.until_s]
        before = result.shippers.get(original)
        after = result.shippers.get(patched)
        if before is None or after is None or not returns_s:
            continue
        if before.cost.burst_cores is None or after.cost.burst_cores is None:
            continue
        if any(side.count.still_arriving and not side.count.whole for side in (before, after)):
            continue  # The burst had not begun.

        samples = test.lines.get(scenario, ())
        arrivals = [(sample.at_s, sample.arrived.get(patched, 0)) for sample in samples]
        last_in_outage = max(0, bisect_left(arrivals, (max(returns_s), 0)) - 1)
        arrivals = arrivals[last_in_outage:]

        backlog = arrivals[-1][1] - arrivals[0][1] if arrivals else 0
        speed = _top_speed(arrivals) if backlog >= BACKLOG_LINES_MIN else None
        cost = ReturnCost(scenario, before.cost.burst_cores, after.cost.burst_cores, speed)
        candidates.append((backlog, cost))

    if not candidates:
        return None
    _, cost = max(candidates, key=lambda candidate: candidate[0])
    return cost


def _top_speed(arrivals: _Arrivals) -> float | None:
    speeds = []
    for begin_s, lines_before in arrivals:
        end = bisect_left(arrivals, (begin_s + SPEED_WINDOW_S, 0))
        if end < len(arrivals):
            end_s, lines_after = arrivals[end]
            speeds.append((lines_after - lines_before) / (end_s - begin_s))
    return max(speeds, default=None)
