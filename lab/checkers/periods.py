"""Defines periods of time within a run, and how they are joined and cut."""

from collections.abc import Collection

Period = tuple[float, float]
"""A begin and an end, in seconds since the run began. What never ended has an infinite end."""


def merge_periods(periods_s: Collection[Period], gap_s: float = 0.0) -> list[Period]:
    """Return the periods in order of time, and join those that are at most `gap_s` apart."""
    merged: list[Period] = []
    for begin_s, end_s in sorted(periods_s):
        if merged and begin_s <= merged[-1][1] + gap_s:  # It reaches the end of the last period.
            last_begin_s, last_end_s = merged[-1]
            merged[-1] = (last_begin_s, max(last_end_s, end_s))
        else:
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


def length_s(period_s: Period) -> float:
    """Return the seconds from the begin of a period to its end."""
    begin_s, end_s = period_s
    return end_s - begin_s
