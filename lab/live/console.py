"""Shows progress: live lines on a terminal, plain lines elsewhere.

A terminal shows every running step. A finished step leaves a line if it failed, or else unless it was part of another step, or was
quick and has no detail. `--verbose` and the command's log have all steps.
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
from lab.core.formatting import long_duration
from lab.live.command_log import log
from lab.live.printable import escape_control_characters

SIGN_OF_LIFE_INTERVAL_S = 60.0
"""Without a terminal, a long step or a run prints its state at this interval."""
QUICK_STEP_S = 2.0
"""Chosen: nobody wonders what happened in a shorter pause."""
VERBOSE: ContextVar[bool] = ContextVar("verbose", default=False)
"""This is true while a command runs with `--verbose`."""


@dataclass(eq=False)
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
    def elapsed_s(self) -> float:
        return self.clock.now_s() - self.started_s

    @property
    def elapsed_text(self) -> str:
        """Format the elapsed time of the step, and its time limit."""
        return f"{self.elapsed_s:.1f} s" + (f" of {self.allowed_s:.0f} s allowed" if self.allowed_s else "")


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
        self._running: list[_RunningStep] = []

    @contextmanager
    def step(self, title: str, allowed_s: float | None = None) -> Iterator[_RunningStep]:
        """Show a step while the block runs."""
        opened = _RunningStep(self._clock, title, allowed_s, self._clock.now_s())
        good = False
        self._running.append(opened)
        try:
            with self._display_step(opened):
                yield opened
            good = True
        finally:
            opened.ended.set()
            is_outermost = self._running[0] is opened
            self._running.remove(opened)
            log.info("%s: %s", "done" if good else "FAILED", _with_detail(f"{title} ({opened.elapsed_text})", opened.detail))
            if self.verbose or not good or (is_outermost and (opened.detail or opened.elapsed_s >= QUICK_STEP_S)):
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
        is_brief = good and not self.verbose
        took = f"({long_duration(opened.elapsed_s) if is_brief else opened.elapsed_text})"
        took = "" if is_brief and opened.elapsed_s < QUICK_STEP_S else f" {took}"
        title, ending = escape_control_characters(opened.title), escape_control_characters(_with_detail(took, opened.detail))
        if is_brief and self.rich.is_interactive:
            title = screen.shorten(title, self.columns - len(took) - 2)
            lines = [screen.shorten(f"✓ {title}{ending}", self.columns)]
        else:
            lines = screen.wrap(f"{'✓' if good else '✗'} {title}{ending}", 4, self.columns)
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
                state = TextColumn("({task.fields[step].elapsed_text}) {task.fields[step].detail}", style="dim", markup=False)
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
        """Print one line for the outermost step, with the state of the newest step within it."""
        while not opened.ended.wait(SIGN_OF_LIFE_INTERVAL_S):
            running = list(self._running)
            if running and running[0] is opened:
                newest = running[-1]
                state = opened.detail if newest is opened else _with_detail(newest.title, newest.detail, ", ")
                self.text(_with_detail(f"… {opened.title} ({long_duration(opened.elapsed_s)})", state), hang=4)


def _with_detail(text: str, detail: str, separator: str = ": ") -> str:
    return f"{text}{separator}{detail}" if detail else text


def terminal(*, on_stderr: bool = False) -> LabConsole:
    """Return a console for this process. `on_stderr` keeps everything off standard output."""
    return LabConsole(SystemClock(), on_stderr=on_stderr)
