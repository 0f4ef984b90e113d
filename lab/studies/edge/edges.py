"""Finds the *edge* in the runs of a search: the place where good runs end and bad ones begin.

A search has up to two edges. For `NodeEdge`, a run is bad if it lost nodes. For `LimitEdge`, it is
bad if it broke an SLO, which the lab calls a *limit*. For example, with these results by outage:

    60 s good,  80 s failed but is not trusted,  95 s good,  125 s bad

`first_bad` is 125 and `last_good` is 95. But `first_suspect` is 80, so `last_trusted_good` is 60.

Values are ordered from *mild* to *harsh*, that is from the harmless to the harmful end of the
range. A value is None if no run lies on that side of the edge.
"""

from abc import ABC, abstractmethod
from dataclasses import dataclass

from lab.checkers.limits import LimitResult
from lab.core.formatting import NBSP
from lab.report.sweep.attempts import Attempt
from lab.studies.attempts import RUN_ATTEMPTS_MAX
from lab.studies.edge.result import NODES_LOST_LINK, Grade, SearchAttempt, SearchResult, SearchRun


def edges_of(search: SearchResult) -> list["Edge"]:
    """Return the edges that the search looks for."""
    edges: list[Edge] = []
    if not search.limits_only:
        edges.append(NodeEdge(search))
    if search.has_limits:
        edges.append(LimitEdge(search))
    return edges


@dataclass(frozen=True)
class Edge(ABC):
    """Locates an edge. A subclass defines what makes a run bad, and has the words for it."""

    search: SearchResult

    @abstractmethod
    def grade(self, run: SearchRun) -> Grade: ...

    @abstractmethod
    def looks_bad(self, attempt: Attempt) -> bool:
        """Return whether the attempt measured a failure, even if its result is not trusted."""

    @abstractmethod
    def describe_grade(self, grade: Grade) -> str:
        """Return what a run with this grade did, such as "lost nodes"."""

    def format_value(self, value: float) -> str:
        return self.search.format_value(value)

    def values(self, *grades: Grade) -> list[float]:
        """Return the value of each run that has one of these grades, mildest first."""
        values = [run.value for run in self.search.runs if self.grade(run) in grades]
        return self.search.axis.sort(values)

    def grade_attempt(self, entry: SearchAttempt) -> Grade:
        return self.grade(entry.run) if entry.run else Grade.UNKNOWN

    def attempts_with(self, grade: Grade) -> list[SearchAttempt]:
        return [entry for entry in self.search.attempts if self.grade_attempt(entry) is grade]

    @property
    def is_inconclusive(self) -> bool:
        """Return whether no recent run has a clear result. That includes a search without runs."""
        latest_runs = self.search.runs[-RUN_ATTEMPTS_MAX:]
        return all(self.grade(run) is Grade.UNKNOWN for run in latest_runs)

    @property
    def first_bad(self) -> float | None:
        """Return the mildest value of a bad run."""
        return next(iter(self.values(Grade.BAD)), None)

    @property
    def last_good(self) -> float | None:
        """Return the harshest value of a good run that is milder than every bad run."""
        return self._last_good_before(self.first_bad)

    @property
    def first_suspect(self) -> float | None:
        """Return the mildest value up to `last_good` at which an unknown attempt looked bad.

        Such an attempt leaves the edge open. A run is distrusted if, for example, a slow machine
        could explain its failure. So repeating a run until it is good could hide a real failure.
        """
        last_good = self.last_good
        if last_good is None:
            return None

        axis = self.search.axis
        unknown = self.attempts_with(Grade.UNKNOWN)
        suspects = [entry.value for entry in unknown if self.looks_bad(entry.attempt)]
        before_edge = [value for value in suspects if axis.is_up_to(value, last_good)]
        return min(before_edge, key=axis.step_of_value, default=None)

    @property
    def last_trusted_good(self) -> float | None:
        """Return `last_good`, or the last good value before `first_suspect` if there is one."""
        suspect = self.first_suspect
        return self.last_good if suspect is None else self._last_good_before(suspect)

    @property
    def sides(self) -> list[float]:
        """Return `last_trusted_good` and `first_bad`, as far as they exist."""
        return [value for value in (self.last_trusted_good, self.first_bad) if value is not None]

    def grade_up_to(self, value: float) -> Grade:
        """Grade the range up to this value. It is `UNKNOWN` between the two sides of the edge."""
        axis = self.search.axis
        if self.first_bad is not None and axis.is_up_to(self.first_bad, value):
            return Grade.BAD
        if self.last_trusted_good is not None and axis.is_up_to(value, self.last_trusted_good):
            return Grade.GOOD
        return Grade.UNKNOWN

    def _last_good_before(self, bound: float | None) -> float | None:
        values = self.values(Grade.GOOD)
        if bound is not None:
            values = [value for value in values if self.search.axis.is_milder(value, than=bound)]
        return values[-1] if values else None


