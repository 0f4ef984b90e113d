"""Prints a command's text, errors and progress, and copies them to the command's log.

Progress is shown in *steps*, such as "Starting the nodes", which can be nested. A terminal shows
every running step with a spinner. Other output gets a line for a long step now and then.

A finished step leaves a line if it failed. A successful step leaves one only if it is the
outermost step, and was slow or has a detail. `--verbose` and the command's log have all steps.
"""

import sys
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field

from rich.console import Console
from rich.progress import Progress, SpinnerColumn, TextColumn
from rich.text import Text

from lab.adapters.clock import SystemClock
from lab.core import screen
from lab.core.clock import Clock
from lab.core.errors import LabError
from lab.core.formatting import long_duration
from lab.live.command_log import log
from lab.live.printable import escape_control_characters

STATUS_INTERVAL_S = 60.0
"""Without a terminal, a long step or a run prints its state at this interval."""
QUICK_STEP_S = 2.0
"""A shorter step needs no line, because nobody wonders what happened in so short a pause."""
VERBOSE: ContextVar[bool] = ContextVar("verbose", default=False)
"""This is true while a command runs with `--verbose`."""

_SUCCEEDED = "✓"
_FAILED = "✗"
_MARK_COLUMNS = len(f"{_SUCCEEDED} ")


@dataclass(eq=False)
class _RunningStep:
    """Implements `lab.core.progress.ProgressStep`."""

    clock: Clock
    title: str
    allowed_s: float | None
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


