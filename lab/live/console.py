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

from rich.console import Console
from rich.text import Text

from lab.adapters.clock import SystemClock
from lab.core import screen
from lab.core.clock import Clock
from lab.core.errors import LabError
from lab.core.formatting import long_duration
from lab.live.command_log import log
from lab.live.printable import escape_control_characters
from lab.live.steps import QUICK_STEP_S, ConsoleStep, Spinners

STATUS_INTERVAL_S = 60.0
"""Without a terminal, a long step or a run prints its state at this interval."""
VERBOSE: ContextVar[bool] = ContextVar("verbose", default=False)
"""This is true while a command runs with `--verbose`."""


class LabConsole:
    """Prints with Rich, and implements `lab.core.progress.Progress`. Any thread may use it.

    Errors go to standard error, and everything else to standard output.
    """

    columns = screen.COLUMNS  # Text is wrapped at this width.

    def __init__(self, clock: Clock, *, on_stderr: bool = False) -> None:
        self._clock = clock
        self.verbose = VERBOSE.get()  # The user wants all details, and not only one screen.

        # FORCE_COLOR, common in CI, asks for colours and not for redrawn lines.
        stream = sys.stderr if on_stderr else sys.stdout
        interactive = None if stream.isatty() else False  # With None, Rich decides.
        self.rich = Console(
            stderr=on_stderr, highlight=False, soft_wrap=True, force_interactive=interactive
        )
        self._error_console = Console(stderr=True, highlight=False, soft_wrap=True)

        # The steps of all threads are in the order of their start, and the first is the outermost.
        # The list needs no lock, because a reader that goes through it takes a copy.
        self._running_steps: list[ConsoleStep] = []
        self._spinners = Spinners()

    def line(self, *texts: str) -> None:
        """Print each text as one line, without wrapping it."""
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
    def step(self, title: str, allowed_s: float | None = None) -> Iterator[ConsoleStep]:
        """Show a step while the block runs. The step fails if the block raises an exception.

        `allowed_s` is only displayed, as in "3.0 s of 9 s allowed". The caller must enforce it.
        """
        step = ConsoleStep(self._clock, title, allowed_s, started_s=self._clock.now_s())
        self._running_steps.append(step)

        succeeded = False
        try:
            if self.rich.is_interactive:
                with self._spinners.show(step, self.rich):
                    yield step
            else:
                threading.Thread(target=self._print_status_lines, args=(step,), daemon=True).start()
                yield step
            succeeded = True
        finally:
            self._finish_step(step, succeeded=succeeded)

    def _print_status_lines(self, step: ConsoleStep) -> None:
        """Print a line such as "… Starting the lab (1 min): Pulling images, 3 of 5" now and then.

        Only the outermost step prints. Its line ends with the state of the innermost step. The
        other steps wait, since each may become the outermost if that belongs to another thread.
        """
        while not step.ended.wait(STATUS_INTERVAL_S):
            running = list(self._running_steps)
            if not running or running[0] is not step:
                continue

            heading = f"… {step.title} ({long_duration(step.elapsed_s)})"
            innermost = running[-1]
            if innermost is step:
                self.text(step.with_detail(heading), hang=4)
            else:
                heading += f": {innermost.title}"
                self.text(innermost.with_detail(heading, separator=", "), hang=4)

    def _finish_step(self, step: ConsoleStep, *, succeeded: bool) -> None:
        step.ended.set()
        is_outermost = self._running_steps[0] is step
        self._running_steps.remove(step)

        outcome = "done" if succeeded else "FAILED"
        summary = step.with_detail(f"{step.title} ({step.elapsed_text})")
        log.info("%s: %s", outcome, summary)

        is_notable = is_outermost and (bool(step.detail) or step.elapsed_s >= QUICK_STEP_S)
        if self.verbose or not succeeded:
            self.rich.print(step.format_result(self.columns, succeeded=succeeded))
        elif is_notable and self.rich.is_interactive:
            self.rich.print(step.format_success_shortened(self.columns))
        elif is_notable:
            self.rich.print(step.format_success_wrapped(self.columns))


def terminal(*, on_stderr: bool = False) -> LabConsole:
    """Return a console for this process. `on_stderr` keeps everything off standard output."""
    return LabConsole(SystemClock(), on_stderr=on_stderr)
