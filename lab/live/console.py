"""Shows progress: live lines on a terminal, plain lines elsewhere.

Each step shows the elapsed time and its time limit, if any. It is marked as failed if its block raises an exception.
"""

import sys
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field

from rich.console import Console
from rich.progress import Progress as Bars
from rich.progress import SpinnerColumn, TextColumn
from rich.text import Text

from lab.adapters.clock import SystemClock
from lab.core import screen
from lab.core.clock import Clock
from lab.core.errors import LabError
from lab.live.command_log import log
from lab.live.printable import escape_control_characters

PLAIN_PROGRESS_INTERVAL_S = 30.0
"""Without a terminal, a step is printed at this interval if its detail has changed."""
SILENCE_S_MAX = 300.0
"""A step is printed after this long even without a change, because CI servers stop a job that prints nothing for ten minutes."""
VERBOSE: ContextVar[bool] = ContextVar("verbose", default=False)
"""This is true while a command runs with `--verbose`."""


@dataclass
class _RunningStep:
    clock: Clock
    title: str
    allowed_s: float | None
    started_s: float
    detail: str = ""
    ended: threading.Event = field(default_factory=threading.Event)

    def set_detail(self, text: str) -> None:
        """Replace the detail text that is shown next to the step."""
        self.detail = text

    @property
    def elapsed_text(self) -> str:
        """Format the elapsed time of the step, and its time limit."""
        return f"{self.clock.now_s() - self.started_s:.1f} s" + (f" of {self.allowed_s:.0f} s allowed" if self.allowed_s else "")


class LabConsole:
    """Implements `Progress` with Rich, and is thread-safe.

    Errors go to standard error and everything else to standard output. Both also go to the command's log.

    Attributes:
        verbose: the user wants all details, and not only one screen.
        columns: the width at which text is wrapped.
    """

    columns = screen.COLUMNS

    def __init__(self, clock: Clock, *, on_stderr: bool = False) -> None:
        self._clock = clock
        self.verbose = VERBOSE.get()
        stream = sys.stderr if on_stderr else sys.stdout
        # FORCE_COLOR, common in CI, asks for colours and not for redrawn lines.
        self.rich = Console(stderr=on_stderr, highlight=False, soft_wrap=True, force_interactive=None if stream.isatty() else False)
        self._errors = Console(stderr=True, highlight=False, soft_wrap=True)
        self._lock = threading.Lock()
        self._bars: Bars | None = None

    @contextmanager
    def step(self, title: str, allowed_s: float | None = None) -> Iterator[_RunningStep]:
        """Show a step while the block runs."""
        opened = _RunningStep(self._clock, title, allowed_s, self._clock.now_s())
        good = False
        try:
            with self._display_step(opened):
                yield opened
            good = True
        finally:
            opened.ended.set()
            log.info("%s: %s %s %s", "done" if good else "FAILED", title, opened.elapsed_text, opened.detail)
            self._print_finished_step(opened, good=good)

    def line(self, *texts: str) -> None:
        """Print each text as one line."""
        for shown in map(escape_control_characters, texts):
            log.info("%s", shown)
            self.rich.print(shown, markup=False)

    def text(self, *texts: str, hang: int = 2) -> None:
        """Print each text, wrapped to the width of one screen. Continuations are indented by `hang`."""
        for text in map(escape_control_characters, texts):
            self.line(*screen.wrap(text, hang, self.columns))

    def details(self, *texts: str) -> None:
        """Print each text like `text`, but only with `--verbose`. The command's log always gets it."""
        if self.verbose:
            self.text(*texts)
            return
        for text in map(escape_control_characters, texts):
            log.info("%s", text)

    def next_steps(self, *steps: tuple[str, str]) -> None:
        """End a screen with commands, each with its purpose."""
        self.line(*screen.next_steps(*steps, columns=self.columns))

    def styled_line(self, pieces: Sequence[tuple[str, str]]) -> None:
        """Print one line that consists of texts, each with a Rich style."""
        shown = Text.assemble(*((escape_control_characters(text), style) for text, style in pieces))
        log.info("%s", shown.plain)
        self.rich.print(shown)

    def error(self, error: LabError) -> None:
        """Print the error's notes, then what failed, why, and what to try."""
        self.text(*getattr(error, "__notes__", ()))
        log.error("error: %s", error)
        shown = Text("\n".join(screen.wrap(escape_control_characters(f"error: {error}"), 4, self.columns)))
        shown.stylize("bold red", 0, len("error:"))
        self._errors.print(shown)

    def _print_finished_step(self, opened: _RunningStep, *, good: bool) -> None:
        """Print a step. Only a terminal gets a successful step cut to one line, and only a failed step has its time limit."""
        took = f"{self._clock.now_s() - opened.started_s:.1f} s" if good and not self.verbose else opened.elapsed_text
        if good and not self.verbose and self.rich.is_interactive:
            title = screen.shorten(escape_control_characters(opened.title), self.columns - len(took) - 3)
            lines = [screen.shorten(escape_control_characters(f"✓ {title} {took} {opened.detail}".rstrip()), self.columns)]
        else:
            title = escape_control_characters(opened.title)
            whole = f"{'✓' if good else '✗'} {opened.title} {took} {opened.detail}"
            lines = screen.wrap(escape_control_characters(whole.rstrip()), 4, self.columns)
        shown = Text("\n".join(lines))
        shown.stylize("green" if good else "red", 0, 1)
        shown.stylize("dim", 2 + len(title))
        self.rich.print(shown)

    @contextmanager
    def _display_step(self, opened: _RunningStep) -> Iterator[None]:
        """Keep the step on display. On a terminal, Rich reads the step whenever it redraws."""
        if not self.rich.is_interactive:
            threading.Thread(target=self._print_progress_periodically, args=(opened,), daemon=True).start()
            yield
            return
        with self._lock:
            if self._bars is None:
                spinner = SpinnerColumn("dots" if self.rich.encoding.startswith("utf") else "line")
                state = TextColumn("{task.fields[step].elapsed_text} {task.fields[step].detail}", style="dim", markup=False)
                self._bars = Bars(spinner, TextColumn("{task.description}"), state, console=self.rich, transient=True, refresh_per_second=4)
                self._bars.start()
            task = self._bars.add_task(opened.title, total=None, step=opened)
        try:
            yield
        finally:
            with self._lock:
                self._bars.remove_task(task)
                if not self._bars.tasks:
                    self._bars.stop()
                    self._bars = None

    def _print_progress_periodically(self, opened: _RunningStep) -> None:
        told, told_s = None, opened.started_s
        while not opened.ended.wait(PLAIN_PROGRESS_INTERVAL_S):
            if self.verbose or opened.detail != told or self._clock.now_s() - told_s >= SILENCE_S_MAX:
                told, told_s = opened.detail, self._clock.now_s()
                took = opened.elapsed_text if self.verbose else f"{told_s - opened.started_s:.0f} s"
                state = f"{took}: {told}" if told else took
                self.text(f"… {opened.title} {state}", hang=4)


def terminal(*, on_stderr: bool = False) -> LabConsole:
    """Return a console for this process. `on_stderr` keeps everything off standard output."""
    return LabConsole(SystemClock(), on_stderr=on_stderr)
