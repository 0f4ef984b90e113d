"""Defines what every doubt and every warning gets to see of a run."""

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


@dataclass(frozen=True, slots=True, kw_only=True)
class Run:
    """Holds a history and what has been measured in it. `hypothesis` has the links that decide.

    A doubt sees the results as they were measured. A warning sees them after the doubts, whose names are then in `doubts`.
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
    def misses_expected_link(self) -> bool:
        """Return whether a link that should have fired is quiet."""
        return any(result.status == "quiet" and result.link in self.history.experiment.expected.links for result in self.links)


Check = Callable[[Run], Iterable[str]]
"""A check yields one sentence for each thing that it finds."""
