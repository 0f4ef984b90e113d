"""Shows a run on a terminal, or as plain lines anywhere else. Both `lab run` and `lab watch` use it."""

import contextlib
import os
import signal
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from rich.console import Console, RenderableType
from rich.live import Live
from rich.segment import Segment, Segments
from rich.text import Text

from lab.core.errors import Unavailable
from lab.core.formatting import NBSP, offset
from lab.core.screen import wrap
from lab.history.history import Event
from lab.live.command_log import log
from lab.live.console import SIGN_OF_LIFE_INTERVAL_S, VERBOSE
from lab.live.frame import Canvas, format_pod_counts, has_clock, lay_out_frame, sparkline_value_texts
from lab.live.keys import KeyHandler, read_keys
from lab.live.monitor import monitor_run
from lab.live.printable import escape_control_characters
from lab.live.story import tell_event, tell_state
from lab.live.strips import ASCII_GLYPHS, UNICODE_GLYPHS
from lab.report.run.state import LinkStatus, RunState, RunTracker

REFRESH_HZ = 1
"""The view counts in whole seconds, and each redraw takes CPU that the probes need."""
VERBOSE_STATUS_INTERVAL_S = 10.0
"""Without a terminal, `--verbose` prints the whole state at this interval."""
FREE_LINES_BELOW_VIEW = 2
"""These lines stay free below the view, for the run's own progress and the cursor."""


class TerminalOutput:
    """Draws the view on a terminal whenever Rich refreshes it."""

    def __init__(self, model: RunTracker, console: Console, keys: KeyHandler) -> None:
        self._tracker = model
        self._console = console
        self.keys = keys
        self._seen = (0.0, console.get_time())
        self._frozen: RunState | None = None

    def observe(self, event: Event) -> None:
        self._tracker.observe(event)
        self._seen = (event.at_s, self._console.get_time())

    def update_links(self, links: Sequence[LinkStatus]) -> None:
        self._tracker.update_links(links)

    def __rich__(self) -> RenderableType:
        """Draw the view. This never raises, because Rich also calls it when the run prints a line."""
        try:
            return self._render_current_state()
        except Exception as error:  # noqa: BLE001  # An error must not reach the run.
            return Text(f"error: the live view cannot be drawn ({type(error).__name__}: {error}); the run continues")

    def _render_current_state(self) -> RenderableType:
        at_s, seen_s = self._seen
        snapshot = (self.keys.paused and self._frozen) or self._tracker.snapshot(at_s + self._console.get_time() - seen_s)
        self._frozen = snapshot if self.keys.paused else None
        return render_state(snapshot, self._console, self.keys.bottom_line(), self.keys.help_entries())


class PlainLineOutput:
    """Tells the run line by line, for output that is not a terminal. Lines after the steady phase have the report's clock.

    `--verbose` prints every phase and state of a fault instead, and the whole state more often. The command's log always has those states.
    """

    def __init__(self, model: RunTracker, console: Console) -> None:
        self._tracker = model
        self._console = console
        self._verbose = VERBOSE.get()
        self._interval_s = VERBOSE_STATUS_INTERVAL_S if self._verbose else SIGN_OF_LIFE_INTERVAL_S
        self._next_s = self._interval_s
        self._has_clock = False
        self._told_links: set[int] = set()
        self._lock = threading.Lock()

    def observe(self, event: Event) -> None:
        detail, state = self._tracker.observe(event), self._tracker.state
        if event.kind == "phase" and not self._has_clock:
            self._next_s = event.at_s + self._interval_s
            if has_clock(state):
                self._print(event.at_s, f"The experiment begins. {state.clock.note}")
                self._has_clock = True
        if detail and not self._verbose:
            log.info("%s", escape_control_characters(detail))
        if line := (detail if self._verbose else None) or tell_event(event, state):
            self._print(event.at_s, line)
        elif event.kind == "sample" and event.at_s >= self._next_s:
            self._next_s = event.at_s + self._interval_s
            snapshot = self._tracker.snapshot(event.at_s)
            self._print(event.at_s, format_status_line(snapshot) if self._verbose else f"… {tell_state(snapshot)}")

    def update_links(self, links: Sequence[LinkStatus]) -> None:
        """Print each link once, with the time at which it fired. It takes some seconds to confirm a link, so that time is past."""
        self._tracker.update_links(links)
        for at_s, link, title in sorted((one.fired_at_s, one.link, one.title) for one in links if one.fired_at_s is not None):
            if link not in self._told_links:
                self._told_links.add(link)
                self._print(at_s, f"link {link} fired: {title}")

    def _print(self, at_s: float, text: str) -> None:
        state = self._tracker.state
        time = f"{offset(at_s - state.clock.zero_s).replace(NBSP, ' '):>7}  " if self._has_clock else ""
        label = "SIMULATED: " if state.simulated and not time else ""
        line = f"{time}{label}{escape_control_characters(text)}"
        log.info("%s", line)
        with self._lock:
            for part in [line] if self._verbose else wrap(line, len(time.lstrip()) + 2):
                self._console.print(part, markup=False, highlight=False, soft_wrap=True)


