"""Shows a run from another process: in progress, replayed, or at one moment. It only reads its history."""

import threading
from collections.abc import Callable, Sequence
from pathlib import Path
from shlex import quote

from rich.console import Console

from lab.checkers.judge import check_all_links
from lab.checkers.run_times import RunTimes
from lab.core.clock import Clock
from lab.history.history import Event, History
from lab.history.tail import HistoryTail
from lab.live.keys import KeyHandler
from lab.live.view import PlainLineOutput, TerminalOutput, open_output, render_state
from lab.report.run.state import LinkStatus, RunTracker
from lab.report.serve.growing_run import Replay

HISTORY_POLL_INTERVAL_S = 0.5
"""The history is read at this interval, which is half the refresh interval."""
JUDGING_CPU_SHARE = 0.01
"""Judging a run in progress may use this share of one core. It is low, because the machine is being measured."""
REPLAY_JUDGING_CPU_SHARE = 0.05
"""Judging a replay may use this share of one core, so that links appear near their time even at 20 times the speed."""


class _EventForwarder:
    """Passes events to the view, and judges the links from time to time."""

    def __init__(self, output: TerminalOutput | PlainLineOutput, clock: Clock, cpu_share: float) -> None:
        self._output = output
        self._clock = clock
        self._cpu_share = cpu_share
        self._events: list[Event] = []
        self._next_s = clock.now_s()
        self._unjudged = False

    def forward_events(self, events: Sequence[Event]) -> None:
        """Show more of the history. Judge it if the CPU share allows, and always when the run has ended."""
        for event in events:
            self._output.observe(event)
        self._events += events
        self._unjudged = self._unjudged or bool(events)
        now_s = self._clock.now_s()
        if self._unjudged and (now_s >= self._next_s or any(event.kind == "end" for event in events)):
            self._output.update_links(judge_links(self._events))
            self._unjudged = False
            self._next_s = now_s + (self._clock.now_s() - now_s) / self._cpu_share


def follow_run(run: Path, console: Console, clock: Clock, alive: Callable[[], bool]) -> str:
    """Show a run in progress, until it ends, its process is gone, or the user leaves.

    Args:
        run: its folder.
        console: where to show it.
        clock: paces the judging.
        alive: returns whether a process still writes the history.

    Returns:
        A sentence that says why it stopped.

    Raises:
        Refused: there is no history, or it is damaged.
    """
    tail, model, left = HistoryTail.for_run(run), RunTracker(), threading.Event()
    with open_output(model, console, KeyHandler(leave=left.set)) as output:
        feeder = _EventForwarder(output, clock, JUDGING_CPU_SHARE)
        while True:
            written = alive()  # Ask before reading, so that the last events are not missed.
            events = tail.read_new_events()
            feeder.forward_events(events)
            if model.state.ended:
                return f"the run has ended: {run}"
            if not written and not events:
                end_s = model.state.at_s - model.state.origin_s
                return f"the run was killed: its history ends at {end_s:.0f} s; heal its faults with: lab heal"
            if left.wait(HISTORY_POLL_INTERVAL_S):
                return f"stopped watching; the run continues. To watch again: lab watch {quote(str(run))}"


def replay_run(run: Path, console: Console, clock: Clock, speed: float) -> str:
    """Replay a stored run at `speed` times its speed. The result and the errors are those of `follow_run`."""
    source, model, left = Replay(HistoryTail.for_run(run).read_new_events(), clock, speed), RunTracker(), threading.Event()
    with open_output(model, console, KeyHandler(leave=left.set)) as output:
        feeder = _EventForwarder(output, clock, REPLAY_JUDGING_CPU_SHARE)
        while not source.finished:
            feeder.forward_events(source.read_due_events())
            if left.wait(HISTORY_POLL_INTERVAL_S):
                return f"stopped watching {run}"
    return f"end of {run}"


def print_state(run: Path, console: Console, at_s: float | None, *, from_steady: bool = False) -> None:
    """Print the state of the run at `at_s`, or at its end. The time is on the run clock, unless `from_steady` is set.

    Raises:
        Refused: there is no history, or it is damaged.
    """
    events = HistoryTail.for_run(run).read_new_events()
    if from_steady and at_s is not None:
        at_s += History(events).origin_s
    events = [event for event in events if at_s is None or event.at_s <= at_s]
    model = RunTracker()
    for event in events:
        model.observe(event)
    model.update_links(judge_links(events))
    console.print(render_state(model.snapshot(at_s or 0.0), console))
    console.line()


def judge_links(events: list[Event]) -> list[LinkStatus]:
    """Return the status of every link after these events. All are unknown until the steady phase has ended."""
    history = History(events)
    return [LinkStatus.of(result) for result in check_all_links(history, RunTimes.from_history(history))]
