"""Estimates a threshold from a few runs, although the same value is not always harmful.

This is a probabilistic bisection. The *candidates* for the threshold lie on a logarithmic axis, one
*step* apart, and each has a weight. A run multiplies each weight by the probability of its outcome
if that candidate were the threshold. The next run is at the weighted median.
"""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from itertools import accumulate
from statistics import NormalDist

CANDIDATE_STEP_FACTOR = 1.09
"""Neighbouring candidates differ by this factor, which is finer than runs can tell apart."""

STEPS_OUTSIDE_RANGE = 8
"""Candidates reach a factor of 2 beyond each end of the range."""

HINT_TOLERANCE = math.sqrt(2)
"""The threshold on containers is assumed to be within this factor of the simulator's."""

# These candidates start with a lower weight. All others start with 1.
PRIOR_OUTSIDE_RANGE = 0.25
PRIOR_FAR_FROM_HINT = 0.1

# This share of the runs is assumed to be outliers, and the others to have this standard deviation,
# in powers of two. With these values, a simulated search with 15 % noise and 2 % outliers takes
# 7 runs and has a median error of 6 %.
OUTLIER_SHARE = 0.03
NOISE_LOG2 = 0.2

ESTIMATE_RUNS_MIN = 3
ESTIMATE_RUNS_MAX = 8
"""Callers stop after this many runs, even if the estimate has not converged."""

PRECISION_FACTOR = 1.26
"""An estimate converges when its likely values differ by at most this factor."""

LIKELY_QUANTILES = (0.1, 0.9)
"""The candidates between these quantiles are *likely*. They have 80 % of the weight."""
OUTSIDE_QUANTILES = (0.2, 0.8)
"""An estimate also converges when 80 % of the weight lies on one side of the range."""

Outcomes = Sequence[tuple[float, bool]]
"""The value of each run and whether it did harm, such as `[(95, False), (170, True)]`."""


class EdgeFound(StrEnum):
    """Says whether the searched range contains the threshold. edge.json has these values."""

    IN_RANGE = "edge"
    NONE_HARMFUL = "none"
    ALL_HARMFUL = "all"


@dataclass(frozen=True, slots=True)
class SearchAxis:
    """Spans the searched values on a logarithmic scale.

    The harmful end may be the smaller one, as with a CPU limit. So to tell which of two values is
    more harmful, compare their steps, and not the values themselves.
    """

    harmless: float
    harmful: float

    @property
    def ends(self) -> tuple[float, float]:
        return self.harmless, self.harmful

    @property
    def steps(self) -> int:
        """Return the number of steps between both ends."""
        log_span = abs(math.log(self.harmful / self.harmless))
        return max(1, round(log_span / math.log(CANDIDATE_STEP_FACTOR)))

    @property
    def middle(self) -> float:
        """Return the geometric mean of both ends."""
        return self.value_at_step(self.steps / 2)

    @property
    def is_rising(self) -> bool:
        """Return whether larger values are more harmful."""
        return self.harmless < self.harmful

    def contains(self, value: float) -> bool:
        return min(self.ends) <= value <= max(self.ends)

    def clamp(self, value: float) -> float:
        """Return the value, or the nearest end if it is outside the range."""
        _lowest, median, _highest = sorted((self.harmless, value, self.harmful))
        return median

    def sort(self, values: Iterable[float]) -> list[float]:
        """Return the values from harmless to harmful."""
        return sorted(values, key=self.step_of_value)

    def value_at_step(self, step: float) -> float:
        """Return the value that lies this many steps from the harmless end."""
        return self.harmless * math.pow(self.harmful / self.harmless, step / self.steps)

    def step_of_value(self, value: float) -> float:
        """Return how many steps a value lies from the harmless end."""
        return self.steps * math.log(value / self.harmless) / math.log(self.harmful / self.harmless)

    def is_milder(self, value: float, than: float) -> bool:
        """Return whether `value` lies further towards the harmless side."""
        return self.step_of_value(value) < self.step_of_value(than)

    def is_up_to(self, value: float, bound: float) -> bool:
        """Return whether `value` is at most as harmful as `bound`."""
        return self.step_of_value(value) <= self.step_of_value(bound)


