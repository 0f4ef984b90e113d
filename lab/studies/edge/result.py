"""Derives the thresholds of one variant from its runs. A run whose verdict is unknown counts for nothing."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Literal

from lab.checkers.verdict import Verdict
from lab.studies.edge.estimate import SearchAxis, ThresholdEstimate, estimate_threshold, runs_needed
from lab.studies.sweep.plan import RUN_ATTEMPTS_MAX

NODES_LOST_LINK, NO_RECOVERY_LINK = 3, 10
"""These are the numbers of the two links whose thresholds are searched."""


@dataclass(frozen=True, slots=True)
class Trial:
    """Holds one run: the value of the varied field, the verdict, and the relative URL of the report, if there is one."""

    value: float
    verdict: Verdict
    href: str | None = None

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
    """

    arm: str
    field: str
    axis: SearchAxis
    runs: Sequence[Trial]
    hints: Mapping[int, float]
    simulated: bool = False
    on_kind: bool = False

    def outcomes(self, link: int) -> list[tuple[float, bool]]:
        """Return the value of each conclusive run and whether the link fired, from harmless to harmful."""
        outcomes = [(run.value, fired) for run in self.runs if (fired := run.link_fired(link)) is not None]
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
    def first_loss(self) -> float | None:
        """Return the most harmless value at which a run lost nodes, if any did."""
        return next((value for value, lost in self.outcomes(NODES_LOST_LINK) if lost), None)

    @property
    def survived(self) -> float | None:
        """Return the most harmful value that was tried and up to which no run lost a node, if there is one."""
        survived = None
        for value, lost in self.outcomes(NODES_LOST_LINK):  # at equal values, a loss sorts first
            if lost:
                break
            survived = value
        return survived

    @property
    def inconclusive(self) -> bool:
        """Return whether the search has no conclusive run, or gave up because its last runs were all unknown."""
        return all(run.link_fired(NODES_LOST_LINK) is None for run in self.runs[-RUN_ATTEMPTS_MAX:])

    def no_node_lost_up_to(self, value: float) -> bool | None:
        """Return whether the runs show that no node is lost up to this value, or None if they cannot tell yet."""
        if self.first_loss is not None and self.axis.step_of_value(self.first_loss) <= self.axis.step_of_value(value):
            return False
        return True if self.survived is not None and self.axis.step_of_value(value) <= self.axis.step_of_value(self.survived) else None

    def threshold(self, link: int) -> Threshold | None:
        """Return the link's threshold, or None without a conclusive run.

        For lost nodes it is `survived`, so that no loss lies before it. For recovery it is the estimate, rounded to two digits.
        """
        outcomes, step = self.outcomes(link), self.axis.step_of_value
        if not outcomes:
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

    def runs_saved(self) -> int | None:
        """Compute how many runs the simulator's hint saves in a search without noise, or return None without a hint."""
        if NODES_LOST_LINK not in self.hints or not self.outcomes(NODES_LOST_LINK):
            return None
        edge = self.estimate(NODES_LOST_LINK).middle
        return runs_needed(self.axis, edge) - runs_needed(self.axis, edge, self.hints[NODES_LOST_LINK])


def round_to_two_digits(value: float) -> float:
    """Round an estimate to two significant digits, because the runs cannot tell more."""
    return float(f"{value:.2g}")
