"""Defines what every doubt and every warning gets to see of a run.

A *doubt* looks for something other than the experiment that could explain a result, and a *warning*
only adds a remark. A *link* is one step of the failure, which *fires* if it happened, and is
*quiet* otherwise.

The doubts see the results as measured. The warnings are checked afterwards, and see a copy in which
every doubted result has been changed to unknown.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Literal

from lab.checkers.actions import ActionResult
from lab.checkers.limits import LimitResult
from lab.checkers.recovery import Recovery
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
        times: when the phases began and ended. Only meaningful if `has_steady_phase` is true.
        requests: the load generator's requests, or None if they are missing or unreadable.
        hypothesis: those of the `links` that decide the answer.
        limits: the results of the experiment's SLOs.
        recovery: is None unless the experiment is about the recovery, or the run ended early.
        doubts: the names of the doubts that were raised. It is empty before they are checked.
        has_steady_phase: whether the phase before the first fault, which shows the norm, ended.
    """

    history: History
    times: RunTimes
    requests: Sequence[LoadRequest] | None
    links: Sequence[LinkResult]
    hypothesis: Sequence[LinkResult]
    limits: Sequence[LimitResult]
    recovery: Recovery | None
    answer: Answer
    doubts: Collection[str] = ()
    has_steady_phase: bool = True

    @property
    def actions(self) -> Sequence[ActionResult]:
        return self.recovery.actions if self.recovery else []

    @property
    def missed_links(self) -> list[int]:
        """Return the numbers of the links that were expected to fire, but stayed quiet."""
        expected = self.history.experiment.expected.links
        quiet = [result.link for result in self.links if result.status == "quiet"]
        return [link for link in quiet if link in expected]
