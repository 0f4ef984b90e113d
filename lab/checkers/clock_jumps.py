"""Removes jumps of the wall clock from the leases' ages. The clock jumps when a virtual machine resumes, or when NTP sets it."""

from collections import Counter
from dataclasses import replace
from itertools import pairwise

from lab.checkers.series import by_target, timed_values
from lab.history.history import History, Sample

SERIES = "lease_gap_s"
JUMP_S_MIN = 2
"""A smaller jump cannot make a lease look overdue, because it is within the interval of the renewals."""


def find_jumps_s(history: History) -> dict[float, int]:
    """Return the length of each jump by its time. At a jump, many leases age by the same amount more than the time that has passed."""
    nodes = history.targets(SERIES)
    excesses = Counter(
        (at_s, round(excess_s))
        for node in nodes
        for (before_s, earlier_gap_s), (at_s, gap_s) in pairwise(timed_values(history.samples(SERIES, node)))
        if (excess_s := gap_s - earlier_gap_s - (at_s - before_s)) >= JUMP_S_MIN
    )
    return {at_s: jump_s for (at_s, jump_s), count in excesses.items() if count >= max(2, len(nodes) / 3)}


def lease_gaps(history: History) -> list[Sample]:
    """Return the leases' ages. From a jump until its next renewal, a lease ages only by the time on the run clock."""
    samples = history.samples(SERIES)
    if not (jumps := find_jumps_s(history)):
        return samples
    corrected = []
    for points in by_target(samples).values():
        renewed_s, has_jumped = 0.0, False
        for point in points:
            if point.value is not None:
                has_jumped = (has_jumped or point.at_s in jumps) and point.value > point.at_s - renewed_s
                renewed_s = renewed_s if has_jumped else point.at_s - point.value
            corrected.append(replace(point, value=round(point.at_s - renewed_s, 3)) if has_jumped and point.value else point)
    return sorted(corrected, key=lambda point: point.at_s)
