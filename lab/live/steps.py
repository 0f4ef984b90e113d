"""Holds a *step* of a command's progress, such as "Starting the nodes", and formats it.

While a step runs, a terminal shows it with a spinner. A finished step may leave a line:

    ✓ Sizing (20 s): 3 cores
    ✗ Sizing (9.1 s of 9 s allowed)
"""

import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field

from rich.console import Console
from rich.progress import Progress, SpinnerColumn, TextColumn
from rich.text import Text

from lab.core import screen
from lab.core.clock import Clock
from lab.core.formatting import long_duration
from lab.live.printable import escape_control_characters

QUICK_STEP_S = 2.0
"""A shorter step needs no duration, because nobody wonders what happened in so short a pause."""

_SUCCEEDED = "✓"
_FAILED = "✗"
_MARK_COLUMNS = len(f"{_SUCCEEDED} ")
_CONTINUATION_INDENT = 4


@dataclass(eq=False)
class ConsoleStep:
    """Implements `lab.core.progress.ProgressStep`."""

    clock: Clock
    title: str
    allowed_s: float | None  # a time limit to show, which is not enforced here
    started_s: float
    detail: str = ""
    ended: threading.Event = field(default_factory=threading.Event)  # set by the console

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

    def with_detail(self, text: str, separator: str = ": ") -> str:
        """Append the step's detail to a text, if it has one."""
        return f"{text}{separator}{self.detail}" if self.detail else text

    def format_result(self, columns: int, *, succeeded: bool) -> Text:
        """Return the outcome with the exact time, for a failed step or for `--verbose`."""
        mark = _SUCCEEDED if succeeded else _FAILED
        return self._wrap_result(mark, f" ({self.elapsed_text})", columns)

    def format_success_wrapped(self, columns: int) -> Text:
        """Return a success with its rough time and its whole text, for a pipe or a CI log."""
        return self._wrap_result(_SUCCEEDED, self._rough_duration(), columns)

    def format_success_shortened(self, columns: int) -> Text:
        """Return a success with its rough time in one line, for a terminal."""
        duration = self._rough_duration()
        # The title is cut first, so that the duration still fits.
        title_columns = columns - _MARK_COLUMNS - len(duration)
        title = screen.shorten(escape_control_characters(self.title), title_columns)

        line = escape_control_characters(self.with_detail(f"{_SUCCEEDED} {title}{duration}"))
        return _style_result([screen.shorten(line, columns)], _SUCCEEDED, title)

    def _rough_duration(self) -> str:
        return "" if self.elapsed_s < QUICK_STEP_S else f" ({long_duration(self.elapsed_s)})"

    def _wrap_result(self, mark: str, duration: str, columns: int) -> Text:
        title = escape_control_characters(self.title)
        line = escape_control_characters(self.with_detail(f"{mark} {title}{duration}"))
        lines = screen.wrap(line, hang=_CONTINUATION_INDENT, columns=columns)
        return _style_result(lines, mark, title)


def _style_result(lines: Sequence[str], mark: str, title: str) -> Text:
    """Colour the mark, and dim what follows the title, assuming that the title is not wrapped."""
    styled = Text("\n".join(lines))
    styled.stylize("green" if mark == _SUCCEEDED else "red", 0, len(mark))
    styled.stylize("dim", _MARK_COLUMNS + len(title))
    return styled


class Spinners:
    """Shows the running steps of all threads in one display, which exists while there are any."""

    def __init__(self) -> None:
        self._display: Progress | None = None
        self._lock = threading.Lock()

    @contextmanager
    def show(self, step: ConsoleStep, console: Console) -> Iterator[None]:
        """Show the step with a spinner while the block runs."""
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


def _create_display(console: Console) -> Progress:
    spinner = SpinnerColumn("dots" if console.encoding.startswith("utf") else "line")
    title = TextColumn("{task.description}")
    # Rich fills this template in at every redraw, so the time keeps running.
    template = "({task.fields[step].elapsed_text}) {task.fields[step].detail}"
    state = TextColumn(template, style="dim", markup=False)
    return Progress(spinner, title, state, console=console, transient=True, refresh_per_second=4)
