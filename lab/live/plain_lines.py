"""Reports a run line by line, for output that cannot be redrawn, such as a pipe or a CI log.

Each event that matters gets a sentence, and a status line appears at intervals. After the steady
phase, each line begins with its time, which usually counts from Kafka's return:

      -40 s  Kafka is frozen
      +12 s  node w3 is NotReady
      +20 s  … nodes: 5 of 6 Ready; pods: 41 running; Consul p99: 4.5 ms

Phases, faults and nodes also have a *technical line*, such as "phase outage of 40 s". It goes to
the command's log, and with `--verbose` it replaces the sentence.
"""

import math
import threading
from collections.abc import Sequence

from rich.console import Console

from lab.core.formatting import NBSP, offset
from lab.core.screen import wrap
from lab.history.history import Event
from lab.live import figures
from lab.live.command_log import log
from lab.live.console import STATUS_INTERVAL_S, VERBOSE
from lab.live.narration import narrate_event
from lab.live.printable import escape_control_characters
from lab.report.run.state import LinkStatus, RunState, RunTracker

VERBOSE_STATUS_INTERVAL_S = 10.0
_HANGING_INDENT = 2
_TIME_COLUMNS = len("+1200 s")


class PlainLineOutput:
    """Prints the lines of one run. `observe` and `update_links` may run in different threads."""

    def __init__(self, tracker: RunTracker, console: Console) -> None:
        self._tracker = tracker
        self._console = console
        self._verbose = VERBOSE.get()
        self._status_interval_s = VERBOSE_STATUS_INTERVAL_S if self._verbose else STATUS_INTERVAL_S
        self._next_status_s = self._status_interval_s
        self._shows_times = False
        self._printed_links: set[int] = set()
        self._printed_until_s = -math.inf
        self._print_lock = threading.Lock()

    def observe(self, event: Event) -> None:
        """Print the line for an event, if it has one, or else a status line if that is due."""
        technical_line = self._tracker.observe(event)
        if event.kind == "phase" and not self._shows_times:
            self._restart_status_interval(event.at_s)
            if figures.is_past_steady_phase(self._tracker.state):
                self._begin_timed_lines(event.at_s)

        if technical_line and not self._verbose:
            log.info("%s", escape_control_characters(technical_line))

        if technical_line and self._verbose:
            self._print(event.at_s, technical_line)
        elif sentence := narrate_event(event, self._tracker.state):
            self._print(event.at_s, sentence)
        elif event.kind == "sample" and event.at_s >= self._next_status_s:
            self._print_status(event.at_s)

    def update_links(self, links: Sequence[LinkStatus]) -> None:
        """Print each *link*, a step of the cascading failure, once it has happened (*fired*).

        Confirming a link takes seconds, so later events may be printed already. The line then has
        their time, and says since when the link has fired.
        """
        self._tracker.update_links(links)

        for link in sorted(links, key=lambda link: (link.fired_at_s or 0.0, link.link)):
            number = link.link
            if link.fired_at_s is not None and number not in self._printed_links:
                self._printed_links.add(number)
                text = f"link {number} fired: {link.title}"
                if self._format_time(link.fired_at_s) != self._format_line_time(link.fired_at_s):
                    text += f" (since {self._format_time(link.fired_at_s)})"
                self._print(link.fired_at_s, text)

    def _format_time(self, at_s: float) -> str:
        return offset(at_s - self._tracker.state.clock.zero_s).replace(NBSP, " ")

    def _format_line_time(self, at_s: float) -> str:
        return self._format_time(max(at_s, self._printed_until_s))

    def _begin_timed_lines(self, at_s: float) -> None:
        """Say from which moment the times count. Only the lines after this one have a time."""
        self._print(at_s, f"The experiment begins. {self._tracker.state.clock.note}")
        self._shows_times = True

    def _restart_status_interval(self, at_s: float) -> None:
        self._next_status_s = at_s + self._status_interval_s

    def _print_status(self, at_s: float) -> None:
        self._restart_status_interval(at_s)
        state = self._tracker.snapshot(at_s)
        if self._verbose:
            self._print(at_s, _format_full_status(state))
        else:
            self._print(at_s, f"… {_format_brief_status(state)}")

    def _print(self, at_s: float, text: str) -> None:
        """Print a line after its time, if times are shown yet, and copy it to the command's log."""
        state = self._tracker.state
        if self._shows_times:
            prefix = f"{self._format_line_time(at_s):>{_TIME_COLUMNS}}  "
            self._printed_until_s = max(self._printed_until_s, at_s)
            # `wrap` counts the indent from the first character that is not a space.
            hanging_indent = len(prefix.lstrip()) + _HANGING_INDENT
        else:
            prefix = "SIMULATED: " if state.simulated else ""
            hanging_indent = _HANGING_INDENT

        line = prefix + escape_control_characters(text)
        log.info("%s", line)

        parts = [line] if self._verbose else wrap(line, hanging_indent)
        with self._print_lock:  # The parts of a wrapped line stay together.
            for part in parts:
                self._console.print(part, markup=False, highlight=False, soft_wrap=True)


def _format_brief_status(state: RunState) -> str:
    """Return what is known so far: "nodes: 5 of 6 Ready; pods: 41 running; Consul p99: 4.5 ms"."""
    texts = {
        "nodes": _format_ready_count(state),
        "pods": figures.format_pod_counts(state, ("running", "pending")),
        "Consul p99": figures.format_consul_p99(state),
    }
    known = [f"{label}: {text}" for label, text in texts.items() if text != figures.UNKNOWN]
    return "; ".join(known) or "the run continues"


def _format_full_status(state: RunState) -> str:
    """Return a line such as "phase: outage, 15 s of 40 s | nodes: 6 of 6 Ready | pods: ..."."""
    phase = f"phase: {state.phase}, {state.phase_elapsed_s:.0f} s"
    planned_s = state.planned_s(state.phase)
    if planned_s is not None:
        phase += f" of {planned_s:.0f} s"
    if state.simulated:
        phase = f"SIMULATED, {phase}"

    nodes = _format_ready_count(state)
    not_ready = sorted(figures.not_ready_nodes(state))
    if not_ready:
        nodes += f" (not: {', '.join(not_ready)})"

    faults = [f"{fault.name} ({fault.change})" for fault in state.faults.values()]
    open_faults = ", ".join(faults) or "none"

    parts = [
        phase,
        f"nodes: {nodes}",
        f"pods: {figures.format_pod_counts(state)}",
        f"Consul read p99: {figures.format_consul_p99_and_steady(state)}",
        f"members: {figures.format_member_counts(state)}",
        f"log backlog: {figures.format_log_backlog(state)}",
        f"open faults: {open_faults}",
    ]
    if state.left_s is not None:
        parts.append(f"left: {state.left_s:.0f} s")
    return " | ".join(parts)


def _format_ready_count(state: RunState) -> str:
    if not state.nodes:
        return figures.UNKNOWN
    ready_count = len(state.nodes) - len(figures.not_ready_nodes(state))
    return f"{ready_count} of {len(state.nodes)} Ready"
