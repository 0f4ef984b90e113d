"""Chooses the value of the next run of an edge search, like `git bisect` for a numeric field.

A run is good or bad, and the *edge* lies between the two kinds. A search looks for up to two edges,
one after the other, and each has its own budget of runs:

1. Where nodes are lost, and in the simulator also where the platform no longer recovers. This uses
   the noise-tolerant bisection of `estimate.py`.
2. Where the first SLO (a *limit*) breaks, if the experiment has any. This is a plain bisection.

Each value follows from the results so far, so a search can continue from its stored runs.
"""

import math
from collections.abc import Sequence
from dataclasses import replace

from lab.studies.edge.edges import Edge, LimitEdge, edges_of
from lab.studies.edge.estimate import PRECISION_FACTOR, RUNS_MAX
from lab.studies.edge.result import NO_RECOVERY_LINK, NODES_LOST_LINK, Grade, SearchResult, Trial
from lab.studies.edge.spec import LIMIT_RUNS_MAX, SearchSpec
from lab.studies.edge.thresholds import estimate_link
from lab.studies.sweep.plan import RUN_ATTEMPTS_MAX

# A search for a broken limit narrows the edge to this factor, and then repeats both sides until
# each has this many runs. The values are chosen so that a range of a factor of 60 takes six runs.
LIMIT_PRECISION_FACTOR = 1.3
LIMIT_RUNS_PER_SIDE = 2


class Bisection:
    """Holds the state of the search for one variant of the experiment.

    Args:
        spec: what to search.
        result: a result without runs, to which `add` appends them.
        stored_runs: the runs that an earlier command has made, oldest first.
    """

    def __init__(
        self, spec: SearchSpec, result: SearchResult, stored_runs: Sequence[Trial]
    ) -> None:
        self.result = result
        self._spec = spec
        self._stored_run_count = len(stored_runs)
        self._runs_for_nodes = 0
        self._runs_for_limits = 0
        for run in stored_runs:
            self.add(run)

    @property
    def next_number(self) -> int:
        return max((run.number for run in self.result.runs), default=0) + 1

    def add(self, run: Trial) -> None:
        """Add a completed run, and charge it to the budget of each edge that asked for it."""
        for edge in edges_of(self.result):
            # An unknown run, or a stored run that was chosen for another range, uses no budget.
            if edge.grade(run) is Grade.UNKNOWN or run.value != self._bisect(edge):
                continue
            if isinstance(edge, LimitEdge):
                self._runs_for_limits += 1
            else:
                self._runs_for_nodes += 1
        self.result = replace(self.result, runs=(*self.result.runs, run))

    def next_value(self) -> float | None:
        """Return the value of the next run, or None if the search is over."""
        # Stored unknown runs are no reason to give up: the user may have removed their cause.
        new_runs = len(self.result.runs) - self._stored_run_count
        may_give_up = new_runs >= RUN_ATTEMPTS_MAX

        for edge in edges_of(self.result):
            if may_give_up and edge.is_inconclusive:
                continue
            if value := self._bisect(edge) or self._undecided_required_value(edge):
                return value
        return None

    def _undecided_required_value(self, edge: Edge) -> float | None:
        """Return the value of `--at-least` if no run decides it and it has not been tried."""
        required = self._spec.at_least
        if required is None or edge.grade_up_to(required) is not Grade.UNKNOWN:
            return None
        return None if required in edge.values(Grade.GOOD, Grade.BAD) else required

    def _bisect(self, edge: Edge) -> float | None:
        """Return the next value for this edge, or None if it is found or its budget is spent."""
        if isinstance(edge, LimitEdge):
            return self._next_value_for_limits(edge)
        return self._next_value_for_losses(edge) or self._next_value_for_recovery()

    def _next_value_for_losses(self, edge: Edge) -> float | None:
        if self._runs_for_nodes >= RUNS_MAX:
            return None
        estimate = estimate_link(self.result, NODES_LOST_LINK)
        if not estimate.converged:
            return self._spec.rounded(estimate.next)

        # The estimate tolerates an outlier, which can leave a wide gap before the first bad run.
        axis = self._spec.axis
        if edge.first_bad is None or axis.is_up_to(edge.first_bad, axis.harmless):
            return None
        if edge.last_good is None:
            return axis.harmless
        middle = self._middle_of_wide_gap(edge.last_good, edge.first_bad, PRECISION_FACTOR)
        return middle if middle is not None and axis.contains(middle) else None

    def _next_value_for_recovery(self) -> float | None:
        # This adds `RUNS_MAX` to the budget, and may use what the search for losses has left.
        if not self.result.simulated or self._runs_for_nodes >= 2 * RUNS_MAX:
            return None
        if not self.result.outcomes(NO_RECOVERY_LINK):  # The experiment has no recovery phase.
            return None
        estimate = estimate_link(self.result, NO_RECOVERY_LINK)
        return None if estimate.converged else self._spec.rounded(estimate.next)

    def _next_value_for_limits(self, edge: Edge) -> float | None:
        if self._runs_for_limits >= LIMIT_RUNS_MAX:
            return None

        # First, halve the gap around the edge until it is narrow.
        axis = self._spec.axis
        mild_side = axis.clamp(edge.last_good or axis.harmless)
        harsh_side = axis.clamp(edge.first_bad or axis.harmful)
        middle = self._middle_of_wide_gap(mild_side, harsh_side, LIMIT_PRECISION_FACTOR)
        if middle is not None:
            return middle

        # Then try both sides of the gap, and both ends of the range if one side has no run.
        tried = edge.values(Grade.GOOD, Grade.BAD)
        wanted = [mild_side, harsh_side]
        if edge.last_good is None or edge.first_bad is None:
            wanted += axis.ends
        for value in wanted:
            if value not in tried:
                return value

        # Last, confirm each side.
        for side in (edge.last_good, edge.first_bad):
            if side is not None and axis.contains(side) and tried.count(side) < LIMIT_RUNS_PER_SIDE:
                return side
        return None

    def _middle_of_wide_gap(self, mild: float, harsh: float, precision: float) -> float | None:
        """Return the rounded geometric mean, or None if the values are within this factor."""
        middle = self._spec.rounded(math.sqrt(mild * harsh))
        is_wide = max(mild / harsh, harsh / mild) > precision
        return middle if is_wide and middle not in (mild, harsh) else None
