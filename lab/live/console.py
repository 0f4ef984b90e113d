"""Prints a command's text, errors and progress, and copies them to the command's log.

Progress is shown in *steps*, such as "Starting the nodes". Steps can be nested, and can run in
several threads. A terminal shows a spinner for each running step. A pipe or a CI log gets a status
line every minute instead.
"""

import sys
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar

from rich.console import Console
from rich.prompt import Confirm
from rich.text import Text

from lab.adapters.clock import SystemClock
from lab.core import screen
from lab.core.clock import Clock
from lab.core.errors import LabError, edit_message
from lab.live.command_log import log
from lab.live.printable import escape_control_characters, with_plain_spaces
from lab.live.steps import ConsoleStep, Spinners, StepResult, format_status_line

STATUS_INTERVAL_S = 60.0
"""Without a terminal, a long step or a run prints its state at this interval."""
VERBOSE: ContextVar[bool] = ContextVar("verbose", default=False)
"""This is true while a command runs with `--verbose`."""


class LabConsole:
    """Prints with Rich, and implements `lab.core.progress.Progress`. Any thread may use it.

        line          prints without wrapping
        styled_line   prints without wrapping, and in colour
        text          wraps at `columns`, and prints
        details       writes to the log, and prints only with `--verbose`
        next_steps    prints commands that the user may want to run next
        allows        asks for permission
        error         prints to standard error
        step          shows the progress of a block of code, and then its outcome

    All but `error` and `allows` print to standard output, unless `on_stderr` is set. Despite
    their names, `details` and `next_steps` have nothing to do with `step` and its `set_detail`.
    """

    columns = screen.COLUMNS

    def __init__(self, clock: Clock, *, on_stderr: bool = False) -> None:
        self._clock = clock
        self.verbose = VERBOSE.get()

        # With FORCE_COLOR, which is common in CI, Rich would redraw lines even in a pipe.
        stream = sys.stderr if on_stderr else sys.stdout
        self.rich = Console(stderr=on_stderr, highlight=False, soft_wrap=True)
        if not stream.isatty():
            self.rich.is_interactive = False
        self._error_console = Console(stderr=True, highlight=False, soft_wrap=True)

        self._spinners = Spinners()
        self._steps_lock = threading.Lock()  # guards the next attribute
        self._running_steps: list[ConsoleStep] = []  # of all threads, oldest first

    def line(self, *texts: str) -> None:
        for text in map(escape_control_characters, texts):
            plain = with_plain_spaces(text)
            log.info("%s", plain)
            self.rich.print(plain, markup=False)

    def text(self, *texts: str, hang: int = 2) -> None:
        """Wrap and print each text. Continuation lines are indented by `hang` spaces."""
        for text in texts:
            escaped = edit_message(escape_control_characters, text)
            self.line(*screen.wrap(escaped, hang, self.columns))

    def details(self, *texts: str) -> None:
        if self.verbose:
            self.text(*texts)
            return
        for text in map(escape_control_characters, texts):
            log.info("%s", text)

    def next_steps(self, *suggestions: tuple[str, str]) -> None:
        """Print suggestions, each of which is a command and its purpose."""
        self.line(*screen.next_steps(*suggestions, columns=self.columns))

    def styled_line(self, pieces: Sequence[tuple[str, str]]) -> None:
        """Print one line. Each piece is a text and its Rich style, such as `("held", "bold")`."""
        escaped = [
            (with_plain_spaces(escape_control_characters(text)), style) for text, style in pieces
        ]
        line = Text.assemble(*escaped)
        log.info("%s", line.plain)
        self.rich.print(line)

    def error(self, error: LabError) -> None:
        """Print the error's notes, and then what failed, why, and what to try."""
        self.text(*getattr(error, "__notes__", ()))
        log.error("error: %s", error)

        message = edit_message(escape_control_characters, "error: " + error.message)
        lines = screen.wrap(message, hang=4, columns=self.columns)
        styled = Text(with_plain_spaces("\n".join(lines)))
        styled.stylize("bold red", 0, len("error:"))
        self._error_console.print(styled)

    def allows(self, question: str) -> bool:
        """Ask on the terminal, where the default is no. Without a terminal, the answer is yes."""
        if not (sys.stdin and sys.stdin.isatty() and sys.stderr.isatty()):
            return True

        with self._spinners.hidden():
            try:
                answer = Confirm.ask(Text(question), console=self._error_console, default=False)
            except EOFError:
                answer = False
        log.info("%s %s", question, "yes" if answer else "no")
        return answer

    @contextmanager
    def step(self, title: str, allowed_s: float | None = None) -> Iterator[ConsoleStep]:
        """Show a step while the block runs. The step fails if the block raises an exception.

        `allowed_s` is only displayed, as in "3.0 s of 9 s allowed". The caller must enforce it.
        """
        step = ConsoleStep(self._clock, title, allowed_s, started_s=self._clock.now_s())
        self._begin_step(step)

        succeeded = False
        try:
            with self._spinners.show(step, self.rich):
                yield step
            succeeded = True
        finally:
            self._finish_step(step, succeeded=succeeded)

    def _begin_step(self, step: ConsoleStep) -> None:
        with self._steps_lock:
            self._running_steps.append(step)
        if not self.rich.is_interactive:
            threading.Thread(target=self._print_status_lines, args=(step,), daemon=True).start()

    def _print_status_lines(self, step: ConsoleStep) -> None:
        """Print a line at each interval since the step began, if no older step is running."""
        while not step.ended.wait(STATUS_INTERVAL_S):
            with self._steps_lock:
                steps = self._running_steps.copy()
            if steps and steps[0] is step:
                self.text(format_status_line(oldest=step, newest=steps[-1]), hang=4)

    def _finish_step(self, step: ConsoleStep, *, succeeded: bool) -> None:
        """Unregister a step, log its outcome, and print the outcome if the user needs it."""
        step.ended.set()
        with self._steps_lock:
            is_oldest = step is self._running_steps[0]
            self._running_steps.remove(step)

        result = step.exact_result(succeeded=succeeded)
        log.info("%s: %s", "done" if succeeded else "FAILED", result.text)

        if self.verbose or not succeeded:
            self.rich.print(result.wrap(self.columns))
        elif is_oldest and step.is_slow_or_has_detail:  # The oldest step sums up the others.
            self._print_success(step.rounded_success())

    def _print_success(self, result: StepResult) -> None:
        """Print one line on a terminal, but the whole text in a pipe or a CI log."""
        if self.rich.is_interactive:
            self.rich.print(result.shorten(self.columns))
        else:
            self.rich.print(result.wrap(self.columns))


def terminal(*, on_stderr: bool = False) -> LabConsole:
    """Return a console for this process. `on_stderr` keeps everything off standard output."""
    return LabConsole(SystemClock(), on_stderr=on_stderr)
