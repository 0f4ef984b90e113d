"""Chooses the value of the next run of an edge search, which looks for where harm begins.

The search has up to two parts, each with its own *view* of the runs and its own budget of runs:

1. It finds the thresholds of *links*, which are steps of the cascade: the loss of nodes, and in the
   simulator also the failure to recover. This uses the noise-tolerant bisection of `estimate.py`.
2. If the experiment has *limits* (SLOs), a plain bisection finds where the first one breaks.

Each value follows from the results so far, so a search can continue from its stored runs. All
values are positive, so only None is false.
"""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from lab.studies.edge.estimate import PRECISION_FACTOR, RUNS_MAX
from lab.studies.edge.result import NODES_LOST_LINK, SearchResult, Trial
from lab.studies.edge.spec import LIMIT_RUNS_MAX, SearchSpec
from lab.studies.sweep.plan import RUN_ATTEMPTS_MAX

# A search for a broken limit narrows the edge to this factor, and then repeats both sides until
# each has this many runs. The values are chosen so that a range of a factor of 60 takes six runs.
LIMIT_PRECISION_FACTOR = 1.3
LIMIT_RUNS_PER_SIDE = 2


@dataclass(slots=True)
class Bisection:
    """Holds the state of the search for one variant of the experiment.

    Args:
        spec: what to search.
        links: the links whose thresholds are searched, in turn.
        result: the runs so far.
        stored_runs: how many of these runs an earlier command has made.
        link_runs, limit_runs: how much of its budget each part has used.
    """

    spec: SearchSpec
    links: Sequence[int]
    result: SearchResult
    stored_runs: int = 0
    link_runs: int = 0
    limit_runs: int = 0

    @property
    def next_number(self) -> int:
        return max((run.number for run in self.result.runs), default=0) + 1

    def add_stored(self, trials: Iterable[Trial]) -> None:
        """Add the runs of an earlier command."""
        for trial in trials:
            self.add(trial)
        self.stored_runs = len(self.result.runs)

    def add(self, trial: Trial) -> None:
        """Add a completed run, and charge it to the budget of each part that asked for it."""
        for view in self.result.views:
            # An unknown run, or a stored run that was chosen for another range, uses no budget.
            if view.is_harmful(trial) is None or trial.value != self._bisect(view):
                continue
            if view.by_limits:
                self.limit_runs += 1
            else:
                self.link_runs += 1
        self.result = replace(self.result, runs=(*self.result.runs, trial))

    def next_value(self) -> float | None:
        """Return the value of the next run, or None if the search is over."""
        # Stored unknown runs are no reason to give up: the user may have removed their cause.
        new_runs = len(self.result.runs) - self.stored_runs
        may_give_up = new_runs >= RUN_ATTEMPTS_MAX

        for view in self.result.views:
            if may_give_up and view.inconclusive:
                continue
            value = self._bisect(view) or self._undecided_required_value(view)
            if value:
                return value
        return None

    def _undecided_required_value(self, view: SearchResult) -> float | None:
        """Return the value of `--at-least` if no run decides it and it has not been tried."""
        required = self.spec.at_least
        if required is None or view.is_harmless_up_to(required) is not None:
            return None
        was_tried = any(value == required for value, _ in view.harm_outcomes())
        return None if was_tried else required

    def _bisect(self, view: SearchResult) -> float | None:
        return self._next_value_for_limits(view) if view.by_limits else self._next_value_for_links()

    def _next_value_for_links(self) -> float | None:
        for position, link in enumerate(self.links, start=1):
            # Each link adds `RUNS_MAX` to the budget, and may use what earlier links have left.
            if self.link_runs >= position * RUNS_MAX:
                continue
            # No run judges the recovery if the experiment has no recovery phase.
            if link != NODES_LOST_LINK and not self.result.outcomes(link):
                continue

            estimate = self.result.estimate(link)
            if not estimate.converged:
                return self.spec.rounded(estimate.next)
            if link == NODES_LOST_LINK and (value := self._value_before_first_loss()):
                return value
        return None

    def _value_before_first_loss(self) -> float | None:
        """Return a value in the gap before the first loss of nodes, if an outlier left it wide."""
        axis = self.spec.axis
        first_harm = self.result.first_harm
        if first_harm is None or axis.step_of_value(first_harm) <= 0:
            return None

        last_harmless = self.result.last_harmless
        if last_harmless is None:
            return axis.harmless
        middle = self._middle_of_wide_gap(last_harmless, first_harm, PRECISION_FACTOR)
        return middle if middle is not None and axis.contains(middle) else None

    def _next_value_for_limits(self, view: SearchResult) -> float | None:
        if self.limit_runs >= LIMIT_RUNS_MAX:
            return None

        # First, halve the gap around the edge until it is narrow.
        axis = self.spec.axis
        kept = view.last_harmless
        broken = view.first_harm
        mild_side = axis.clamp(kept or axis.harmless)
        harsh_side = axis.clamp(broken or axis.harmful)
        middle = self._middle_of_wide_gap(mild_side, harsh_side, LIMIT_PRECISION_FACTOR)
        if middle is not None:
            return middle

        # Then try both sides of the gap, and both ends of the range if one side has no run.
        tried = [value for value, _ in view.harm_outcomes()]
        wanted = [mild_side, harsh_side]
        if not (kept and broken):
            wanted += axis.ends
        for value in wanted:
            if value not in tried:
                return value

        # Last, confirm each side.
        for side in (kept, broken):
            if side and axis.contains(side) and tried.count(side) < LIMIT_RUNS_PER_SIDE:
                return side
        return None

    def _middle_of_wide_gap(self, mild: float, harsh: float, precision: float) -> float | None:
        """Return the rounded middle of two values, or None if they are too close to be split."""
        middle = self.spec.rounded(math.sqrt(mild * harsh))
        is_wide = max(mild / harsh, harsh / mild) > precision
        return middle if is_wide and middle not in (mild, harsh) else None
