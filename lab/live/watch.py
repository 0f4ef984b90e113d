"""Shows a run for `lab watch`: while it is in progress, as a replay, or at one moment.

The run belongs to another process, or has ended, so this module only reads its history. The
view includes the *links*, the steps of the cascading failure. *Judging* them means to check the
events so far for each step.
"""

import threading
from collections.abc import Callable, Sequence
from pathlib import Path
from shlex import quote

from rich.console import Console

from lab.checkers.judge import check_all_links
from lab.checkers.run_times import RunTimes
from lab.core.clock import Clock
from lab.core.errors import Command
from lab.history.history import Event, History
from lab.history.tail import HistoryTail
from lab.live.keys import KeyHandler
from lab.live.view import Output, open_output, render_state
from lab.report.run.state import LinkStatus, RunState, RunTracker
from lab.report.serve.growing_run import Replay

HISTORY_POLL_INTERVAL_S = 0.5
"""The history is read twice for each redraw."""
JUDGING_CPU_SHARE = 0.01
"""Judging a run in progress gets little of one core, because the machine is being measured."""
REPLAY_JUDGING_CPU_SHARE = 0.05
"""Judging a replay gets more, so that links appear near their time even at 20 times the speed."""


def follow_run(
    run: Path, console: Console, clock: Clock, is_writer_alive: Callable[[], bool]
) -> str:
    """Show a run until it ends, its process is gone or the user quits, and return that reason.

    Raises:
        Refused: the history is missing or damaged.
    """
    history = HistoryTail.for_run(run)
    tracker = RunTracker()
    user_quit = threading.Event()

    with open_output(tracker, console, KeyHandler(on_quit=user_quit.set)) as output:
        feed = _JudgingFeed(output, clock, JUDGING_CPU_SHARE)
        while True:
            was_alive = is_writer_alive()  # Ask first, so that the last events are not missed.
            new_events = history.read_new_events()
            feed.forward(new_events)

            if tracker.state.ended:
                return f"the run has ended: {run}"
            if not was_alive and not new_events:
                return _describe_killed_run(tracker.state)
            if user_quit.wait(HISTORY_POLL_INTERVAL_S):
                command = f"lab watch {quote(str(run))}"
                return "stopped watching; the run continues. To watch again: " + Command(command)


def _describe_killed_run(state: RunState) -> str:
    end_s = state.at_s - state.origin_s  # counted from the start of the steady phase
    advice = "heal its faults with: " + Command("lab heal")
    return f"the run was killed: its history ends at {end_s:.0f} s; " + advice


def replay_run(run: Path, console: Console, clock: Clock, speed: float) -> str:
    """Replay a stored run `speed` times as fast, and return a message on why the replay stopped."""
    replay = Replay(HistoryTail.for_run(run).read_new_events(), clock, speed)
    user_quit = threading.Event()

    with open_output(RunTracker(), console, KeyHandler(on_quit=user_quit.set)) as output:
        feed = _JudgingFeed(output, clock, REPLAY_JUDGING_CPU_SHARE)
        while not replay.finished:
            feed.forward(replay.read_due_events())
            if user_quit.wait(HISTORY_POLL_INTERVAL_S):
                return f"stopped watching {run}"
    return f"end of {run}"


def print_state(
    run: Path, console: Console, at_s: float | None, *, from_steady: bool = False
) -> None:
    """Print the state of a run at `at_s`, or at its end if `at_s` is None.

    `at_s` counts from the start of the run, or with `from_steady` from that of the steady phase.

    Raises:
        Refused: the history is missing or damaged.
    """
    events = HistoryTail.for_run(run).read_new_events()
    if at_s is None:
        cutoff_s = max((event.at_s for event in events), default=0.0)
    elif from_steady:
        steady_start_s = History(events).origin_s
        cutoff_s = steady_start_s + at_s
    else:
        cutoff_s = at_s
    events = [event for event in events if event.at_s <= cutoff_s]

    tracker = RunTracker()
    for event in events:
        tracker.observe(event)
    tracker.update_links(judge_links(events))

    console.print(render_state(tracker.snapshot(cutoff_s), console))
    console.line()


def judge_links(events: list[Event]) -> list[LinkStatus]:
    """Return the status of every link. All links are unknown until the steady phase has ended."""
    history = History(events)
    results = check_all_links(history, RunTimes.from_history(history))
    return [LinkStatus.of(result) for result in results]


class _JudgingFeed:
    """Passes events to an output, and judges the links as often as its share of a core allows."""

    def __init__(self, output: Output, clock: Clock, cpu_share: float) -> None:
        self._output = output
        self._clock = clock
        self._cpu_share = cpu_share
        self._events: list[Event] = []
        self._judged_event_count = 0
        self._next_judging_s = clock.now_s()

    def forward(self, new_events: Sequence[Event]) -> None:
        """Show the new events. Judge the links if that is due, or if one of them ends the run."""
        for event in new_events:
            self._output.observe(event)
        self._events += new_events

        is_due = self._clock.now_s() >= self._next_judging_s
        ends_run = any(event.kind == "end" for event in new_events)
        has_unjudged_events = len(self._events) > self._judged_event_count
        if has_unjudged_events and (is_due or ends_run):
            self._judge()

    def _judge(self) -> None:
        started_s = self._clock.now_s()
        self._output.update_links(judge_links(self._events))
        self._judged_event_count = len(self._events)

        # With a share of 1 %, a judgement that took 0.1 s is repeated after 10 s.
        took_s = self._clock.now_s() - started_s
        self._next_judging_s = started_s + took_s / self._cpu_share
