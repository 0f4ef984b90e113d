"""Works out the cost of the CPU burst in which a patched shipper sends its backlog after an outage.

Of all outages in a test, the one with the largest backlog is used. The highest speed at which its
lines arrived says how long the shipper would need after an outage of an hour.
"""

from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import dataclass
from operator import attrgetter
from typing import NamedTuple

from lab.shippers.results import LinesSample, ShipperOutcome, ShipperTest

HOUR_S = 3600.0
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
class RecoveryCost:
    """Holds what was measured after one outage.

    Args:
        original_cores: the original's highest CPU use after it.
        patched_cores: the patched shipper's highest CPU use after it.
        backlog_lines: the lines that the patched shipper delivered after it.
        lines_per_s: the patched shipper's highest speed, or None if the backlog was too small.
    """

    scenario: str
    original_cores: float
    patched_cores: float
    backlog_lines: int
    lines_per_s: float | None

    def burst_after_hour_s(self, rate_bytes_per_s: float) -> float | None:
        """Return how long the shipper needs for the backlog of an hour's outage.

        Return None if its speed is unknown, or if it cannot outpace the newly written lines.
        """
        written_lines_per_s = rate_bytes_per_s / LINE_BYTES
        if self.lines_per_s is None or self.lines_per_s <= written_lines_per_s:
            return None

        lines_of_an_hour = HOUR_S * written_lines_per_s
        return lines_of_an_hour / (self.lines_per_s - written_lines_per_s)


def measure_recovery(test: ShipperTest, original: str, patched: str) -> RecoveryCost | None:
    """Return the cost for the two named shippers, or None if no outage has a burst for both."""
    costs = [_measure_scenario(test, scenario, original, patched) for scenario in test.results]
    return max(filter(None, costs), key=attrgetter("backlog_lines"), default=None)


def _measure_scenario(
    test: ShipperTest, scenario: str, original: str, patched: str
) -> RecoveryCost | None:
    # A mark labels a fault in the charts. Only the mark of an outage has an end.
    marks = [mark for mark in test.marks if scenario in mark.scenarios]
    outage_ends_s = [mark.until_s for mark in marks if mark.until_s]
    outcomes = test.results[scenario].shippers
    original_cores = _burst_cores(outcomes.get(original))
    patched_cores = _burst_cores(outcomes.get(patched))
    if not outage_ends_s or original_cores is None or patched_cores is None:
        return None

    burst = _progress_since(max(outage_ends_s), test.lines.get(scenario, ()), patched)
    backlog_lines = burst[-1].lines - burst[0].lines if burst else 0
    speed = _top_speed(burst) if backlog_lines >= BACKLOG_LINES_MIN else None
    return RecoveryCost(scenario, original_cores, patched_cores, backlog_lines, speed)


def _burst_cores(outcome: ShipperOutcome | None) -> float | None:
    """Return a shipper's highest CPU use after an outage, or None if its burst had not begun."""
    if outcome is None:
        return None
    nothing_arrived_yet = outcome.count.still_arriving and outcome.count.whole == 0
    return None if nothing_arrived_yet else outcome.cost.burst_cores


def _progress_since(at_s: float, samples: Sequence[LinesSample], shipper: str) -> list[_Progress]:
    progress = [_Progress(sample.at_s, sample.arrived.get(shipper, 0)) for sample in samples]
    last_before = max(0, _first_index_from(progress, at_s) - 1)
    return progress[last_before:]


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
