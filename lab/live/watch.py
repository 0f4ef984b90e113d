"""Watch a run from another process: in progress, replayed, or at one moment. Only reads its history."""

import threading
from collections.abc import Callable, Sequence
from pathlib import Path
from shlex import quote

from rich.console import Console

from lab.core.clock import Clock
from lab.history.history import Event, History
from lab.history.tail import HistoryTail
from lab.live.keys import Keys
from lab.live.link_status import judge_links
from lab.live.view import PlainLines, Screen, display, draw
from lab.report.run.state import RunTracker
from lab.report.serve.growing_run import Replay

TICK_S = 0.5
"""The history is read at this interval, which is half the refresh interval."""
CPU_SHARE = 0.01
"""Judging a run in progress may use this share of one core. It is low, because the machine is being measured."""
CPU_SHARE_REPLAY = 0.05
"""Judging a replay may use this share of one core, so that links appear near their time even at 20 times the speed."""


class _Feeder:
    """Passes events to the view, and judges the links from time to time."""

    def __init__(self, output: Screen | PlainLines, clock: Clock, cpu_share: float) -> None:
        self._output = output
        self._clock = clock
        self._cpu_share = cpu_share
        self._events: list[Event] = []
        self._next_s = clock.now_s()
        self._unjudged = False

    def show(self, events: Sequence[Event]) -> None:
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


def follow(run: Path, console: Console, clock: Clock, alive: Callable[[], bool]) -> str:
    """Show a run in progress, until it ends, its process is gone, or the user leaves.

    Args:
        run: its folder.
        console: where to show it.
        clock: of the machine.
        alive: does a process still write the history?

    Returns:
        A sentence that says why it stopped.

    Raises:
        Refused: there is no history, or it is damaged.
    """
    tail, model, left = HistoryTail.for_run(run), RunTracker(), threading.Event()
    with display(model, console, Keys(leave=left.set)) as output:
        feeder = _Feeder(output, clock, CPU_SHARE)
        while True:
            written = alive()  # Ask before reading, so that the last events are not missed.
            events = tail.read_new_events()
            feeder.show(events)
            if model.state.ended:
                return f"the run has ended: {run}"
            if not written and not events:
                end_s = model.state.at_s - model.state.origin_s
                return f"the run was killed: its history ends at {end_s:.0f} s; heal its faults with: lab heal"
            if left.wait(TICK_S):
                return f"stopped watching; the run continues. To watch again: lab watch {quote(str(run))}"


def replay(run: Path, console: Console, clock: Clock, speed: float) -> str:
    """Replay a stored run at `speed` times its speed. Returns and raises like `follow`."""
    source, model, left = Replay(HistoryTail.for_run(run).read_new_events(), clock, speed), RunTracker(), threading.Event()
    with display(model, console, Keys(leave=left.set)) as output:
        feeder = _Feeder(output, clock, CPU_SHARE_REPLAY)
        while not source.finished:
            feeder.show(source.read_due_events())
            if left.wait(TICK_S):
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
    console.print(draw(model.snapshot(at_s or 0.0), console))
    console.line()
