"""Renders a stored run as it was at any moment, for the player of a replay.

A *recording* has one page, with the overview and the charts of the whole run, and a *frame* for
each moment. A frame has the parts of the page that change, such as the board. It depends on the
moment alone, so viewers do not affect each other, and the player can move in both directions.
"""

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import takewhile
from operator import attrgetter
from typing import Literal, NamedTuple, Protocol

from lab.checkers.actions import action_results
from lab.checkers.incident_clock import KAFKA_RETURN, LAST_KAFKA_RETURN
from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.verdict import Verdict
from lab.history.history import Event, History
from lab.report.run import board, page
from lab.report.run.actions import action_title, actions_by_start
from lab.report.run.chain import TimeAxis
from lab.report.run.shippers import live_shipper_rows
from lab.report.run.state import RunState, RunTracker
from lab.report.serve.growing_run import LiveRenderer
from lab.report.template import render_template

LABEL = "replay"
LEAD_S = 10.0
"""Chosen: a replay begins this long before the first fault, which is enough to see a calm board."""
SAMPLES_KEPT_S = 30.0
"""A frame is made from the samples of this time. It covers the window of Consul's p99."""


class Mark(NamedTuple):
    """Names a moment to which the player can jump. `label` is short, and `title` says it all."""

    at_s: float
    kind: Literal["link", "return", "action"]
    label: str
    title: str


@dataclass(frozen=True, slots=True)
class Track:
    """Describes the time that a replay covers. All times are on the run clock.

    Args:
        axis: the begin and end of the replay, and the zero of the times that it shows.
        zero_event: what happened at that zero, such as "Kafka's return".
        overview: the axis of the page's overview, if it has one.
    """

    axis: TimeAxis
    zero_event: str
    marks: Sequence[Mark] = ()
    overview: TimeAxis | None = None


class Recording(Protocol):
    """Declares what the player needs of a stored run."""

    history: History
    track: Track
    page: str

    def frame(self, at_s: float) -> str:
        """Return the elements that replace those with the same id in the page."""


class ExperimentRecording:
    """Replays the run of an experiment. Links fire and recover at the times of its verdict."""

    def __init__(self, history: History, verdict: Verdict) -> None:
        self.history = history
        self._links = verdict.as_measured().links

        by_time = sorted(history.events, key=attrgetter("at_s"))
        self._samples = [event for event in by_time if event.kind == "sample"]
        # The replay ends where the final clean-up begins, and so must not show that phase.
        self._changes = [
            event for event in by_time if event.kind != "sample" and event.get("phase") != "heal"
        ]

        run = page.FinishedRun(history, self._state_at(history.end_s), self._links, LABEL, verdict)
        self.page = page.render_live_report(run, version=None)
        self._hindsight = board.Hindsight(run.clock, board.recovered_at_s(history, self._links))

        marks = sorted(self._marks(run))
        begin_s = max(run.axis.begin_s, self._first_change_s(marks) - LEAD_S)
        axis = TimeAxis(begin_s, run.axis.end_s, run.clock.zero_s)
        self.track = Track(axis, run.clock.event, marks, run.overview.time)

    def frame(self, at_s: float) -> str:
        state = self._state_at(at_s)
        links = [_link_at(result, at_s) for result in self._links]
        return render_template(
            "run/live_parts.html.j2",
            None,
            board=board.status_board_context(self.history, state, links, self._hindsight),
            experiment=state.experiment,
            live_shippers=live_shipper_rows(state),
            buttons=None,
            timeline=None,
        )

    def _state_at(self, at_s: float) -> RunState:
        """Return the state at a moment. Old samples are skipped, so the cost hardly grows."""

        def count_until(events: Sequence[Event], until_s: float) -> int:
            return bisect_right(events, until_s, key=attrgetter("at_s"))

        first_sample = count_until(self._samples, at_s - SAMPLES_KEPT_S)
        samples = self._samples[first_sample : count_until(self._samples, at_s)]
        changes = self._changes[: count_until(self._changes, at_s)]

        tracker = RunTracker()
        for event in sorted(changes + samples, key=attrgetter("at_s")):
            tracker.observe(event)
        return tracker.snapshot(at_s)

    def _marks(self, run: page.FinishedRun) -> Iterator[Mark]:
        if run.clock.event in (KAFKA_RETURN, LAST_KAFKA_RETURN):
            # The clock's zero is the start of the heal, and the board waits for its end.
            healed_s = max([run.clock.zero_s, *run.state.kafka_returns_s])
            yield Mark(healed_s, "return", "Kafka returns", "Kafka returns")

        for result in self._links:
            if result.fired_at_s is not None:
                title = f"Link {result.link}: {result.title}"
                yield Mark(result.fired_at_s, "link", str(result.link), title)

        for started_s, action in actions_by_start(action_results(self.history)):
            yield Mark(started_s, "action", action_title(action), action_title(action))

    def _first_change_s(self, marks: Sequence[Mark]) -> float:
        """Return the time of the first fault or mark, or else the end of the steady phase."""
        times = RunTimes.from_history(self.history)
        if times is None:
            return self.history.origin_s

        faults_s = [fault.opened_s for fault in self.history.faults]
        if not faults_s:
            return times.steady_end_s
        return min(faults_s + [mark.at_s for mark in marks])


def _link_at(result: LinkResult, at_s: float) -> LinkResult:
    """Return a link's result without the firing or the recovery that is still to come."""
    if result.fired_at_s is not None and result.fired_at_s > at_s:
        unfired = {"status": "quiet", "fired_at_s": None, "recovered_at_s": None}
        return result.model_copy(update=unfired)
    if result.recovered_at_s is not None and result.recovered_at_s > at_s:
        return result.model_copy(update={"recovered_at_s": None})
    return result


class RenderedRecording:
    """Replays a result that has a live page of its own, such as a shipper test."""

    def __init__(self, history: History, render: LiveRenderer) -> None:
        self.history = history
        self.track = Track(TimeAxis(0.0, history.end_s), "the start")
        self.page, _ = render(history, LABEL, None)
        self._render = render

    def frame(self, at_s: float) -> str:
        header, *events = self.history.events
        so_far = History([header, *takewhile(lambda event: event.at_s <= at_s, events)])
        _, parts = self._render(so_far, LABEL, None)
        return parts
