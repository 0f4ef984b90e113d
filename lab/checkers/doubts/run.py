"""Defines what every doubt and every warning gets to see of a run.

A *doubt* looks for something other than the experiment that could explain a result, and a *warning*
only adds a remark. The judge builds a `MeasuredRun` twice. The doubts get the first, with the
results as measured. The warnings get the second, in which the doubted results are unknown.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Literal

from lab.checkers.actions import ActionResult
from lab.checkers.limits import LimitResult
from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.core.requests import LoadRequest
from lab.history.history import History

Answer = Literal["held", "deviated", "unknown"]
"""Whether the platform stayed in its steady state, left it, or the run cannot tell."""


@dataclass(frozen=True, slots=True, kw_only=True)
class MeasuredRun:
    """Holds a history, and what has been measured in it.

    Args:
        history: the events of the run.
        times: its main moments. Without a steady phase, they all lie at the end of the history.
        requests: the load generator's requests, or None if they are missing or unreadable.
        links: the result for each step of the cascade, which fired or stayed quiet.
        hypothesis: the results of the links that decide the answer.
        limits: the results of the experiment's SLOs.
        actions: what became of the operator's actions.
        answer: what the deciding results add up to.
        doubts: the names of the doubts that were raised. It is empty before they are checked.
    """

    history: History
    times: RunTimes
    requests: Sequence[LoadRequest] | None
    links: Sequence[LinkResult]
    hypothesis: Sequence[LinkResult]
    limits: Sequence[LimitResult]
    actions: Sequence[ActionResult]
    answer: Answer
    doubts: Collection[str] = ()

    @property
    def missed_links(self) -> list[int]:
        """Return the numbers of the links that were expected to fire, but are quiet."""
        expected = self.history.experiment.expected.links
        quiet = [result.link for result in self.links if result.status == "quiet"]
        return [link for link in quiet if link in expected]


Check = Callable[[MeasuredRun], Iterable[str]]
"""A function, such as a warning, that yields one sentence for each thing that it finds."""
