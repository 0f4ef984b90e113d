"""Holds a *step* of a command's progress, such as "Starting the nodes", and formats it.

… Sizing (1 min): 2 of 3 nodes       a status line, while the step runs without a terminal
✓ Sizing (20 s): 3 cores             a success, with its *detail* after the colon
✗ Sizing (9.1 s of 9 s allowed)      a failure
"""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from rich.console import Console
from rich.progress import Progress, SpinnerColumn, TextColumn
from rich.text import Text

from lab.core import screen
from lab.core.clock import Clock
from lab.core.formatting import long_duration
from lab.live.printable import escape_control_characters, with_plain_spaces

QUICK_STEP_S = 2.0
"""A shorter step needs no duration, because nobody wonders what happened in so short a pause."""

_MARK_COLUMNS = len("✓ ")


@dataclass(frozen=True, slots=True)
class StepResult:
    """Holds the parts of the line that a finished step leaves."""

    succeeded: bool
    title: str
    duration: str  # such as " (20 s)", or empty
    detail: str

    @property
    def text(self) -> str:
        return _append_detail(self.title + self.duration, self.detail)

    def wrap(self, columns: int) -> Text:
        """Return the whole result, in as many lines as it needs."""
        title = escape_control_characters(self.title)
        lines = screen.wrap(self._line(title), hang=4, columns=columns)
        return self._colour("\n".join(lines), title)

    def shorten(self, columns: int) -> Text:
        """Return the result in one line. A long title is cut, so that the duration still fits."""
        title_columns = columns - _MARK_COLUMNS - len(self.duration)
        title = screen.shorten(escape_control_characters(self.title), title_columns)
        return self._colour(screen.shorten(self._line(title), columns), title)

    def _line(self, title: str) -> str:
        mark = "✓" if self.succeeded else "✗"
        return escape_control_characters(
            _append_detail(f"{mark} {title}{self.duration}", self.detail)
        )

    def _colour(self, text: str, title: str) -> Text:
        """Colour the mark, and dim what follows the title. `screen` can only fit plain text."""
        styled = Text(with_plain_spaces(text))
        styled.stylize("green" if self.succeeded else "red", start=0, end=1)
        styled.stylize("dim", start=_MARK_COLUMNS + len(title))
        return styled


@dataclass(eq=False)
class ConsoleStep:
    """Holds a running step. The code that does the work reports its progress with `set_detail`."""

    clock: Clock
    title: str
    allowed_s: float | None  # a time limit to show, which is not enforced here
    started_s: float
    detail: str = ""
    ended: threading.Event = field(default_factory=threading.Event)

    def set_detail(self, text: str) -> None:
        self.detail = text

    @property
    def elapsed_s(self) -> float:
        return self.clock.now_s() - self.started_s

    @property
    def elapsed_text(self) -> str:
        if self.allowed_s:
            return f"{self.elapsed_s:.1f} s of {self.allowed_s:.0f} s allowed"
        return f"{self.elapsed_s:.1f} s"

    @property
    def is_slow_or_has_detail(self) -> bool:
        return bool(self.detail) or self.elapsed_s >= QUICK_STEP_S

    def exact_result(self, *, succeeded: bool) -> StepResult:
        return StepResult(succeeded, self.title, f" ({self.elapsed_text})", self.detail)

    def rounded_success(self) -> StepResult:
        duration = "" if self.elapsed_s < QUICK_STEP_S else f" ({long_duration(self.elapsed_s)})"
        return StepResult(succeeded=True, title=self.title, duration=duration, detail=self.detail)


def format_status_line(oldest: ConsoleStep, newest: ConsoleStep) -> str:
    """Sum up the running steps, as in "… Starting the lab (1 min): Pulling images, 3 of 5"."""
    heading = f"… {oldest.title} ({long_duration(oldest.elapsed_s)})"
    if newest is oldest:
        return _append_detail(heading, oldest.detail)
    return _append_detail(f"{heading}: {newest.title}", newest.detail, separator=", ")


def _append_detail(text: str, detail: str, separator: str = ": ") -> str:
    return f"{text}{separator}{detail}" if detail else text


class Spinners:
    """Shows the running steps of all threads in one display, which exists while there are any."""

    def __init__(self) -> None:
        self._display: Progress | None = None
        self._lock = threading.Lock()

    @contextmanager
    def show(self, step: ConsoleStep, console: Console) -> Iterator[None]:
        """Show the step with a spinner while the block runs, if the console can redraw lines."""
        if not console.is_interactive:
            yield
            return

        with self._lock:
            if self._display is None:
                self._display = _create_display(console)
                self._display.start()
            # The display's template reads the time and the detail from the field `step`.
            task = self._display.add_task(step.title, total=None, step=step)
        try:
            yield
        finally:
            with self._lock:
                self._display.remove_task(task)
                if not self._display.tasks:
                    self._display.stop()
                    self._display = None

    @contextmanager
    def hidden(self) -> Iterator[None]:
        """Remove the spinners while the block runs, so that they do not overwrite a question."""
        with self._lock:
            if self._display is not None:
                self._display.stop()
            try:
                yield
            finally:
                if self._display is not None:
                    self._display.start()


def _create_display(console: Console) -> Progress:
    spinner = SpinnerColumn("dots" if console.encoding.startswith("utf") else "line")
    title = TextColumn("{task.description}")
    # Rich fills this template in at every redraw, so the time keeps running.
    template = "({task.fields[step].elapsed_text}) {task.fields[step].detail}"
    state = TextColumn(template, style="dim", markup=False)
    return Progress(spinner, title, state, console=console, transient=True, refresh_per_second=4)
