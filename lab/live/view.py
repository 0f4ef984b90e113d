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
from lab.core.screen import wrap
from lab.history.history import Event
from lab.live.console import VERBOSE
from lab.live.frame import Canvas, format_pod_counts, lay_out_frame, sparkline_value_texts
from lab.live.keys import KeyHandler, read_keys
from lab.live.monitor import monitor_run
from lab.live.printable import escape_control_characters
from lab.live.strips import ASCII_GLYPHS, UNICODE_GLYPHS
from lab.report.run.state import LinkStatus, RunState, RunTracker

REFRESH_HZ = 1
"""The view counts in whole seconds, and each redraw takes CPU that the probes need."""
STATUS_LINE_INTERVAL_S = 10.0
"""Without a terminal, a status line is printed at most at this interval, which keeps a CI log short."""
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
    """Prints one line per change, for output that is not a terminal. `--verbose` adds a periodic line with the whole state."""

    def __init__(self, model: RunTracker, console: Console) -> None:
        self._tracker = model
        self._console = console
        self._next_s = STATUS_LINE_INTERVAL_S
        self._verbose = VERBOSE.get()
        self._sizes_nodes = False
        self._told: dict[str, str] = {}
        self._lock = threading.Lock()

    def observe(self, event: Event) -> None:
        if event.kind == "run":
            self._sizes_nodes = _sizes_nodes(event)
        message = self._tracker.observe(event)
        if message:
            self._print_timed_line(event.at_s, message)
            if event.kind == "phase" and event["phase"] == "steady" and self._sizes_nodes:
                self._print_timed_line(event.at_s, "the lab first sizes the nodes, which lengthens this phase by up to a few minutes")
        elif event.at_s >= self._next_s:
            self._next_s = event.at_s + STATUS_LINE_INTERVAL_S
            snapshot = self._tracker.snapshot(event.at_s)
            for line in [format_status_line(snapshot)] if self._verbose else self._changed_counts(snapshot):
                self._print_timed_line(event.at_s, line)

    def update_links(self, links: Sequence[LinkStatus]) -> None:
        for message in self._tracker.update_links(links):
            self._print_timed_line(self._tracker.state.at_s, message)

    def _changed_counts(self, snapshot: RunState) -> list[str]:
        """Return a line for the pods and one for the gossip pool, each only if its counts have changed."""
        counts = {"pods": format_pod_counts(snapshot), "Consul members": sparkline_value_texts(snapshot)["members"]}
        changed = {name: text for name, text in counts.items() if text != self._told.get(name, "?")}
        self._told |= changed
        return [f"{name}: {text}" for name, text in changed.items()]

    def _print_timed_line(self, at_s: float, text: str) -> None:
        state = self._tracker.state
        label = "SIMULATED, " if state.simulated and text.startswith("phase ") else ""
        line = f"{at_s - state.origin_s:6.0f} s  {label}{escape_control_characters(text)}"
        with self._lock:
            for part in [line] if self._verbose else wrap(line, len(f"{at_s - state.origin_s:.0f} s    ")):
                self._console.print(part, markup=False, highlight=False, soft_wrap=True)


def _sizes_nodes(header: Event) -> bool:
    """Return whether the lab caps the nodes of this run. It does not in the simulator or on an existing cluster."""
    is_on_kind = header.get("world") != "simulated" and "context" not in (header.get("host") or {})
    return is_on_kind and bool(header.get("experiment", {}).get("shape", {}).get("capped"))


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
