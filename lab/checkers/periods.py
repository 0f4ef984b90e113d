"""Joins, cuts and counts periods of time within a run."""

from bisect import bisect_right
from collections.abc import Collection

Period = tuple[float, float]
"""A begin and an end, in seconds since the run began. What never ended has an infinite end."""


def merge_periods(periods_s: Collection[Period], gap_s: float = 0.0) -> list[Period]:
    """Return the periods in order of time, and join those that are at most `gap_s` apart.

    For example, (0, 2), (3, 4) and (9, 10) with a `gap_s` of 1 become [(0, 4), (9, 10)].
    """
    merged: list[Period] = []
    for begin_s, end_s in sorted(periods_s):
        if merged:
            last_begin_s, last_end_s = merged[-1]
            if begin_s <= last_end_s + gap_s:
                merged[-1] = (last_begin_s, max(last_end_s, end_s))
                continue
        merged.append((begin_s, end_s))
    return merged


def subtract_periods(period_s: Period, holes_s: Collection[Period]) -> list[Period]:
    """Return the parts of a period that lie in none of the holes.

    For example, (0, 10) without (2, 3) is [(0, 2), (3, 10)].
    """
    begin_s, end_s = period_s

    parts_s = []
    for hole_begin_s, hole_end_s in sorted(holes_s):
        parts_s.append((begin_s, min(hole_begin_s, end_s)))
        begin_s = max(begin_s, hole_end_s)
    parts_s.append((begin_s, end_s))

    # Holes that overlap, or that lie outside the period, have left empty parts.
    return [(first_s, last_s) for first_s, last_s in parts_s if first_s < last_s]


def clip_periods(periods_s: Collection[Period], bounds_s: Period) -> list[Period]:
    """Return the parts of the periods that lie within the bounds.

    For example, (0, 5) and (20, 30) within (3, 10) are [(3, 5)].
    """
    first_s, last_s = bounds_s
    parts_s = [(max(begin_s, first_s), min(end_s, last_s)) for begin_s, end_s in periods_s]
    return [(begin_s, end_s) for begin_s, end_s in parts_s if begin_s < end_s]


def length_s(period_s: Period) -> float:
    """Return the seconds from the begin of a period to its end."""
    begin_s, end_s = period_s
    return end_s - begin_s


class PeriodCounter:
    """Counts how many periods are in progress at a time. A period does not include its end.

    For example, of (0, 10) and (5, 20), two are in progress at 7, and one is at 10.
    """

    def __init__(self, periods_s: Collection[Period]) -> None:
        self._begins_s = sorted(begin_s for begin_s, _ in periods_s)
        self._ends_s = sorted(end_s for _, end_s in periods_s)

    def count_at(self, at_s: float) -> int:
        begun = bisect_right(self._begins_s, at_s)
        ended = bisect_right(self._ends_s, at_s)
        return begun - ended
