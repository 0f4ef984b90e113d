"""Derives the thresholds of one variant from its runs. No threshold depends on an attempt that does not count."""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Literal

from lab.checkers.limits import LimitResult
from lab.checkers.verdict import Verdict
from lab.core.formatting import NBSP, long_duration
from lab.report.sweep.attempts import Attempt, has_broken_limit
from lab.studies.edge.estimate import SearchAxis, ThresholdEstimate, estimate_threshold, runs_needed
from lab.studies.sweep.plan import RUN_ATTEMPTS_MAX

BACKLOG_FIELD = "workload.backlog_s"
NODES_LOST_LINK, NO_RECOVERY_LINK = 3, 10
"""These are the numbers of the two links whose thresholds are searched."""


@dataclass(frozen=True, slots=True)
class Trial:
    """Holds one completed run: the value of the varied field, the verdict, the relative URL of the report if any, and its number."""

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
        statuses = {self.verdict.verdict, *(limit.status for limit in self.verdict.limits)}
        return None if "unknown" in statuses else False

    def link_fired(self, link: int) -> bool | None:
        """Return whether the link fired, or None if the run cannot tell."""
        if self.verdict.verdict == "unknown":
            return None
        return {"fired": True, "quiet": False}.get(self.verdict.link(link).status)


@dataclass(frozen=True, slots=True)
class Threshold:
    """States where a link begins to fire. The sentence, the page, the JSON file and the exit code all use this one value.

    Args:
        found: "none" if the link does not fire in the range, "all" if it fires from the start, and otherwise "edge".
        value: the threshold; it is None unless `found` is "edge".
        exceptions: the value and the outcome of each run that ended differently than the threshold predicts.
    """

    found: Literal["edge", "none", "all"]
    value: float | None
    exceptions: Sequence[tuple[float, bool]]


