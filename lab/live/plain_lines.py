"""Reports a run line by line, for output that cannot be redrawn, such as a pipe or a CI log.

Each event that matters gets a sentence, and a status line appears at intervals. After the steady
phase, each line begins with its time, which usually counts from Kafka's return:

      -40 s  Kafka is frozen
      +12 s  node w3 is NotReady
      +20 s  … nodes: 5 of 6 Ready; pods: 41 running; Consul p99: 4.5 ms

`--verbose` prints every phase and every state of a fault instead, and a fuller status line more
often. The command's log file always has those lines.
"""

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
        self._print_lock = threading.Lock()

    def observe(self, event: Event) -> None:
        """Print the line for an event, if it has one, or else a status line if that is due."""
        technical_line = self._tracker.observe(event)  # for example, "phase outage of 40 s"
        if event.kind == "phase" and not self._shows_times:
            self._note_early_phase(event.at_s)

        if technical_line:
            if self._verbose:
                self._print(event.at_s, technical_line)
                return
            log.info("%s", escape_control_characters(technical_line))

        if sentence := narrate_event(event, self._tracker.state):
            self._print(event.at_s, sentence)
        elif event.kind == "sample" and event.at_s >= self._next_status_s:
            self._print_status(event.at_s)

    def _note_early_phase(self, at_s: float) -> None:
        """Restart the interval of the status lines. After the steady phase, begin to show times."""
        self._next_status_s = at_s + self._status_interval_s

        state = self._tracker.state
        if figures.is_past_steady_phase(state):
            # The note says from which moment the times count.
            self._print(at_s, f"The experiment begins. {state.clock.note}")
            self._shows_times = True

    def update_links(self, links: Sequence[LinkStatus]) -> None:
        """Print each *link*, a step of the cascading failure, once it has happened (*fired*).

        The line has an earlier time than its neighbours, because confirming a link takes seconds.
        """
        self._tracker.update_links(links)

        titles = {link.link: link.title for link in links}
        fired = [(link.fired_at_s, link.link) for link in links if link.fired_at_s is not None]
        for fired_at_s, number in sorted(fired):
            if number not in self._printed_links:
                self._printed_links.add(number)
                self._print(fired_at_s, f"link {number} fired: {titles[number]}")

    def _print_status(self, at_s: float) -> None:
        self._next_status_s = at_s + self._status_interval_s
        state = self._tracker.snapshot(at_s)
        if self._verbose:
            self._print(at_s, _format_full_status(state))
        else:
            self._print(at_s, f"… {_format_brief_status(state)}")

    def _print(self, at_s: float, text: str) -> None:
        """Print a line, and copy it to the command's log."""
        prefix, hanging_indent = self._prefix_and_indent(at_s)
        line = prefix + escape_control_characters(text)
        log.info("%s", line)

        parts = [line] if self._verbose else wrap(line, hanging_indent)
        with self._print_lock:  # The parts of a wrapped line stay together.
            for part in parts:
                self._console.print(part, markup=False, highlight=False, soft_wrap=True)

    def _prefix_and_indent(self, at_s: float) -> tuple[str, int]:
        """Return the time, or before there are times the mark of a simulation, and the indent."""
        state = self._tracker.state
        if not self._shows_times:
            return ("SIMULATED: " if state.simulated else ""), _HANGING_INDENT

        time = offset(at_s - state.clock.zero_s).replace(NBSP, " ")
        # `wrap` adds the padding before the time to the indent by itself.
        return f"{time:>7}  ", len(f"{time}  ") + _HANGING_INDENT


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
