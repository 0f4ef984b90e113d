"""Holds the runs of an edge search, each of which tried one value of the varied field.

As in `git bisect`, a run is good, bad or unknown, and the *edge* is the value at which good runs
end. A run can be graded by its SLOs, which the lab calls *limits*, or by a *link*: a numbered step
of the cascading failure, which *fires* if it happens. A run may take several *attempts*, of which
the last is completed.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, auto

from lab.checkers.verdict import Verdict
from lab.core.formatting import NBSP, long_duration
from lab.report.sweep.attempts import Attempt, has_broken_limit
from lab.studies.edge.estimate import Outcomes, SearchAxis

BACKLOG_FIELD = "workload.backlog_s"

# `lab.experiments.links` lists all links, in the order in which a cascade fires them.
KAFKA_AWAY_LINK = 0
NODE_STARVED_LINK = 2
NODES_LOST_LINK = 3
NO_RECOVERY_LINK = 10


class Grade(Enum):
    """Says on which side of the edge a run or a value lies."""

    GOOD = auto()
    BAD = auto()
    UNKNOWN = auto()


@dataclass(frozen=True, slots=True)
class SearchRun:
    """Holds one completed run of a search.

    Args:
        value: the value of the varied field, which is always positive.
        verdict: what happened in the run.
        href: the relative URL of the run's report. A simulated run has none.
        number: the position of the run in its search, counted from 1.
    """

    value: float
    verdict: Verdict
    href: str | None = None
    number: int = 0

    def grade_by_limits(self) -> Grade:
        """Return `BAD` if the run broke a limit, and `GOOD` if it kept them all."""
        if has_broken_limit(self.verdict):
            return Grade.BAD
        has_unknown_limit = any(limit.status == "unknown" for limit in self.verdict.limits)
        if has_unknown_limit or self.verdict.verdict == "unknown":
            return Grade.UNKNOWN
        return Grade.GOOD

    def grade_by_link(self, link: int) -> Grade:
        """Return `BAD` if the link fired, and `GOOD` if it stayed quiet."""
        if self.verdict.verdict == "unknown":
            return Grade.UNKNOWN
        grade_by_status = {"fired": Grade.BAD, "quiet": Grade.GOOD}
        return grade_by_status.get(self.verdict.link(link).status, Grade.UNKNOWN)

    @property
    def recovered_after_s(self) -> float | None:
        """Return how long after the end of its cause the platform recovered, if it did."""
        cause_gone_s = self.verdict.link(NO_RECOVERY_LINK).evidence.get("cause_gone_at_s")
        recovered_s = self.verdict.metastable.recovered_at_s
        if cause_gone_s is None or recovered_s is None:
            return None
        return max(0.0, recovered_s - float(cause_gone_s))

    def link_fired(self, link: int) -> bool:
        return self.grade_by_link(link) is Grade.BAD


@dataclass(frozen=True, slots=True)
class SearchAttempt:
    """Holds an attempt with its value of the varied field, and its `run` if it was completed."""

    value: float
    attempt: Attempt
    run: SearchRun | None = None


@dataclass(frozen=True, slots=True)
class SearchResult:
    """Holds the runs so far of one *arm*, which is a variant of the experiment.

    Args:
        arm: the name of the arm; it is empty if there is only one.
        field: the varied field, such as `outage_s`.
        axis: the range of its values.
        runs: the completed runs, in the order in which they ran.
        hints: the value from which the simulator expects a link to fire, by the link's number.
        simulated: whether the runs themselves are simulated.
        on_kind: whether they ran on the lab's own kind cluster.
        limits_only: whether the search looks only for a broken limit, and ignores lost nodes.
        unfinished: the attempts that were aborted or interrupted.
    """

    arm: str
    field: str
    axis: SearchAxis
    runs: Sequence[SearchRun]
    hints: Mapping[int, float]
    simulated: bool = False
    on_kind: bool = False
    limits_only: bool = False
    unfinished: Sequence[SearchAttempt] = ()

    @property
    def attempts(self) -> list[SearchAttempt]:
        """Return every attempt, completed or not, in the order in which they ran."""
        attempts = list(self.unfinished)
        for run in self.runs:
            # An `Attempt` comes from sweeps, and has the number of a search's run as its `round`.
            attempt = Attempt(f"run {run.number}", run.verdict, run.href, round=run.number)
            attempts.append(SearchAttempt(run.value, attempt, run))
        return sorted(attempts, key=lambda entry: entry.attempt.round)

    @property
    def has_limits(self) -> bool:
        return self.limits_only or any(run.verdict.limits for run in self.runs)

    @property
    def has_injected_loss(self) -> bool:
        """Return whether the fault takes nodes down. A run is then bad only if it loses others."""
        links = (run.verdict.link(NODES_LOST_LINK) for run in self.runs)
        return any("injected_nodes" in link.evidence for link in links)

    @property
    def node_noun(self) -> str:
        """Return the word for a lost node in sentences such as "no other node was lost"."""
        return "other node" if self.has_injected_loss else "node"

    @property
    def in_time(self) -> str:
        """Return how soon a run must recover for link 10 to stay quiet, such as "within 60 s"."""
        evidences = [run.verdict.link(NO_RECOVERY_LINK).evidence for run in self.runs]
        allowed_s = {
            round(evidence["judged_at_s"] - evidence["cause_gone_at_s"])
            for evidence in evidences
            if "judged_at_s" in evidence and "cause_gone_at_s" in evidence
        }
        return f"within {allowed_s.pop()}{NBSP}s" if len(allowed_s) == 1 else "in time"

    def link_values(self, link: int, grade: Grade) -> list[float]:
        """Return the value of each run that gets this grade by the link, mildest first."""
        return self.axis.sort(run.value for run in self.runs if run.grade_by_link(link) is grade)

    def outcomes(self, link: int) -> Outcomes:
        """Return each run's value and whether the link fired, mildest first, without unknowns."""
        fired = [(value, True) for value in self.link_values(link, Grade.BAD)]
        quiet = [(value, False) for value in self.link_values(link, Grade.GOOD)]
        return sorted(fired + quiet, key=lambda outcome: self.axis.step_of_value(outcome[0]))

    def format_value(self, value: float) -> str:
        """Format a value with the unit that the field's name ends in: `95 s` for `outage_s`."""
        if self.field == BACKLOG_FIELD:
            return long_duration(value)
        if self.field.endswith("_s") and not self.field.endswith("_per_s"):
            return f"{value:g}{NBSP}s"
        return f"{value:g}"