class NodeEdge(Edge):
    """Locates the value from which nodes are lost."""

    def grade(self, run: SearchRun) -> Grade:
        return run.grade_by_link(NODES_LOST_LINK)

    def looks_bad(self, attempt: Attempt) -> bool:
        return attempt.saw_lost_nodes

    def describe_grade(self, grade: Grade) -> str:
        return {
            Grade.GOOD: f"lost no {self.search.node_noun}",
            Grade.BAD: f"lost {self.search.node_noun}s",
            Grade.UNKNOWN: "not counted",
        }[grade]

    def count_losses(self, value: float) -> tuple[int, int]:
        """Return `(1, 3)` if 1 of the 3 conclusive runs with this value lost nodes."""
        losses = self.values(Grade.BAD).count(value)
        return losses, losses + self.values(Grade.GOOD).count(value)


class LimitEdge(Edge):
    """Locates the value from which a limit breaks, and tells which limit that is."""

    def grade(self, run: SearchRun) -> Grade:
        return run.grade_by_limits()

    def looks_bad(self, attempt: Attempt) -> bool:
        return bool(attempt.limits_seen_broken)

    def describe_grade(self, grade: Grade) -> str:
        return {
            Grade.GOOD: "kept every limit",
            Grade.BAD: "broke a limit",
            Grade.UNKNOWN: "not counted for limits",
        }[grade]

    def format_value(self, value: float) -> str:
        if self.search.field.endswith("_ms"):
            return f"{value:g}{NBSP}ms"
        return super().format_value(value)

    @property
    def limit_names(self) -> list[str]:
        """Return the limits in the order in which they break. Those that never broke come last."""
        results = [limit for run in self._conclusive_runs for limit in run.verdict.limits]
        names = list(dict.fromkeys(limit.name for limit in results))

        broken = [name for name in names if self.limit_values(name, "broken")]
        broken.sort(key=self._first_broken_step)
        return broken + [name for name in names if name not in broken]

    @property
    def first_broken_limits(self) -> list[str]:
        """Return the limits that broke at `first_bad`, unless a suspect leaves the edge open."""
        if self.first_suspect is not None:
            return []
        first_bad = self.first_bad
        return [name for name in self.limit_names if first_bad in self.limit_values(name, "broken")]

    def limit_results(self, name: str) -> list[tuple[SearchRun, LimitResult]]:
        """Return each conclusive run with its result for this limit, mildest first."""
        step_of_value = self.search.axis.step_of_value
        results = []
        for run in sorted(self._conclusive_runs, key=lambda run: step_of_value(run.value)):
            results += [(run, limit) for limit in run.verdict.limits if limit.name == name]
        return results

    def limit_values(self, name: str, status: str) -> list[float]:
        """Return the values at which this limit was "kept" or "broken", mildest first."""
        return [run.value for run, limit in self.limit_results(name) if limit.status == status]

    def _first_broken_step(self, name: str) -> float:
        mildest_broken, *_ = self.limit_values(name, "broken")
        return self.search.axis.step_of_value(mildest_broken)

    @property
    def _conclusive_runs(self) -> list[SearchRun]:
        return [run for run in self.search.runs if self.grade(run) is not Grade.UNKNOWN]