class LiveView:
    """Receives the events of a run. It never raises, so that a problem of the view cannot harm the run."""

    def __init__(self, output: TerminalOutput | PlainLineOutput, console: Console) -> None:
        self._output = output
        self._console = console
        self._monitoring = contextlib.ExitStack()
        self._failed = False

    @property
    def observers(self) -> tuple[Callable[[Event], None], ...]:
        """Return the observers for the run's history."""
        return (self.observe,)

    def observe(self, event: Event) -> None:
        self._show_or_disable_view(lambda: self._output.observe(event))

    def update_links(self, links: Sequence[LinkStatus]) -> None:
        self._show_or_disable_view(lambda: self._output.update_links(links))

    def opened(self, folder: Path) -> None:
        """Start judging the links of the run in `folder`. If that is not possible, the view goes on without them."""
        with contextlib.suppress(Unavailable):
            self._monitoring.enter_context(monitor_run(folder, self.update_links))

    def close(self) -> None:
        """Stop judging the links."""
        self._monitoring.close()

    def _show_or_disable_view(self, show: Callable[[], object]) -> None:
        """If showing something fails, report it once and show nothing more, so that the run can go on and heal."""
        if self._failed:
            return
        try:
            show()
        except (Exception, SystemExit) as error:  # noqa: BLE001  # Rich raises SystemExit when a pipe is closed
            self._failed = True
            with contextlib.suppress(Exception, SystemExit):
                self._console.print(f"error: the live view stopped ({type(error).__name__}: {error}); the run continues", markup=False)


@contextmanager
def live_view(console: Console) -> Iterator[LiveView]:
    """Show the run of this process on `console` while the block runs. The abort key does the same as Ctrl-C: heal all faults, and stop."""
    keys = KeyHandler(abort=lambda: os.kill(os.getpid(), signal.SIGINT))
    with open_output(RunTracker(), console, keys) as output, contextlib.closing(LiveView(output, console)) as view:
        yield view


@contextmanager
def open_output(model: RunTracker, console: Console, keys: KeyHandler) -> Iterator[TerminalOutput | PlainLineOutput]:
    """Show `model` while the block runs: as a picture with keys if the console can redraw one, otherwise as lines."""
    if not console.is_interactive:
        yield PlainLineOutput(model, console)
        return
    screen = TerminalOutput(model, console, keys)
    with Live(screen, console=console, refresh_per_second=REFRESH_HZ) as live, read_keys(keys, live.refresh):
        try:
            yield screen
        finally:
            keys.note_run_ended()


def render_state(snapshot: RunState, console: Console, keys: str = "", help_lines: Sequence[tuple[str, str]] = ()) -> RenderableType:
    """Draw the state in the current size of the terminal. The last column stays free, because some terminals wrap there."""
    glyphs = UNICODE_GLYPHS if console.encoding.startswith("utf") else ASCII_GLYPHS
    page = Canvas(console.size.width - 1, max(console.size.height - FREE_LINES_BELOW_VIEW, 1), glyphs, keys, help_lines)
    segments = []  # The lines already fit, and Rich would spend most of the time measuring them.
    for line in lay_out_frame(snapshot, page):
        segments += [
            Segment.line(),
            *(Segment(escape_control_characters(text), console.get_style(style) if style else None) for text, style in line),
        ]
    return Segments(segments[1:])


def format_status_line(snapshot: RunState) -> str:
    """Return the state of a run in one line."""
    down = sorted(name for name, changes in snapshot.nodes.items() if changes[-1][1] != "True")
    ready = f"{len(snapshot.nodes) - len(down)} of {len(snapshot.nodes)} Ready{' (not: ' + ', '.join(down) + ')' if down else ''}"
    texts = sparkline_value_texts(snapshot)
    allowed = "" if (planned_s := snapshot.planned_s(snapshot.phase)) is None else f" of {planned_s:.0f} s"
    parts = [
        f"{'SIMULATED, ' if snapshot.simulated else ''}phase: {snapshot.phase}, {snapshot.phase_elapsed_s:.0f} s{allowed}",
        f"nodes: {ready if snapshot.nodes else '?'}",
        f"pods: {format_pod_counts(snapshot)}",
        f"Consul read p99: {texts['p99']}",
        f"members: {texts['members']}",
        f"log backlog: {texts['backlog']}",
        f"open faults: {', '.join(f'{fault.name} ({fault.change})' for fault in snapshot.faults.values()) or 'none'}",
        *([f"left: {snapshot.left_s:.0f} s"] if snapshot.left_s is not None else []),
    ]
    return " | ".join(parts)
