"""Computes a median with its confidence interval from few, skewed and censored values.

For any distribution, the number of values below the true median is binomial with p = 0.5. So the
k-th smallest and the k-th largest value enclose the true median with a known probability.

Source: H. A. David and H. N. Nagaraja, Order Statistics, 3rd edition, 7.1.
"""

import math
import statistics
from collections.abc import Sequence
from dataclasses import dataclass

CONFIDENCE_LEVEL = 0.9
"""Intervals have at least this level if there are enough values. Five runs reach 0.94."""


@dataclass(frozen=True, slots=True)
class MedianWithInterval:
    """Holds the median of a figure over several runs, with its confidence interval.

    Args:
        middle: the median, which is infinite if at least half of the values are.
        low: the lower end of the interval.
        high: the upper end, or infinity if it is unknown.
        level: the probability that the interval has the true median. It is below
            `CONFIDENCE_LEVEL` only with fewer than five values.
        runs: the number of values.
    """

    middle: float
    low: float
    high: float
    level: float
    runs: int


def median_with_interval(values: Sequence[float]) -> MedianWithInterval | None:
    """Return the median with the narrowest interval that reaches `CONFIDENCE_LEVEL`.

    Use infinity for a value that is only known to be larger than the others. Without values, the
    result is None.
    """
    if not values:
        return None

    runs = len(values)
    ranks = range(1, (runs + 1) // 2 + 1)
    confident = [rank for rank in ranks if interval_confidence(runs, rank) >= CONFIDENCE_LEVEL]
    rank = max(confident, default=1)

    ordered = sorted(values)
    return MedianWithInterval(
        middle=statistics.median(ordered),
        low=ordered[rank - 1],
        high=ordered[-rank],
        level=interval_confidence(runs, rank),
        runs=runs,
    )


def interval_confidence(runs: int, rank: int) -> float:
    """Return the probability that the `rank`-th smallest and largest value enclose the median."""
    ways_to_miss_one_side = sum(math.comb(runs, below) for below in range(rank))
    return max(0.0, 1 - 2 * ways_to_miss_one_side / 2.0**runs)
