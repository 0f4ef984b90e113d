"""Works out the cost of the CPU burst in which a patched shipper sends its backlog after an outage.

Of all outages in a test, the one with the largest backlog is used. The highest speed at which its
lines arrived says how long the shipper would need after an outage of an hour.
"""

from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import dataclass
from operator import attrgetter
from typing import NamedTuple

from lab.shippers.results import ShipperOutcome, ShipperTest

OUTAGE_S = 3600.0
LINE_BYTES = 280
"""This is the average size of the lines in the scenario `backlog`."""
BACKLOG_LINES_MIN = 20_000
"""A smaller backlog shows no speed, because sending it takes less than a pause between retries."""
SPEED_WINDOW_S = 3.0
"""The speed is averaged over this time, which is also the window of the CPU burst."""


class _Progress(NamedTuple):
    """Holds the number of lines that had arrived by a certain time."""

    at_s: float
    lines: int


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
    backlogs: dict[ReturnCost, int] = {}
    for scenario, result in test.results.items():
        marks = [mark for mark in test.marks if scenario in mark.scenarios]
        outage_ends_s = [mark.until_s for mark in marks if mark.until_s]
        original_cores = _burst_cores(result.shippers.get(original))
        patched_cores = _burst_cores(result.shippers.get(patched))
        if not outage_ends_s or original_cores is None or patched_cores is None:
            continue

        samples = test.lines.get(scenario, ())
        progress = [_Progress(sample.at_s, sample.arrived.get(patched, 0)) for sample in samples]
        last_in_outage = max(0, _first_index_from(progress, max(outage_ends_s)) - 1)
        burst = progress[last_in_outage:]

        backlog = burst[-1].lines - burst[0].lines if burst else 0
        speed = _top_speed(burst) if backlog >= BACKLOG_LINES_MIN else None
        backlogs[ReturnCost(scenario, original_cores, patched_cores, speed)] = backlog
    return max(backlogs, key=lambda cost: backlogs[cost], default=None)


def _burst_cores(outcome: ShipperOutcome | None) -> float | None:
    """Return a shipper's highest CPU use after an outage, or None if its burst had not begun."""
    if outcome is None or (outcome.count.still_arriving and not outcome.count.whole):
        return None
    return outcome.cost.burst_cores


def _top_speed(progress: Sequence[_Progress]) -> float | None:
    speeds = []
    for begin in progress:
        end_index = _first_index_from(progress, begin.at_s + SPEED_WINDOW_S)
        if end_index < len(progress):
            end = progress[end_index]
            speeds.append((end.lines - begin.lines) / (end.at_s - begin.at_s))
    return max(speeds, default=None)


def _first_index_from(progress: Sequence[_Progress], at_s: float) -> int:
    return bisect_left(progress, at_s, key=attrgetter("at_s"))
