"""Follows a run whose history is still growing, and judges its links as it goes.

Judging shares the machine with the run that is measured, so it has a CPU budget: the longer one
judgement takes, the longer the pause until the next. `Replay` makes a stored run grow again.
"""

import threading
import time
from collections.abc import Callable, Sequence

from lab.checkers.judge import check_all_links
from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.core.clock import Clock
from lab.history.history import Event, History
from lab.report.run.state import RunTracker

JUDGING_CPU_SHARE = 0.005
"""Judging may use this share of one core, a tenth of the lab's own budget. A higher share shows
links sooner, but disturbs the probes."""

JUDGING_PAUSE_S_MIN = 2.0
"""Most probes write every two seconds, so judging more often would find little that is new."""

LiveRenderer = Callable[[History, str, str | None], tuple[str, str]]
"""A renderer gets the events so far, the page's label, and its version or None in a replay. It
returns the page, and the parts that a browser replaces."""


class GrowingRun:
    """Holds the events of a run so far, its current state and its links.

    Other threads must hold `lock` while they read `history`, `tracker` or `links`.

    Args:
        read_events: returns the events that are new since its last call.
        clock: paces the judging.
        on_judged: receives the links after each judgement.
        render: renders the page if the events are not those of an experiment. There are then no
            links and no state to track.
    """

    def __init__(
        self,
        read_events: Callable[[], Sequence[Event]],
        clock: Clock,
        on_judged: Callable[[Sequence[LinkResult]], None] = lambda _: None,
        render: LiveRenderer | None = None,
    ) -> None:
        self.read_events = read_events
        self.render = render
        self.clock = clock

        self.lock = threading.RLock()
        self.history = History([])
        self.tracker = RunTracker()
        self.links = check_all_links(self.history, None)

        self._on_judged = on_judged
        self._judged_event_count = 0
        self._judge_at_s = clock.now_s()

    def update(self, *, force: bool = False) -> float:
        """Read the new events, and judge the links if the CPU budget allows it or `force` is set.

        Returns:
            The seconds until the next judgement is due.

        Raises:
            Refused: the history cannot be read.
        """
        with self.lock:
            events = self.read_events()
            self.history.extend(events)
            if self.render:
                return JUDGING_PAUSE_S_MIN

            for event in events:
                self.tracker.observe(event)

            now_s = self.clock.now_s()
            if force or now_s >= self._judge_at_s:
                cpu_before_s = time.thread_time()
                self._judge_links()
                cpu_s = time.thread_time() - cpu_before_s

                pause_s = max(JUDGING_PAUSE_S_MIN, cpu_s / JUDGING_CPU_SHARE)
                self._judge_at_s = now_s + pause_s
            return self._judge_at_s - now_s

    def _judge_links(self) -> None:
        """Judge the whole history again, unless it has no new events."""
        event_count = len(self.history.events)
        if event_count <= self._judged_event_count:
            return

        self._judged_event_count = event_count
        self.links = check_all_links(self.history, RunTimes.from_history(self.history))
        self._on_judged(self.links)


class Replay:
    """Hands out the events of a stored run at `speed` times their real pace.

    The events up to `begin_s`, or else up to the start of the steady phase, are due at once.
    """

    def __init__(
        self, events: Sequence[Event], clock: Clock, speed: float, begin_s: float | None = None
    ) -> None:
        self._events = events
        self._clock = clock
        self._speed = speed
        self._begin_s = _steady_begin_s(events) if begin_s is None else begin_s
        self._started_s = clock.now_s()
        self._position = 0

    @property
    def finished(self) -> bool:
        return self._position == len(self._events)

    @property
    def is_overdue(self) -> bool:
        """Return whether all events have become due, even if nobody has read them."""
        return not self._events or self._events[-1].at_s <= self._due_until_s()

    def read_due_events(self) -> Sequence[Event]:
        """Return the events that have become due since the last call."""
        due_until_s = self._due_until_s()

        start = self._position
        while not self.finished and self._events[self._position].at_s <= due_until_s:
            self._position += 1
        return self._events[start : self._position]

    def _due_until_s(self) -> float:
        elapsed_s = self._clock.now_s() - self._started_s
        return self._begin_s + elapsed_s * self._speed


def _steady_begin_s(events: Sequence[Event]) -> float:
    for event in events:
        if event.get("phase") == "steady":
            return event.at_s
    return 0.0