@dataclass(frozen=True, slots=True)
class ThresholdEstimate:
    """Summarizes what the runs so far say about the threshold.

    Args:
        found: where the threshold lies relative to the range.
        median: the weighted median of the candidates.
        likely: the two values that enclose 80 % of the weight, the harmless one first.
        next: the value for the next run.
        converged: whether no further run is needed.
    """

    found: EdgeFound
    median: float
    likely: tuple[float, float]
    next: float
    converged: bool


def estimate_threshold(
    axis: SearchAxis, outcomes: Outcomes, hint: float | None = None
) -> ThresholdEstimate:
    """Estimate the threshold from the runs so far. `hint` is the simulator's estimate."""
    weights = _weigh_candidates(axis, outcomes, hint)

    # These three are steps: 0 is the harmless end of the range, and `axis.steps` the harmful end.
    low, high = (_step_at_quantile(weights, share) for share in LIKELY_QUANTILES)
    median = _step_at_quantile(weights, 0.5)

    is_narrow = (high - low) * math.log(CANDIDATE_STEP_FACTOR) <= math.log(PRECISION_FACTOR)
    has_both_outcomes = {harmed for _, harmed in outcomes} == {True, False}
    is_settled = (is_narrow and has_both_outcomes) or _is_outside_range(axis, weights)

    found = EdgeFound.IN_RANGE
    if median > axis.steps:
        found = EdgeFound.NONE_HARMFUL
    elif median < 0:
        found = EdgeFound.ALL_HARMFUL

    return ThresholdEstimate(
        found=found,
        median=axis.value_at_step(median),
        likely=(axis.value_at_step(low), axis.value_at_step(high)),
        next=axis.value_at_step(min(max(median, 0), axis.steps)),
        converged=len(outcomes) >= ESTIMATE_RUNS_MIN and is_settled,
    )


def runs_needed(axis: SearchAxis, edge: float, hint: float | None = None) -> int:
    """Return how many runs a search takes if exactly the values beyond `edge` are harmful."""
    outcomes: list[tuple[float, bool]] = []
    while len(outcomes) < ESTIMATE_RUNS_MAX:
        estimate = estimate_threshold(axis, outcomes, hint)
        if estimate.converged:
            break
        is_harmful = axis.is_milder(edge, than=estimate.next)
        outcomes.append((estimate.next, is_harmful))
    return len(outcomes)


def _is_outside_range(axis: SearchAxis, weights: dict[int, float]) -> bool:
    low, high = (_step_at_quantile(weights, share) for share in OUTSIDE_QUANTILES)
    return high < 0 or low > axis.steps


def _weigh_candidates(axis: SearchAxis, outcomes: Outcomes, hint: float | None) -> dict[int, float]:
    """Return the weight of each candidate by its step, from harmless to harmful."""
    steps = range(-STEPS_OUTSIDE_RANGE, axis.steps + STEPS_OUTSIDE_RANGE + 1)
    weights = {step: _prior_weight(axis, step, hint) for step in steps}

    for value, harmed in outcomes:
        run_step = axis.step_of_value(value)
        for step in steps:
            harm_probability = _harm_probability(run_step - step)
            likelihood = harm_probability if harmed else 1 - harm_probability
            weights[step] *= likelihood
    return weights


def _prior_weight(axis: SearchAxis, step: int, hint: float | None) -> float:
    if hint is None:
        return 1.0 if 0 <= step <= axis.steps else PRIOR_OUTSIDE_RANGE

    log_distance = abs(step - axis.step_of_value(hint)) * math.log(CANDIDATE_STEP_FACTOR)
    return 1.0 if log_distance <= math.log(HINT_TOLERANCE) else PRIOR_FAR_FROM_HINT


def _harm_probability(steps_beyond_threshold: float) -> float:
    """Return how likely a run does harm if its value lies this far beyond the threshold."""
    deviations = steps_beyond_threshold * math.log2(CANDIDATE_STEP_FACTOR) / NOISE_LOG2
    # Outliers keep the probability away from 0 and 1, so that one run rules out no candidate.
    return OUTLIER_SHARE + (1 - 2 * OUTLIER_SHARE) * NormalDist().cdf(deviations)


def _step_at_quantile(weights: dict[int, float], share: float) -> int:
    """Return the first step up to which the candidates have this share of the total weight."""
    wanted_weight = share * sum(weights.values())
    for step, weight_so_far in zip(weights, accumulate(weights.values()), strict=True):
        if weight_so_far >= wanted_weight:
            return step
    return max(weights)
