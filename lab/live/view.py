"""Shows a run while it lasts, for both `lab run` and `lab watch`.

An *output* receives the run's events and the status of its *links*, the steps of the cascading
failure. On a terminal, `TerminalOutput` redraws a picture of the run. In a pipe or a CI log,
`PlainLineOutput` prints line by line.
"""

import contextlib
import os
import signal
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from rich.console import Console, RenderableType
from rich.live import Live
from rich.segment import Segment, Segments
from rich.text import Text

from lab.core.errors import Unavailable
from lab.history.history import Event
from lab.live.frame import Canvas, lay_out_frame
from lab.live.keys import KeyHandler, read_keys
from lab.live.monitor import monitor_run
from lab.live.plain_lines import PlainLineOutput
from lab.live.printable import escape_control_characters
from lab.live.strips import ASCII_GLYPHS, UNICODE_GLYPHS
from lab.report.run.state import LinkStatus, RunState, RunTracker

REFRESH_HZ = 1
"""The view counts in whole seconds, and each redraw takes CPU that the probes need."""
FREE_LINES_BELOW_VIEW = 2
"""These lines stay free for the run's own progress and the cursor."""


@contextlib.contextmanager
def live_view(console: Console) -> Iterator["GuardedOutput"]:
    """Show the run of this process on `console` while the block runs.

    The run calls `follow_run` once its folder has a history, and `observe` for each event.
    """
    # The abort key does the same as Ctrl-C: the run heals all faults, and stops.
    keys = KeyHandler(on_abort=lambda: os.kill(os.getpid(), signal.SIGINT))
    with (
        open_output(RunTracker(), console, keys) as output,
        contextlib.closing(GuardedOutput(output, console)) as view,
    ):
        yield view


@contextlib.contextmanager
def open_output(tracker: RunTracker, console: Console, keys: KeyHandler) -> Iterator["Output"]:
    """Yield the output that suits the console. Only a console that can redraw reads keys."""
    if not console.is_interactive:
        yield PlainLineOutput(tracker, console)
        return

    output = TerminalOutput(tracker, console, keys)
    display = Live(output, console=console, refresh_per_second=REFRESH_HZ)
    with display, read_keys(keys, redraw=display.refresh):
        try:
            yield output
        finally:
            keys.note_run_ended()


class TerminalOutput:
    """Draws the picture of a run whenever Rich refreshes the terminal.

    The updates and the drawing come from different threads. `RunTracker` has the lock for that.
    """

    def __init__(self, tracker: RunTracker, console: Console, keys: KeyHandler) -> None:
        self._tracker = tracker
        self._console = console
        self._keys = keys
        self._clock_offset_s = console.get_time()  # the console's time minus the run's time
        self._paused_state: RunState | None = None

    def observe(self, event: Event) -> None:
        self._tracker.observe(event)
        self._clock_offset_s = self._console.get_time() - event.at_s

    def update_links(self, links: Sequence[LinkStatus]) -> None:
        self._tracker.update_links(links)

    def __rich__(self) -> RenderableType:
        """Draw the picture. This never raises, because Rich also calls it when the run prints."""
        try:
            state = self._freeze_or_update_state()
            keys = self._keys
            return render_state(state, self._console, keys.bottom_line(), keys.help_entries())
        except Exception as error:  # noqa: BLE001  # An error must not reach the run.
            cause = f"{type(error).__name__}: {error}"
            return Text(f"error: the live view cannot be drawn ({cause}); the run continues")

    def _freeze_or_update_state(self) -> RunState:
        """Return the run's present state, or the state from when the user paused the view."""
        if not self._keys.paused:
            self._paused_state = None
            return self._present_state()

        if self._paused_state is None:  # The user has just paused.
            self._paused_state = self._present_state()
        return self._paused_state

    def _present_state(self) -> RunState:
        # The console's clock keeps the run's time moving between two events.
        run_time_s = self._console.get_time() - self._clock_offset_s
        return self._tracker.snapshot(run_time_s)


Output = TerminalOutput | PlainLineOutput


class GuardedOutput:
    """Passes a run's events to an output, together with the links from the monitor process.

    If the output raises an exception, this reports it once and shows nothing more, so that the run
    can go on and heal its faults.
    """

    def __init__(self, output: Output, console: Console) -> None:
        self._output = output
        self._console = console
        self._monitoring = contextlib.ExitStack()
        self._has_failed = False

    @property
    def observers(self) -> tuple[Callable[[Event], None], ...]:
        """Return `observe` in the form that `lab.runner.run.RunContext` takes."""
        return (self.observe,)

    def observe(self, event: Event) -> None:
        self._show_safely(lambda: self._output.observe(event))

    def update_links(self, links: Sequence[LinkStatus]) -> None:
        self._show_safely(lambda: self._output.update_links(links))

    def follow_run(self, folder: Path) -> None:
        """Start the monitor for the run in `folder`. If that fails, no links are shown."""
        with contextlib.suppress(Unavailable):
            self._monitoring.enter_context(monitor_run(folder, self.update_links))

    def close(self) -> None:
        self._monitoring.close()

    def _show_safely(self, show: Callable[[], None]) -> None:
        if self._has_failed:
            return

        try:
            show()
        except (Exception, SystemExit) as error:  # noqa: BLE001  # Rich exits if a pipe is closed.
            self._has_failed = True
            with contextlib.suppress(Exception, SystemExit):
                cause = f"{type(error).__name__}: {error}"
                message = f"error: the live view stopped ({cause}); the run continues"
                self._console.print(message, markup=False)


def render_state(
    state: RunState,
    console: Console,
    bottom_line: str = "",
    help_entries: Sequence[tuple[str, str]] = (),
) -> RenderableType:
    """Draw the picture of a state in the current size of the terminal."""
    canvas = Canvas(
        width=console.size.width - 1,  # Some terminals wrap at the last column.
        height=max(console.size.height - FREE_LINES_BELOW_VIEW, 1),
        glyphs=UNICODE_GLYPHS if console.encoding.startswith("utf") else ASCII_GLYPHS,
        bottom_line=bottom_line,
        help_entries=help_entries,
    )

    # The lines already fit the terminal, and segments skip the slow measuring that `Text` gets.
    segments: list[Segment] = []
    for row, line in enumerate(lay_out_frame(state, canvas)):
        if row > 0:
            segments.append(Segment.line())
        for text, style_name in line:
            style = console.get_style(style_name) if style_name else None
            segments.append(Segment(escape_control_characters(text), style))
    return Segments(segments)