@dataclass(frozen=True, slots=True)
class SearchResult:
    """Holds the runs of one variant.

    Args:
        arm: the name of the variant; it is empty if there is only one.
        field: the varied field.
        axis: the range of its values.
        runs: all finished runs, in the order in which they ran.
        hints: the simulator's estimate of each link's threshold.
        simulated: whether the runs themselves are simulated.
        on_kind: whether they ran on the lab's own nodes.
        by_limits: whether a broken limit makes a run harmful. Otherwise a lost node does.
        unfinished: the attempts that did not run to their end, each with its value.
    """

    arm: str
    field: str
    axis: SearchAxis
    runs: Sequence[Trial]
    hints: Mapping[int, float]
    simulated: bool = False
    on_kind: bool = False
    by_limits: bool = False
    unfinished: Sequence[tuple[float, Attempt]] = ()

    @property
    def views(self) -> list["SearchResult"]:
        """Return the runs once for each kind of harm that is searched. Limits count even if they do not decide the verdict."""
        if not self.by_limits and any(run.verdict.limits for run in self.runs):
            return [self, replace(self, by_limits=True)]
        return [self]

    @property
    def attempts(self) -> list[tuple[float, Attempt, bool | None]]:
        """Return the value of every attempt, the attempt, and whether it was harmful, in the order in which they ran."""
        attempts: list[tuple[float, Attempt, bool | None]] = [(value, attempt, None) for value, attempt in self.unfinished]
        attempts += [(run.value, run.attempt, self.is_harmful(run)) for run in self.runs]
        return sorted(attempts, key=lambda entry: entry[1].round)

    def is_harmful(self, run: Trial) -> bool | None:
        """Return whether the run is beyond the edge, or None if it cannot tell."""
        return run.broke_limit if self.by_limits else run.link_fired(NODES_LOST_LINK)

    def harm_outcomes(self) -> list[tuple[float, bool]]:
        """Return the value of each conclusive run and whether it was harmful, from harmless to harmful."""
        return self._sorted_outcomes(self.is_harmful)

    def outcomes(self, link: int) -> list[tuple[float, bool]]:
        """Return the value of each conclusive run and whether the link fired, from harmless to harmful."""
        return self._sorted_outcomes(lambda run: run.link_fired(link))

    def _sorted_outcomes(self, judge: Callable[[Trial], bool | None]) -> list[tuple[float, bool]]:
        outcomes = [(run.value, outcome) for run in self.runs if (outcome := judge(run)) is not None]
        return sorted(outcomes, key=lambda outcome: (self.axis.step_of_value(outcome[0]), not outcome[1]))

    def estimate(self, link: int) -> ThresholdEstimate:
        """Estimate the value at which the link fires in half of the runs. The simulator's hint is used only for lost nodes."""
        return estimate_threshold(self.axis, self.outcomes(link), self.hints.get(link) if link == NODES_LOST_LINK else None)

    @property
    def has_injected_loss(self) -> bool:
        """Return whether the fault itself takes nodes down. Only the loss of other nodes then counts as harm."""
        return any("injected_nodes" in run.verdict.link(NODES_LOST_LINK).evidence for run in self.runs)

    @property
    def node_noun(self) -> str:
        """Return what sentences call a node whose loss counts."""
        return "other node" if self.has_injected_loss else "node"

    @property
    def first_harm(self) -> float | None:
        """Return the most harmless value at which a run was harmful, if any was."""
        return next((value for value, harmed in self.harm_outcomes() if harmed), None)

    @property
    def last_harmless(self) -> float | None:
        """Return the most harmful value that was tried and up to which no run that counts was harmful, if there is one."""
        return self._harmless_before(self.first_harm)

    @property
    def doubted_harm(self) -> float | None:
        """Return the mildest value up to `last_harmless` at which an attempt that does not count saw harm. The edge then depends on it.

        Some doubts are raised only for harmful runs, so repeating such a run until it is harmless would hide the harm.
        """
        step, last_harmless = self.axis.step_of_value, self.last_harmless
        if last_harmless is None:
            return None
        values = [value for value, attempt, harmful in self.attempts if harmful is None and self._saw_harm(attempt)]
        return min((value for value in values if step(value) <= step(last_harmless)), key=step, default=None)

    @property
    def survived(self) -> float | None:
        """Return the most harmful value that a run survived and up to which no attempt saw harm, if there is one."""
        return self._harmless_before(self.doubted_harm or self.first_harm)

    def _saw_harm(self, attempt: Attempt) -> bool:
        return bool(attempt.limits_seen_broken) if self.by_limits else attempt.saw_lost_nodes

    def _harmless_before(self, harmful: float | None) -> float | None:
        step = self.axis.step_of_value
        values = [value for value, _ in self.harm_outcomes() if harmful is None or step(value) < step(harmful)]
        return values[-1] if values else None

    @property
    def inconclusive(self) -> bool:
        """Return whether the search has no conclusive run, or gave up because its last runs were all unknown."""
        return all(self.is_harmful(run) is None for run in self.runs[-RUN_ATTEMPTS_MAX:])

    def is_harmless_up_to(self, value: float) -> bool | None:
        """Return whether the runs show that no value up to this one is harmful, or None if they cannot tell yet."""
        if self.first_harm is not None and self.axis.step_of_value(self.first_harm) <= self.axis.step_of_value(value):
            return False
        return True if self.survived is not None and self.axis.step_of_value(value) <= self.axis.step_of_value(self.survived) else None

    def threshold(self, link: int) -> Threshold | None:
        """Return the link's threshold, or None if it has no conclusive run or depends on an attempt that does not count.

        For lost nodes it is `survived`, so that no loss lies before it. For recovery it is the estimate, rounded to two digits.
        """
        outcomes, step = self.outcomes(link), self.axis.step_of_value
        if not outcomes or (link == NODES_LOST_LINK and self.doubted_harm):
            return None
        if len({fired for _, fired in outcomes}) == 1:
            return Threshold("all" if outcomes[0][1] else "none", None, ())
        if link == NODES_LOST_LINK:
            survived = self.survived
            exceptions = [(value, lost) for value, lost in outcomes if not lost and (survived is None or step(value) > step(survived))]
            return Threshold("all" if survived is None else "edge", survived, exceptions)
        estimated = self.estimate(link)
        if estimated.found != "edge":
            return Threshold(estimated.found, None, [(value, fired) for value, fired in outcomes if fired != (estimated.found == "all")])
        edge = round_to_two_digits(estimated.middle)
        return Threshold("edge", edge, [(value, fired) for value, fired in outcomes if fired != (step(value) >= step(edge))])

    def limit_results(self, name: str) -> list[tuple[Trial, LimitResult]]:
        """Return each conclusive run with its result for this limit, from harmless to harmful."""
        runs = sorted(self.runs, key=lambda run: self.axis.step_of_value(run.value))
        return [(run, limit) for run in runs if self.is_harmful(run) is not None for limit in run.verdict.limits if limit.name == name]

    def limit_broken_at(self, name: str) -> float | None:
        """Return the most harmless value at which a run broke this limit, if any did."""
        return next((run.value for run, limit in self.limit_results(name) if limit.status == "broken"), None)

    @property
    def limit_names(self) -> list[str]:
        """Return the names of the limits in the order in which they break. Those that never broke come last."""
        names = dict.fromkeys(limit.name for run in self.runs if self.is_harmful(run) is not None for limit in run.verdict.limits)
        return sorted(names, key=lambda name: self.axis.step_of_value(value) if (value := self.limit_broken_at(name)) else math.inf)

    @property
    def first_broken_limits(self) -> list[str]:
        """Return the names of the limits that broke at `first_harm`, or none if a doubted attempt broke one earlier."""
        if self.doubted_harm:
            return []
        return [name for name in self.limit_names if self.first_harm and self.limit_broken_at(name) == self.first_harm]

    def format_value(self, value: float) -> str:
        """Format a value of the varied field with its unit."""
        if self.field == BACKLOG_FIELD:
            return long_duration(value)
        if self.by_limits and self.field.endswith("_ms"):
            return f"{value:g}{NBSP}ms"
        return f"{value:g}{NBSP}s" if self.field.endswith("_s") and not self.field.endswith("_per_s") else f"{value:g}"

    def runs_saved(self) -> int | None:
        """Compute how many runs the simulator's hint saves in a search without noise, or return None without a hint."""
        if NODES_LOST_LINK not in self.hints or not self.outcomes(NODES_LOST_LINK):
            return None
        edge = self.estimate(NODES_LOST_LINK).middle
        return runs_needed(self.axis, edge) - runs_needed(self.axis, edge, self.hints[NODES_LOST_LINK])


def round_to_two_digits(value: float) -> float:
    """Round an estimate to two significant digits, because the runs cannot tell more."""
    return float(f"{value:.2g}")
