"""Says how uncertain a count of runs is, and whether two variants differ by more than chance."""

import functools
import math
from collections.abc import Sequence

ERROR_RATE = 0.05
"""An interval misses the true share, and a sweep reports a difference that does not exist, with at most this probability."""
PRIOR_RUNS = 0.18
"""The test starts each variant with this many imagined runs of each outcome, as its source recommends."""


@functools.cache
def exact_interval(count: int, total: int) -> tuple[float, float]:
    """Return the Clopper-Pearson interval of the share behind `count` of `total`, at the level 1 - `ERROR_RATE`."""
    return 1 - _upper_bound(total - count, total), _upper_bound(count, total)


def _upper_bound(count: int, total: int) -> float:
    """Return the share at which at most `count` of `total` has a probability of half the error rate."""
    if count == total:
        return 1.0
    log_ways = [math.lgamma(total + 1) - math.lgamma(k + 1) - math.lgamma(total - k + 1) for k in range(count + 1)]
    low, high = count / total, 1.0
    for _ in range(30):
        share = (low + high) / 2
        tail = sum(math.exp(ways + k * math.log(share) + (total - k) * math.log1p(-share)) for k, ways in enumerate(log_ways))
        low, high = (share, high) if tail > ERROR_RATE / 2 else (low, share)
    return high


def format_count(count: int, total: int) -> str:
    """Format a count with its interval, as in `0 of 3 (0 to 71 %)`, or as a dash if no run can tell. The ends are rounded outwards."""
    if not total:
        return "-"
    low, high = exact_interval(count, total)
    return f"{count} of {total} ({math.floor(100 * low)} to {math.ceil(100 * high)} %)"


def compare_outcomes(first: Sequence[bool], second: Sequence[bool], error_rate: float) -> int:
    """Return 1 if the runs show that `first` is true more often, -1 if `second` is, and 0 if they show neither.

    The runs are paired in their order. Each pair is predicted from the earlier ones, once with a share for each variant and once with a
    common share. Without a true difference, the ratio of the two likelihoods ever reaches 1 / `error_rate` with a probability of at most
    `error_rate`. So the result may be read after every run, and a sweep may be stopped or extended because of it.

    Source: R. Turner, A. Ly and P. Grünwald, Generic E-variables for exact sequential k-sample tests that allow for optional stopping.
    """
    log_ratio, counts = 0.0, [0, 0]
    for done, pair in enumerate(zip(first, second, strict=False)):
        shares = [(count + PRIOR_RUNS) / (done + 2 * PRIOR_RUNS) for count in counts]
        common = sum(shares) / 2
        for side, (outcome, share) in enumerate(zip(pair, shares, strict=True)):
            log_ratio += math.log(share / common if outcome else (1 - share) / (1 - common))
            counts[side] += outcome
    return (counts[0] > counts[1]) - (counts[0] < counts[1]) if log_ratio >= -math.log(error_rate) else 0
