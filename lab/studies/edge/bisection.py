"""Chooses the value of the next run of an edge search, like `git bisect` for a numeric field.

A run is good or bad, and the *edge* lies between the two kinds. A search looks for up to two edges,
one after the other, and each has its own budget of runs:

1. `_NodeStrategy` finds where nodes are lost, and in the simulator also where the platform no
   longer recovers. It uses the noise-tolerant bisection of `estimate.py`.
2. `_LimitStrategy` finds where the first SLO (a *limit*) breaks. It is a plain bisection.

Each value follows from the results so far, so a search can continue from its stored runs.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace

from lab.studies.attempts import RUN_ATTEMPTS_MAX
from lab.studies.edge.edges import Edge, LimitEdge, NodeEdge, edges_of
from lab.studies.edge.estimate import ESTIMATE_RUNS_MAX, PRECISION_FACTOR
from lab.studies.edge.result import (
    NO_RECOVERY_LINK,
    NODES_LOST_LINK,
    Grade,
    SearchResult,
    SearchRun,
)
from lab.studies.edge.spec import SearchSpec
from lab.studies.edge.thresholds import estimate_link

SIMULATED_RUNS_MAX = 2 * ESTIMATE_RUNS_MAX
"""In the simulator, lost nodes and the recovery share this budget."""

LIMIT_RUNS_MAX = 7
"""A search for a broken limit has this many runs; with runs of 200 s it ends within 25 minutes."""

# A search for a broken limit narrows the edge to this factor, and then repeats both sides until
# each has this many runs. The values are chosen so that a range of a factor of 60 takes six runs.
LIMIT_PRECISION_FACTOR = 1.3
LIMIT_RUNS_PER_SIDE = 2


def runs_max_per_arm(spec: SearchSpec) -> int:
    """Return how many runs one search can take on containers, not counting unknown ones."""
    runs = 0 if spec.limits_only else ESTIMATE_RUNS_MAX
    if spec.has_limits:
        runs += LIMIT_RUNS_MAX
        if spec.at_least is not None:
            runs += 1  # The required value may need a run of its own.
    return runs


class Bisection:
    """Holds the state of the search for one variant of the experiment.

    Args:
        spec: what to search.
        result: a result without runs, to which `add` appends them.
        stored_runs: the runs that an earlier command has made, oldest first.
    """

    def __init__(
        self, spec: SearchSpec, result: SearchResult, stored_runs: Sequence[SearchRun]
    ) -> None:
        self.result = result
        self._spec = spec
        self._stored_run_count = len(stored_runs)
        self._strategies: dict[type[Edge], _NodeStrategy | _LimitStrategy] = {
            NodeEdge: _NodeStrategy(spec),
            LimitEdge: _LimitStrategy(spec),
        }
        for run in stored_runs:
            self.add(run)

    @property
    def next_number(self) -> int:
        return max((run.number for run in self.result.runs), default=0) + 1

    def add(self, run: SearchRun) -> None:
        """Add a completed run, and charge it to the budget of each edge that asked for it."""
        edges_before_run = edges_of(self.result)
        self.result = replace(self.result, runs=(*self.result.runs, run))

        for edge in edges_before_run:
            # A stored run does not say which edge chose it, so the choice is made again. It uses no
            # budget if it is unknown, or if it was chosen for another range.
            strategy = self._strategies[type(edge)]
            if edge.grade(run) is not Grade.UNKNOWN and run.value == strategy.next_value(edge):
                strategy.runs_spent += 1

    def next_value(self) -> float | None:
        """Return the value of the next run, or None if the search is over."""
        # Stored unknown runs are no reason to give up: the user may have removed their cause.
        new_runs = len(self.result.runs) - self._stored_run_count
        may_give_up = new_runs >= RUN_ATTEMPTS_MAX

        for edge in edges_of(self.result):
            if may_give_up and edge.is_inconclusive:
                continue
            value = self._strategies[type(edge)].next_value(edge)
            if value is None:
                value = self._undecided_required_value(edge)
            if value is not None:
                return value
        return None

    def _undecided_required_value(self, edge: Edge) -> float | None:
        """Return the value of `--at-least` if no run decides it and it has not been tried."""
        required = self._spec.at_least
        if required is None or edge.grade_up_to(required) is not Grade.UNKNOWN:
            return None
        return None if required in edge.values(Grade.GOOD, Grade.BAD) else required


@dataclass
class _NodeStrategy:
    spec: SearchSpec
    runs_spent: int = 0

    def next_value(self, edge: Edge) -> float | None:
        value = self._locate_losses(edge)
        return self._locate_no_recovery(edge.search) if value is None else value

    def _locate_losses(self, edge: Edge) -> float | None:
        if self.runs_spent >= ESTIMATE_RUNS_MAX:
            return None
        estimate = estimate_link(edge.search, NODES_LOST_LINK)
        if estimate.converged:
            return self._close_remaining_gap(edge)
        return self.spec.round_value(estimate.next)

    def _close_remaining_gap(self, edge: Edge) -> float | None:
        """Narrow the gap before the first bad run, if the estimate took that run for an outlier."""
        axis = self.spec.axis
        if edge.first_bad is None:
            return None
        if not axis.is_milder(axis.harmless, than=edge.first_bad):  # The range has no milder value.
            return None
        if edge.last_good is None:
            return axis.harmless

        middle = _middle_of_wide_gap(self.spec, edge.last_good, edge.first_bad, PRECISION_FACTOR)
        return middle if middle is not None and axis.contains(middle) else None

    def _locate_no_recovery(self, search: SearchResult) -> float | None:
        has_recovery_phase = bool(search.outcomes(NO_RECOVERY_LINK))
        if not search.simulated or not has_recovery_phase or self.runs_spent >= SIMULATED_RUNS_MAX:
            return None
        estimate = estimate_link(search, NO_RECOVERY_LINK)
        return None if estimate.converged else self.spec.round_value(estimate.next)


@dataclass
class _LimitStrategy:
    spec: SearchSpec
    runs_spent: int = 0

    def next_value(self, edge: Edge) -> float | None:
        """Halve the gap around the edge until it is narrow, try its sides, and confirm them."""
        if self.runs_spent >= LIMIT_RUNS_MAX:
            return None

        mild, harsh = self._gap(edge)
        middle = _middle_of_wide_gap(self.spec, mild, harsh, LIMIT_PRECISION_FACTOR)
        if middle is not None:
            return middle
        return next(iter(self._untried_sides(edge) + self._unconfirmed_sides(edge)), None)

    def _gap(self, edge: Edge) -> tuple[float, float]:
        """Return the values in the range between which the edge must lie, the mild one first."""
        axis = self.spec.axis
        mild = axis.harmless if edge.last_good is None else axis.clamp(edge.last_good)
        harsh = axis.harmful if edge.first_bad is None else axis.clamp(edge.first_bad)
        return mild, harsh

    def _untried_sides(self, edge: Edge) -> list[float]:
        wanted = list(self._gap(edge))
        if edge.last_good is None or edge.first_bad is None:
            wanted += self.spec.axis.ends  # No edge is seen yet, so test the whole range.

        tried = edge.values(Grade.GOOD, Grade.BAD)
        return [value for value in wanted if value not in tried]

    def _unconfirmed_sides(self, edge: Edge) -> list[float]:
        sides = [side for side in (edge.last_good, edge.first_bad) if side is not None]
        in_range = filter(self.spec.axis.contains, sides)
        tried = edge.values(Grade.GOOD, Grade.BAD)
        return [side for side in in_range if tried.count(side) < LIMIT_RUNS_PER_SIDE]


def _middle_of_wide_gap(spec: SearchSpec, mild: float, harsh: float, factor: float) -> float | None:
    """Return the rounded geometric mean, or None if the values are within this factor."""
    middle = spec.round_value(math.sqrt(mild * harsh))
    is_wide = max(mild / harsh, harsh / mild) > factor
    return middle if is_wide and middle not in (mild, harsh) else None
