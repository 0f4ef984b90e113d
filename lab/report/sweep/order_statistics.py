"""Computes medians with confidence intervals without assuming a distribution, for few, skewed and censored values."""

import math
import statistics
from collections.abc import Sequence
from dataclasses import dataclass

CONFIDENCE_LEVEL = 0.9
"""Intervals have at least this confidence level if there are enough values. Five runs reach 0.94."""


@dataclass(frozen=True, slots=True)
class MedianWithInterval:
    """Holds the median of a figure over several runs, with its confidence interval.

    Args:
        middle: the median; infinity if more than half of the values are.
        low: lower end of the interval.
        high: upper end; infinity if unknown.
        level: probability that the interval has the true median; below `CONFIDENCE_LEVEL` only with fewer than five values.
        runs: number of values.
    """

    middle: float
    low: float
    high: float
    level: float
    runs: int


def median_with_interval(values: Sequence[float]) -> MedianWithInterval | None:
    """Return the median with the narrowest interval between two values that reaches `CONFIDENCE_LEVEL`, or None without values.

    The number of values below the true median is binomial with p = 0.5 for any distribution. Use infinity for a value that is only known to
    be larger than the others.

    Source: H. A. David and H. N. Nagaraja, Order Statistics, 3rd edition, 7.1.
    """
    if not values:
        return None
    ordered, runs = sorted(values), len(values)
    cut = max((k for k in range(1, (runs + 1) // 2 + 1) if interval_confidence(runs, k) >= CONFIDENCE_LEVEL), default=1)
    return MedianWithInterval(statistics.median(ordered), ordered[cut - 1], ordered[runs - cut], interval_confidence(runs, cut), runs)


def interval_confidence(runs: int, cut: int) -> float:
    """Return the probability that the true median is between the `cut`-th smallest and the `cut`-th largest of `runs` values."""
    return max(0.0, 1 - 2 * sum(math.comb(runs, below) for below in range(cut)) / 2.0**runs)