class LabConsole:
    """Prints with Rich, and implements `lab.core.progress.Progress`. Any thread may use it.

    Errors go to standard error, and everything else to standard output.

    Attributes:
        verbose: whether the user wants all details, and not only one screen.
        columns: the width at which text is wrapped.
    """

    columns = screen.COLUMNS

    def __init__(self, clock: Clock, *, on_stderr: bool = False) -> None:
        self._clock = clock
        self.verbose = VERBOSE.get()

        # FORCE_COLOR, common in CI, asks for colours and not for redrawn lines.
        stream = sys.stderr if on_stderr else sys.stdout
        interactive = None if stream.isatty() else False  # With None, Rich decides.
        self.rich = Console(
            stderr=on_stderr, highlight=False, soft_wrap=True, force_interactive=interactive
        )
        self._error_console = Console(stderr=True, highlight=False, soft_wrap=True)

        # The steps are in the order of their start. The status threads only read a copy.
        self._running_steps: list[_RunningStep] = []
        # All running steps share one display, which exists while there are any. The lock guards it.
        self._spinners: Progress | None = None
        self._spinners_lock = threading.Lock()

    def line(self, *texts: str) -> None:
        """Print each text as one line, however long."""
        for text in map(escape_control_characters, texts):
            log.info("%s", text)
            self.rich.print(text, markup=False)

    def text(self, *texts: str, hang: int = 2) -> None:
        """Print each text, wrapped at `columns`. Continuation lines are indented by `hang`."""
        for text in map(escape_control_characters, texts):
            self.line(*screen.wrap(text, hang, self.columns))

    def details(self, *texts: str) -> None:
        """Write each text to the command's log. With `--verbose`, also print it."""
        if self.verbose:
            self.text(*texts)
            return
        for text in map(escape_control_characters, texts):
            log.info("%s", text)

    def next_steps(self, *steps: tuple[str, str]) -> None:
        """End a screen with suggestions. Each is a command and its purpose."""
        self.line(*screen.next_steps(*steps, columns=self.columns))

    def styled_line(self, pieces: Sequence[tuple[str, str]]) -> None:
        """Print one line. Each piece is a text and its Rich style, such as `("held", "bold")`."""
        escaped = [(escape_control_characters(text), style) for text, style in pieces]
        line = Text.assemble(*escaped)
        log.info("%s", line.plain)
        self.rich.print(line)

    def error(self, error: LabError) -> None:
        """Print the error's notes, and then what failed, why, and what to try."""
        self.text(*getattr(error, "__notes__", ()))
        log.error("error: %s", error)

        message = escape_control_characters(f"error: {error}")
        styled = Text("\n".join(screen.wrap(message, hang=4, columns=self.columns)))
        styled.stylize("bold red", 0, len("error:"))
        self._error_console.print(styled)

    @contextmanager
    def step(self, title: str, allowed_s: float | None = None) -> Iterator[_RunningStep]:
        """Show a step while the block runs. The step fails if the block raises an exception."""
        step = _RunningStep(self._clock, title, allowed_s, started_s=self._clock.now_s())
        self._running_steps.append(step)

        succeeded = False
        try:
            with self._show_running_step(step):
                yield step
            succeeded = True
        finally:
            self._finish_step(step, succeeded=succeeded)

    @contextmanager
    def _show_running_step(self, step: _RunningStep) -> Iterator[None]:
        if not self.rich.is_interactive:
            threading.Thread(target=self._print_status_until_end, args=(step,), daemon=True).start()
            yield
            return

        with self._spinners_lock:
            if self._spinners is None:
                self._spinners = _create_spinners(self.rich)
                self._spinners.start()
            task = self._spinners.add_task(step.title, total=None, step=step)
        try:
            yield
        finally:
            with self._spinners_lock:
                self._spinners.remove_task(task)
                if not self._spinners.tasks:
                    self._spinners.stop()
                    self._spinners = None

    def _print_status_until_end(self, step: _RunningStep) -> None:
        """Print the state of the newest step now and then, if `step` is the outermost one."""
        while not step.ended.wait(STATUS_INTERVAL_S):
            running = list(self._running_steps)
            if not running or running[0] is not step:
                continue

            newest = running[-1]
            if newest is step:
                state = step.detail
            else:
                state = _with_detail(newest.title, newest.detail, separator=", ")
            heading = f"… {step.title} ({long_duration(step.elapsed_s)})"
            self.text(_with_detail(heading, state), hang=4)

    def _finish_step(self, step: _RunningStep, *, succeeded: bool) -> None:
        step.ended.set()
        is_outermost = self._running_steps[0] is step
        self._running_steps.remove(step)

        outcome = "done" if succeeded else "FAILED"
        summary = _with_detail(f"{step.title} ({step.elapsed_text})", step.detail)
        log.info("%s: %s", outcome, summary)

        is_notable = is_outermost and (bool(step.detail) or step.elapsed_s >= QUICK_STEP_S)
        if self.verbose or not succeeded:
            self.rich.print(self._full_result(step, _SUCCEEDED if succeeded else _FAILED))
        elif is_notable:
            self.rich.print(self._brief_success(step))

    def _full_result(self, step: _RunningStep, mark: str) -> Text:
        """Return a text such as `✗ Sizing (9.1 s of 9 s allowed)`, wrapped if it is long."""
        title = escape_control_characters(step.title)
        line = _result_line(mark, title, f" ({step.elapsed_text})", step.detail)
        return _style_result(screen.wrap(line, hang=4, columns=self.columns), mark, title)

    def _brief_success(self, step: _RunningStep) -> Text:
        """Return a text such as `✓ Sizing (20 s): 3 cores`, which a terminal gets as one line."""
        title = escape_control_characters(step.title)
        duration = "" if step.elapsed_s < QUICK_STEP_S else f" ({long_duration(step.elapsed_s)})"

        if self.rich.is_interactive:
            # The title is cut first, so that the duration still fits on the line.
            title = screen.shorten(title, self.columns - _MARK_COLUMNS - len(duration))
            line = _result_line(_SUCCEEDED, title, duration, step.detail)
            lines = [screen.shorten(line, self.columns)]
        else:
            line = _result_line(_SUCCEEDED, title, duration, step.detail)
            lines = screen.wrap(line, hang=4, columns=self.columns)
        return _style_result(lines, _SUCCEEDED, title)


def terminal(*, on_stderr: bool = False) -> LabConsole:
    """Return a console for this process. `on_stderr` keeps everything off standard output."""
    return LabConsole(SystemClock(), on_stderr=on_stderr)


def _create_spinners(console: Console) -> Progress:
    """Return a display with a line for each running step. Rich reads the step at every redraw."""
    spinner = SpinnerColumn("dots" if console.encoding.startswith("utf") else "line")
    title = TextColumn("{task.description}")
    state = TextColumn(
        "({task.fields[step].elapsed_text}) {task.fields[step].detail}", style="dim", markup=False
    )
    return Progress(spinner, title, state, console=console, transient=True, refresh_per_second=4)


def _result_line(mark: str, title: str, duration: str, detail: str) -> str:
    ending = escape_control_characters(_with_detail(duration, detail))
    return f"{mark} {title}{ending}"


def _style_result(lines: Sequence[str], mark: str, title: str) -> Text:
    """Colour the mark of a finished step, and dim everything after its title."""
    styled = Text("\n".join(lines))
    styled.stylize("green" if mark == _SUCCEEDED else "red", 0, len(mark))
    styled.stylize("dim", _MARK_COLUMNS + len(title))
    return styled


def _with_detail(text: str, detail: str, separator: str = ": ") -> str:
    return f"{text}{separator}{detail}" if detail else text
