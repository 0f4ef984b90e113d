"""Says how uncertain a count of runs is, and whether two variants differ by more than chance.

Both methods are exact, so they also hold for the few runs that a sweep on containers can afford.
"""

import functools
import math
from collections.abc import Sequence

ERROR_RATE = 0.05
"""An interval misses the true share, and a sweep reports a difference that does not exist, with at
most this probability."""

PRIOR_RUNS = 0.18
"""The test starts each variant with this many imagined runs of each outcome, as its source
recommends."""

_BISECTION_STEPS = 30


def format_count(count: int, total: int) -> str:
    """Return "0 of 3 (0 to 71 %)", with the ends rounded outwards, or a dash if `total` is 0."""
    if not total:
        return "-"

    low, high = exact_interval(count, total)
    return f"{count} of {total} ({math.floor(100 * low)} to {math.ceil(100 * high)} %)"


@functools.cache
def exact_interval(count: int, total: int) -> tuple[float, float]:
    """Return the Clopper-Pearson interval of the true share, at the level 1 - `ERROR_RATE`."""
    # The lower bound of one outcome's share follows from the upper bound of the opposite one.
    return 1 - _upper_bound(total - count, total), _upper_bound(count, total)


def _upper_bound(count: int, total: int) -> float:
    """Find by bisection the share at which at most `count` hits have half the error rate."""
    if count == total:
        return 1.0

    log_binomials = [
        math.lgamma(total + 1) - math.lgamma(hits + 1) - math.lgamma(total - hits + 1)
        for hits in range(count + 1)
    ]

    low = count / total
    high = 1.0
    for _ in range(_BISECTION_STEPS):
        share = (low + high) / 2
        probability = sum(
            math.exp(log_binomial + hits * math.log(share) + (total - hits) * math.log1p(-share))
            for hits, log_binomial in enumerate(log_binomials)
        )
        if probability > ERROR_RATE / 2:
            low = share
        else:
            high = share
    return high


def compare_outcomes(first: Sequence[bool], second: Sequence[bool], error_rate: float) -> int:
    """Return 1 if `first` is true more often, -1 if `second` is, and 0 if the runs show neither.

    The runs are paired in their order. Each pair is predicted from the earlier ones, once with a
    share for each variant and once with a common share. Without a true difference, the ratio of the
    two likelihoods ever reaches 1 / `error_rate` with a probability of at most `error_rate`. So the
    result may be read after every run, and a sweep may be stopped or extended because of it.

    Source: R. Turner, A. Ly and P. Grünwald, Generic E-variables for exact sequential k-sample
    tests that allow for optional stopping.
    """
    log_ratio = 0.0
    first_hits = second_hits = 0
    for pairs_seen, (first_outcome, second_outcome) in enumerate(zip(first, second, strict=False)):
        first_share = (first_hits + PRIOR_RUNS) / (pairs_seen + 2 * PRIOR_RUNS)
        second_share = (second_hits + PRIOR_RUNS) / (pairs_seen + 2 * PRIOR_RUNS)
        common_share = (first_share + second_share) / 2

        log_ratio += _log_likelihood_ratio(first_outcome, first_share, common_share)
        log_ratio += _log_likelihood_ratio(second_outcome, second_share, common_share)
        first_hits += first_outcome
        second_hits += second_outcome

    if log_ratio < -math.log(error_rate) or first_hits == second_hits:
        return 0
    return 1 if first_hits > second_hits else -1


def _log_likelihood_ratio(outcome: bool, variant_share: float, common_share: float) -> float:
    if outcome:
        return math.log(variant_share / common_share)
    return math.log((1 - variant_share) / (1 - common_share))
