"""Derives from the runs of an edge search the value of the varied field at which harm begins.

A run is *harmful* if it lost nodes or, in a search for *limits* (SLOs), if it broke a limit. Of two
values, the *milder* one is nearer to the harmless end of the range. All values are positive.

An *attempt* is any execution, and a `Trial` is one that was completed. An attempt does not *count*
if it is unfinished, or if a *doubt*, such as a busy host, leaves its verdict unknown. No threshold
may depend on such an attempt.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from lab.checkers.limits import LimitResult
from lab.checkers.verdict import Verdict
from lab.core.formatting import NBSP, long_duration
from lab.report.sweep.attempts import Attempt, has_broken_limit
from lab.studies.edge.estimate import (
    EdgeFound,
    Outcomes,
    SearchAxis,
    ThresholdEstimate,
    estimate_threshold,
    runs_needed,
)
from lab.studies.sweep.plan import RUN_ATTEMPTS_MAX

BACKLOG_FIELD = "workload.backlog_s"

# A *link* is a numbered step of the cascade, which *fires* in a run that shows it. The search looks
# for the thresholds of these two.
NODES_LOST_LINK = 3
NO_RECOVERY_LINK = 10


@dataclass(frozen=True, slots=True)
class Trial:
    """Holds one completed run of a search, with its value of the varied field.

    `href` is the relative URL of the run's report. A simulated run has none.
    """

    value: float
    verdict: Verdict
    href: str | None = None
    number: int = 0

    @property
    def attempt(self) -> Attempt:
        """Return the run as the tables show it."""
        return Attempt(f"run {self.number}", self.verdict, self.href, round=self.number)

    @property
    def broke_limit(self) -> bool | None:
        """Return whether a limit was broken, or None if the run cannot tell."""
        if has_broken_limit(self.verdict):
            return True
        has_unknown_limit = any(limit.status == "unknown" for limit in self.verdict.limits)
        if has_unknown_limit or self.verdict.verdict == "unknown":
            return None
        return False

    def link_fired(self, link: int) -> bool | None:
        """Return whether the link fired, or None if the run cannot tell."""
        if self.verdict.verdict == "unknown":
            return None
        status = self.verdict.link(link).status
        return status == "fired" if status in ("fired", "quiet") else None


class SearchAttempt(NamedTuple):
    """Holds an attempt with its value. `is_harmful` is None if the attempt does not count."""

    value: float
    attempt: Attempt
    is_harmful: bool | None = None


@dataclass(frozen=True, slots=True)
class Threshold:
    """States where a link begins to fire. All forms of the answer use this one value.

    Args:
        found: where the threshold lies relative to the range.
        value: the threshold; it is None unless `found` is "edge".
        exceptions: the runs that ended differently than the threshold predicts.
    """

    found: EdgeFound
    value: float | None
    exceptions: Outcomes


@dataclass(frozen=True, slots=True)
class SearchResult:
    """Holds the runs of one *arm*, a variant of the experiment, and derives its edge from them.

    Args:
        arm: the name of the arm; it is empty if there is only one.
        field, axis: the varied field, and the range of its values.
        runs: all finished runs, in the order in which they ran.
        hints: the simulator's estimate of each link's threshold, by the number of the link.
        simulated: whether the runs themselves are simulated.
        on_kind: whether they ran on the lab's own nodes.
        by_limits: whether a broken limit makes a run harmful. Otherwise a lost node does.
        unfinished: the attempts that did not run to their end.
    """

    arm: str
    field: str
    axis: SearchAxis
    runs: Sequence[Trial]
    hints: Mapping[int, float]
    simulated: bool = False
    on_kind: bool = False
    by_limits: bool = False
    unfinished: Sequence[SearchAttempt] = ()

    @property
    def views(self) -> list["SearchResult"]:
        """Return this result once for each kind of harm: lost nodes, broken limits, or both.

        An experiment's limits are searched even if they do not decide its verdict.
        """
        if not self.by_limits and any(run.verdict.limits for run in self.runs):
            return [self, replace(self, by_limits=True)]
        return [self]

    @property
    def attempts(self) -> list[SearchAttempt]:
        """Return every attempt, finished or not, in the order in which they ran."""
        finished = [
            SearchAttempt(run.value, run.attempt, self.is_harmful(run)) for run in self.runs
        ]
        return sorted([*self.unfinished, *finished], key=lambda entry: entry.attempt.round)

    @property
    def inconclusive(self) -> bool:
        """Return whether no run counts, or the search gave up because its last runs did not."""
        return all(self.is_harmful(run) is None for run in self.runs[-RUN_ATTEMPTS_MAX:])

    @property
    def has_injected_loss(self) -> bool:
        """Return whether the fault itself takes nodes down. Only other lost nodes then do harm."""
        links = (run.verdict.link(NODES_LOST_LINK) for run in self.runs)
        return any("injected_nodes" in link.evidence for link in links)

    def is_harmful(self, run: Trial) -> bool | None:
        """Return whether the run is beyond the edge, or None if it cannot tell."""
        return run.broke_limit if self.by_limits else run.link_fired(NODES_LOST_LINK)

    def harm_outcomes(self) -> Outcomes:
        """Return whether each run that counts was harmful, mildest value first."""
        return self._sorted_outcomes(self.is_harmful)

    def outcomes(self, link: int) -> Outcomes:
        """Return whether the link fired in each run that can tell, mildest value first."""
        return self._sorted_outcomes(lambda run: run.link_fired(link))

    def count_losses(self, value: float) -> tuple[int, int]:
        """Return how many runs with this value lost nodes, and how many can tell."""
        losses = [lost for tried, lost in self.outcomes(NODES_LOST_LINK) if tried == value]
        return sum(losses), len(losses)

    def _sorted_outcomes(self, outcome_of: Callable[[Trial], bool | None]) -> Outcomes:
        outcomes = []
        for run in self.runs:
            outcome = outcome_of(run)
            if outcome is not None:
                outcomes.append((run.value, outcome))
        # Among runs with the same value, the harmful ones come first.
        return sorted(outcomes, key=lambda pair: (self.axis.step_of_value(pair[0]), not pair[1]))

    # The two sides of the edge. Each is None if no run lies there.

    @property
    def first_harm(self) -> float | None:
        """Return the mildest value at which a run that counts was harmful."""
        return next((value for value, harmed in self.harm_outcomes() if harmed), None)

    @property
    def last_harmless(self) -> float | None:
        """Return the harshest tried value up to which no run that counts was harmful."""
        return self._last_value_before(self.first_harm)

    @property
    def doubted_harm(self) -> float | None:
        """Return the mildest value up to `last_harmless` at which an uncounted attempt saw harm.

        The edge then depends on that attempt. Some doubts are raised only for harmful runs, so
        repeating such a run until it is harmless would hide the harm.
        """
        last_harmless = self.last_harmless
        if last_harmless is None:
            return None

        values = []
        for value, attempt, is_harmful in self.attempts:
            is_doubted = is_harmful is None and self._saw_harm(attempt)
            if is_doubted and self.axis.is_up_to(value, last_harmless):
                values.append(value)
        return min(values, key=self.axis.step_of_value, default=None)

    @property
    def survived(self) -> float | None:
        """Return the harshest tried value up to which no attempt saw harm, counted or not."""
        return self._last_value_before(self.doubted_harm or self.first_harm)

    @property
    def sides_of_edge(self) -> list[float]:
        """Return `survived` and `first_harm`, as far as they exist."""
        return [value for value in (self.survived, self.first_harm) if value is not None]

    def is_harmless_up_to(self, value: float) -> bool | None:
        """Return whether no value up to this one is harmful, or None if the runs cannot tell."""
        if self.first_harm is not None and self.axis.is_up_to(self.first_harm, value):
            return False
        if self.survived is not None and self.axis.is_up_to(value, self.survived):
            return True
        return None

    def _saw_harm(self, attempt: Attempt) -> bool:
        return bool(attempt.limits_seen_broken) if self.by_limits else attempt.saw_lost_nodes

    def _last_value_before(self, harmful: float | None) -> float | None:
        values = [value for value, _ in self.harm_outcomes()]
        if harmful is not None:
            values = [value for value in values if self.axis.is_milder(value, than=harmful)]
        return values[-1] if values else None

    # The thresholds of the links.

    def estimate(self, link: int) -> ThresholdEstimate:
        """Estimate the value at which the link fires in half of the runs."""
        # The simulator's hint is used only for lost nodes.
        hint = self.hints.get(link) if link == NODES_LOST_LINK else None
        return estimate_threshold(self.axis, self.outcomes(link), hint)

    def threshold(self, link: int) -> Threshold | None:
        """Return the link's threshold, or None if no run can tell or a doubt leaves it open."""
        outcomes = self.outcomes(link)
        if not outcomes or (link == NODES_LOST_LINK and self.doubted_harm):
            return None

        if all(fired for _, fired in outcomes):
            return Threshold("all", None, ())
        if not any(fired for _, fired in outcomes):
            return Threshold("none", None, ())
        if link == NODES_LOST_LINK:
            return self._survived_threshold(outcomes)
        return self._estimated_threshold(link, outcomes)

    def _survived_threshold(self, outcomes: Outcomes) -> Threshold:
        """Put the threshold at `survived` and not at the estimate, so that no loss is before it."""
        survived = self.survived
        harmless = [(value, lost) for value, lost in outcomes if not lost]
        if survived is None:
            return Threshold("all", None, harmless)

        beyond = [(value, lost) for value, lost in harmless if self.axis.is_milder(survived, value)]
        return Threshold("edge", survived, beyond)

    def _estimated_threshold(self, link: int, outcomes: Outcomes) -> Threshold:
        estimate = self.estimate(link)
        edge = round_to_two_digits(estimate.middle) if estimate.found == "edge" else None

        exceptions = []
        for value, fired in outcomes:
            should_fire = self.axis.is_up_to(edge, value) if edge else estimate.found == "all"
            if fired != should_fire:
                exceptions.append((value, fired))
        return Threshold(estimate.found, edge, exceptions)

    def runs_saved(self) -> int | None:
        """Return how many runs the hint saves in a search without noise; None without a hint."""
        if NODES_LOST_LINK not in self.hints or not self.outcomes(NODES_LOST_LINK):
            return None

        edge = self.estimate(NODES_LOST_LINK).middle
        runs_with_hint = runs_needed(self.axis, edge, self.hints[NODES_LOST_LINK])
        return runs_needed(self.axis, edge) - runs_with_hint

    # Each limit on its own.

    @property
    def limit_names(self) -> list[str]:
        """Return the limits in the order in which they break. Those that never broke come last."""

        def breaking_step(name: str) -> float:
            value = self.limit_broken_at(name)
            return self.axis.step_of_value(value) if value else math.inf

        names = [limit.name for run in self._counted_runs() for limit in run.verdict.limits]
        return sorted(dict.fromkeys(names), key=breaking_step)

    @property
    def first_broken_limits(self) -> list[str]:
        """Return the limits that broke at `first_harm`, or none if a doubt leaves that open."""
        if self.doubted_harm or not self.first_harm:
            return []
        return [name for name in self.limit_names if self.limit_broken_at(name) == self.first_harm]

    def limit_results(self, name: str) -> list[tuple[Trial, LimitResult]]:
        """Return each run that counts with its result for this limit, mildest value first."""
        results = []
        for run in sorted(self._counted_runs(), key=lambda run: self.axis.step_of_value(run.value)):
            results += [(run, limit) for limit in run.verdict.limits if limit.name == name]
        return results

    def limit_broken_at(self, name: str) -> float | None:
        """Return the mildest value at which a run broke this limit, if any did."""
        for run, limit in self.limit_results(name):
            if limit.status == "broken":
                return run.value
        return None

    def _counted_runs(self) -> list[Trial]:
        return [run for run in self.runs if self.is_harmful(run) is not None]

    # Words for the answer.

    @property
    def node_noun(self) -> str:
        """Return what sentences call a node whose loss counts."""
        return "other node" if self.has_injected_loss else "node"

    def format_value(self, value: float) -> str:
        """Format a value of the varied field, with the unit at the end of the field's name."""
        if self.field == BACKLOG_FIELD:
            return long_duration(value)
        # The other searches keep the wording of their released files, which lacks this unit.
        if self.by_limits and self.field.endswith("_ms"):
            return f"{value:g}{NBSP}ms"
        if self.field.endswith("_s") and not self.field.endswith("_per_s"):
            return f"{value:g}{NBSP}s"
        return f"{value:g}"


def round_to_two_digits(value: float) -> float:
    """Round an estimate to two significant digits, because the runs cannot tell more."""
    return float(f"{value:.2g}")
