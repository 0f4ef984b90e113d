"""Estimates a threshold from a few runs, although the same value is sometimes harmful and sometimes not.

This is a probabilistic bisection. Each candidate threshold has a weight, and a run moves weight towards the candidates that explain its
outcome. The next run is at the weighted median.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import accumulate
from statistics import NormalDist
from typing import Literal

CANDIDATE_STEP_FACTOR = 1.09
"""Neighbouring candidates differ by this factor, which is finer than runs can tell apart."""
STEPS_OUTSIDE_RANGE = 8
"""Candidates reach a factor of 2 beyond each end of the range."""
PRIOR_OUTSIDE_RANGE, PRIOR_FAR_FROM_HINT = 0.25, 0.1
"""Candidates outside the range, and those far from the simulator's hint, start with these weights. All others start with 1."""
OUTLIER_SHARE, NOISE_LOG2 = 0.03, 0.2
"""This share of the runs is assumed to be outliers, and the others to have this standard deviation, in powers of two. With these values, a
simulated search with 15 % noise and 2 % outliers takes 7 runs and has a median error of 6 %."""
RUNS_MIN, RUNS_MAX = 3, 8
PRECISION_FACTOR = 1.26
"""The search ends when 80 % of the weight is within this factor, or after `RUNS_MAX` runs."""
LIMIT_RUNS_MAX, LIMIT_PRECISION_FACTOR, LIMIT_RUNS_PER_SIDE = 7, 1.3, 2
"""A search for a broken limit narrows the edge to this factor, and then repeats both sides. The values are chosen so that a range of a
factor of 60 takes six runs, and a search with runs of 200 s ends within 25 minutes."""
HINT_TOLERANCE = math.sqrt(2)
"""The threshold on containers is assumed to be within this factor of the simulator's."""


@dataclass(frozen=True, slots=True)
class SearchAxis:
    """Spans the searched values on a logarithmic scale. The harmful end may be the smaller one, as with a CPU cap."""

    harmless: float
    harmful: float

    @property
    def steps(self) -> int:
        """Return the number of steps between both ends."""
        return max(1, round(abs(math.log(self.harmful / self.harmless)) / math.log(CANDIDATE_STEP_FACTOR)))

    @property
    def middle(self) -> float:
        """Return the geometric mean of both ends."""
        return self.value_at_step(self.steps / 2)

    @property
    def is_rising(self) -> bool:
        """Return whether larger values are more harmful."""
        return self.harmless < self.harmful

    def contains(self, value: float) -> bool:
        """Return whether the value is within the range."""
        return min(self.harmless, self.harmful) <= value <= max(self.harmless, self.harmful)

    def clamp(self, value: float) -> float:
        """Return the value, or the nearest end if it is outside the range."""
        return sorted((self.harmless, value, self.harmful))[1]

    def value_at_step(self, step: float) -> float:
        """Return the value that lies this many steps from the harmless end."""
        return self.harmless * math.pow(self.harmful / self.harmless, step / self.steps)

    def step_of_value(self, value: float) -> float:
        """Return how many steps a value lies from the harmless end."""
        return self.steps * math.log(value / self.harmless) / math.log(self.harmful / self.harmless)


@dataclass(frozen=True, slots=True)
class ThresholdEstimate:
    """Summarizes what the runs so far say about the threshold.

    Args:
        found: "none" if the threshold lies beyond the range, "all" if it lies before the range, and otherwise "edge".
        middle: the weighted median of the candidates.
        likely: the two values that enclose 80 % of the weight, the harmless one first.
        next: the value for the next run.
        converged: whether no further run is needed.
    """

    found: Literal["edge", "none", "all"]
    middle: float
    likely: tuple[float, float]
    next: float
    converged: bool


def estimate_threshold(axis: SearchAxis, outcomes: Sequence[tuple[float, bool]], hint: float | None = None) -> ThresholdEstimate:
    """Estimate the threshold.

    Args:
        axis: the values to search.
        outcomes: the value of each run, and whether it was harmful.
        hint: the simulator's estimate of the threshold.
    """
    steps = range(-STEPS_OUTSIDE_RANGE, axis.steps + STEPS_OUTSIDE_RANGE + 1)
    weights = [_prior_weight(axis, step, hint) for step in steps]
    for value, harmed in outcomes:
        likelihoods = [_harm_probability(axis.step_of_value(value) - step) for step in steps]
        weights = [weight * (likelihood if harmed else 1 - likelihood) for weight, likelihood in zip(weights, likelihoods, strict=True)]
    low, middle, high = (_weighted_quantile(steps, weights, share) for share in (0.1, 0.5, 0.9))
    close = (high - low) * math.log(CANDIDATE_STEP_FACTOR) <= math.log(PRECISION_FACTOR) and len({harmed for _, harmed in outcomes}) == 2
    outside = _weighted_quantile(steps, weights, 0.2) > axis.steps or _weighted_quantile(steps, weights, 0.8) < 0
    return ThresholdEstimate(
        found="none" if middle > axis.steps else "all" if middle < 0 else "edge",
        middle=axis.value_at_step(middle),
        likely=(axis.value_at_step(low), axis.value_at_step(high)),
        next=axis.value_at_step(min(max(middle, 0), axis.steps)),
        converged=len(outcomes) >= RUNS_MIN and (close or outside),
    )


def runs_needed(axis: SearchAxis, edge: float, hint: float | None = None) -> int:
    """Return how many runs a search takes if exactly the values beyond `edge` are harmful. The result is at most `RUNS_MAX`."""
    outcomes: list[tuple[float, bool]] = []
    while not (current := estimate_threshold(axis, outcomes, hint)).converged and len(outcomes) < RUNS_MAX:
        outcomes.append((current.next, axis.step_of_value(current.next) > axis.step_of_value(edge)))
    return len(outcomes)


def _prior_weight(axis: SearchAxis, step: int, hint: float | None) -> float:
    """Return the starting weight of the candidate at this step."""
    if hint is None:
        return 1.0 if 0 <= step <= axis.steps else PRIOR_OUTSIDE_RANGE
    return (
        1.0 if abs(step - axis.step_of_value(hint)) * math.log(CANDIDATE_STEP_FACTOR) <= math.log(HINT_TOLERANCE) else PRIOR_FAR_FROM_HINT
    )


def _harm_probability(steps: float) -> float:
    """Return the probability that a run is harmful this many steps beyond the threshold."""
    return OUTLIER_SHARE + (1 - 2 * OUTLIER_SHARE) * NormalDist().cdf(steps * math.log2(CANDIDATE_STEP_FACTOR) / NOISE_LOG2)


def _weighted_quantile(steps: Sequence[int], weights: Sequence[float], share: float) -> int:
    wanted = share * sum(weights)
    return next((step for step, reached in zip(steps, accumulate(weights), strict=True) if reached >= wanted), steps[-1])
