"""Estimates from a few runs how far a setting can go before nodes are lost, although the same setting sometimes harms and sometimes not.

Each possible edge has a weight. A run moves weight towards the edges that explain its outcome, and the next run is at the weighted median.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import accumulate
from statistics import NormalDist
from typing import Literal

STEP = 1.09
"""Ratio between two neighbouring values. Chosen: finer than runs can tell apart."""
OUTSIDE_STEPS = 8
"""Edges are also looked for up to a factor of 2 outside the range."""
WEIGHT_OUTSIDE, WEIGHT_FAR = 0.25, 0.1
"""Chosen: starting weights of edges outside the range, and far from the simulator's; 1 is that of all others."""
STRAY, NOISE = 0.03, 0.2
"""Share of runs with a stray outcome, and the spread of the others, in powers of two. Chosen; a simulated search with 15 % noise and 2 %
stray outcomes takes 7 runs, with an error of 6 % (median)."""
RUNS_MIN, RUNS_MAX = 3, 8
CLOSE = 1.26
"""The search ends when 80 % of the weight is within this factor, or after `RUNS_MAX` runs."""
HINT = math.sqrt(2)
"""Chosen: how far the edge on containers may be from the simulator's, as a factor."""


@dataclass(frozen=True, slots=True)
class Axis:
    """The values to search, from harmless to harmful. The harmful one may be the smaller, as with a CPU cap."""

    harmless: float
    harmful: float

    @property
    def steps(self) -> int:
        """Number of steps between both ends."""
        return max(1, round(abs(math.log(self.harmful / self.harmless)) / math.log(STEP)))

    def has(self, value: float) -> bool:
        """Is the value within the range?"""
        return min(self.harmless, self.harmful) <= value <= max(self.harmless, self.harmful)

    def value(self, step: float) -> float:
        """The value after so many steps."""
        return self.harmless * math.pow(self.harmful / self.harmless, step / self.steps)

    def step(self, value: float) -> float:
        """The step of a value."""
        return self.steps * math.log(value / self.harmless) / math.log(self.harmful / self.harmless)


@dataclass(frozen=True, slots=True)
class Edge:
    """What the runs so far say about the edge.

    Args:
        found: "none" if everything up to the end of the range is survived, "all" if not even its beginning is.
        middle: the median; outside the range unless `found` is "edge".
        likely: 80 % of the weight lies between these two, the harmless one first.
        next: the value for the next run.
        settled: no further run is needed.
    """

    found: Literal["edge", "none", "all"]
    middle: float
    likely: tuple[float, float]
    next: float
    settled: bool


def estimate(axis: Axis, outcomes: Sequence[tuple[float, bool]], hint: float | None = None) -> Edge:
    """Estimate the edge.

    Args:
        axis: the values to search.
        outcomes: value of each run, and if it did harm.
        hint: where the simulator has the edge.
    """
    steps = range(-OUTSIDE_STEPS, axis.steps + OUTSIDE_STEPS + 1)
    weights = [_expected(axis, step, hint) for step in steps]
    for value, harmed in outcomes:
        chances = [_harm(axis.step(value) - step) for step in steps]
        weights = [weight * (chance if harmed else 1 - chance) for weight, chance in zip(weights, chances, strict=True)]
    low, middle, high = (_quantile(steps, weights, share) for share in (0.1, 0.5, 0.9))
    close = (high - low) * math.log(STEP) <= math.log(CLOSE) and len({harmed for _, harmed in outcomes}) == 2
    outside = _quantile(steps, weights, 0.2) > axis.steps or _quantile(steps, weights, 0.8) < 0
    return Edge(
        found="none" if middle > axis.steps else "all" if middle < 0 else "edge",
        middle=axis.value(middle),
        likely=(axis.value(low), axis.value(high)),
        next=axis.value(min(max(middle, 0), axis.steps)),
        settled=len(outcomes) >= RUNS_MIN and (close or outside),
    )


def runs_needed(axis: Axis, edge: float, hint: float | None = None) -> int:
    """Runs until a search is settled, if every run beyond this edge does harm and no other; at most `RUNS_MAX`."""
    outcomes: list[tuple[float, bool]] = []
    while not (so_far := estimate(axis, outcomes, hint)).settled and len(outcomes) < RUNS_MAX:
        outcomes.append((so_far.next, axis.step(so_far.next) > axis.step(edge)))
    return len(outcomes)


def _expected(axis: Axis, step: int, hint: float | None) -> float:
    """Starting weight of an edge."""
    if hint is None:
        return 1.0 if 0 <= step <= axis.steps else WEIGHT_OUTSIDE
    return 1.0 if abs(step - axis.step(hint)) * math.log(STEP) <= math.log(HINT) else WEIGHT_FAR


def _harm(steps: float) -> float:
    """Chance that a run does harm so many steps beyond the edge."""
    return STRAY + (1 - 2 * STRAY) * NormalDist().cdf(steps * math.log2(STEP) / NOISE)


def _quantile(steps: Sequence[int], weights: Sequence[float], share: float) -> int:
    wanted = share * sum(weights)
    return next((step for step, reached in zip(steps, accumulate(weights), strict=True) if reached >= wanted), steps[-1])
