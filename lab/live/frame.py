"""Lays out one *frame*: the picture of a run that the terminal shows at one moment.

    cascade · outage 15 s of 40 s · 2 min 40 s left · at -25 s                header
             ▏steady▏outage ▏flood  ▏observation                              ruler
    w3       ──────────▒···························· not Ready 1 s            nodes
    p99      ▆    ▂    █···························· >10 s (steady 4.5 ms)    sparklines
    pods     41 running, 9 evicted                                            status
    faults   pause-broker injected, heals in 25 s (watchdog at +30 s)
    ● 0 Kafka away -38s ● 1 log flood -32s  ○ 3 NotReady                      links

A row along the time axis is a *strip*. A *link* is a numbered step of the cascading failure, which
*fires* when it happens. Times with a sign count from the report's zero, usually Kafka's return.

A narrow terminal has no *captions* to the right of the strips. It gets a short value in the label
instead, and two lines for the header and for each fault.
"""

import textwrap
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from lab.checkers.links.table import LINKS
from lab.core.formatting import phase_label, short_node
from lab.live import figures
from lab.live.fragments import Fragment, Line, crop_line, fit, merge_same_style, share_height
from lab.live.strips import (
    Glyphs,
    SparklineScale,
    TimeScale,
    node_strip,
    phase_ruler,
    ready_periods,
    sparkline,
)
from lab.report.run.state import LinkStatus, OpenFault, RunState
from lab.runner.injector import WATCHDOG_GRACE_S

WIDE_LAYOUT_COLUMNS_MIN = 64
"""From this width on, captions stand to the right of the strips, which then have 26 columns."""
COLUMNS_PER_LINK = 20
"""One link takes this many columns for its symbol, number, name and time."""


@dataclass(frozen=True, slots=True)
class _Margins:
    """Holds the columns that are kept free beside the strips and before the status texts."""

    strip_label: int
    status_label: int
    caption: int


_LONGEST_CAPTION = " 28 alive, 40 failed, 22 left"
_WIDE_MARGINS = _Margins(strip_label=9, status_label=9, caption=len(_LONGEST_CAPTION))
_NARROW_MARGINS = _Margins(strip_label=14, status_label=6, caption=0)


@dataclass(frozen=True, slots=True)
class _SparklineRow:
    scale: SparklineScale
    caption: Callable[[RunState], str]
    short_caption: Callable[[RunState], str]


_SPARKLINE_ROWS = {
    "p99": _SparklineRow(
        # The latency, in ms, ranges from a fast answer to the probes' time-out.
        SparklineScale(low=1.0, high=10_000.0, logarithmic=True),
        caption=figures.format_consul_p99_and_steady,
        short_caption=figures.format_short_consul_p99,
    ),
    "members": _SparklineRow(
        # The count of alive members has no fixed top: its highest value stretches the scale.
        SparklineScale(low=0.0, high=1.0, shows_minimum=True),
        caption=figures.format_member_counts,
        short_caption=figures.format_short_member_count,
    ),
    "backlog": _SparklineRow(
        # In bytes. A steady pod stays at the lowest level, and 500 waiting lines reach the highest.
        SparklineScale(low=0.0, high=100_000.0),
        caption=figures.format_log_backlog,
        short_caption=figures.format_short_log_backlog,
    ),
}


@dataclass(frozen=True, slots=True)
class Canvas:
    """Describes the space that a frame may use, and what the keyboard adds to it."""

    width: int
    height: int
    glyphs: Glyphs
    bottom_line: str = ""  # offers the keys; empty for no such line
    help_entries: Sequence[tuple[str, str]] = ()  # If there are any, help replaces the picture.

    @property
    def is_wide(self) -> bool:
        return self.width >= WIDE_LAYOUT_COLUMNS_MIN

    @property
    def margins(self) -> _Margins:
        return _WIDE_MARGINS if self.is_wide else _NARROW_MARGINS


def lay_out_frame(state: RunState, canvas: Canvas) -> list[Line]:
    """Return the picture of a state, or the help, as lines that fit the canvas."""
    footer = [[Fragment(canvas.bottom_line, "dim")]] if canvas.bottom_line else []
    if canvas.help_entries:
        lines = _help_lines(state, canvas)
    else:
        header = _header_lines(state, canvas)
        lines = header + _body_lines(state, canvas, canvas.height - len(header) - len(footer))

    visible_lines = (lines + footer)[: canvas.height]
    return [crop_line(line, canvas.width) for line in visible_lines]


def _body_lines(state: RunState, canvas: Canvas, height: int) -> list[Line]:
    scale = _time_scale(state, canvas)
    sparklines = _sparkline_lines(state, scale, canvas)
    status = _pod_count_lines(state, canvas) + _fault_lines(state, canvas)
    links = _link_lines(state, canvas)

    # The nodes adapt to the remaining height, down to a summary. Only then are lines dropped.
    lines_for_nodes = height - len(sparklines + status + links)
    nodes = _node_lines(state, scale, canvas, lines_for_nodes)

    most_important_first = [links, status, nodes, sparklines]
    links, status, nodes, sparklines = share_height(most_important_first, height)
    return nodes + sparklines + status + links


def _time_scale(state: RunState, canvas: Canvas) -> TimeScale:
    """Return the time axis of all strips: from the first phase to the planned end of the run."""
    columns = canvas.width - canvas.margins.strip_label - canvas.margins.caption
    phases, planned_end_s = state.phase_schedule()
    begin_s = 0.0
    if phases:
        _first_phase, begin_s = phases[0]
    end_s = max(planned_end_s, state.at_s)
    return TimeScale(begin_s, end_s, now_s=state.at_s, columns=max(columns, 1))


def _header_lines(state: RunState, canvas: Canvas) -> list[Line]:
    """Return the title, the progress and the time: in one line, or in two on a narrow canvas."""
    separator = f" {canvas.glyphs.separator} "

    title = str(state.experiment.get("name") or "waiting for the run")
    if state.simulated:
        title += " (SIMULATED)"
    styled_title = Fragment(title, "bold yellow" if state.ended else "bold")

    # `ended` says how the run ended, such as "completed", and is empty until then.
    progress = state.ended or _describe_phase(state)
    if state.left_s is not None:
        progress += f"{separator}{_format_duration(state.left_s)} left"

    time = ""
    if figures.is_past_steady_phase(state):
        time = f"{separator}at {_signed_seconds(state.at_s, state)} s"

    if canvas.is_wide:
        return [[styled_title, Fragment(separator + progress + time)]]
    return [[styled_title, Fragment(time)], [Fragment(progress)]]


def _describe_phase(state: RunState) -> str:
    description = f"{phase_label(state.phase)} {_format_duration(state.phase_elapsed_s)}"
    planned_s = state.planned_s(state.phase)
    if planned_s is None:
        return description
    return f"{description} of {_format_duration(planned_s)}"


def _node_lines(state: RunState, scale: TimeScale, canvas: Canvas, height: int) -> list[Line]:
    """Return the ruler and a strip for each node, or a summary for those that exceed `height`."""
    phases, _ = state.phase_schedule()
    phase_names = Fragment(phase_ruler(phases, scale, canvas.glyphs), "dim")
    ruler = _strip_line([phase_names], canvas)

    # The control plane comes first. Sorting by length puts worker9 before worker10.
    names = sorted(state.nodes, key=lambda name: ("control" not in name, len(name), name))
    free_lines = max(height - 1, 1)  # The ruler takes one line, and the nodes get at least one.
    if len(names) <= free_lines:
        return [ruler, *(_node_line(name, state, scale, canvas) for name in names)]

    # The nodes that were not Ready for longest stay, and the last line sums up the others.
    worst_first = sorted(names, key=lambda name: _total_not_ready_s(name, state), reverse=True)
    shown_count = free_lines - 1
    hidden = set(worst_first[shown_count:])
    lines = [_node_line(name, state, scale, canvas) for name in names if name not in hidden]

    not_ready = hidden.intersection(figures.not_ready_nodes(state))
    noun = "more nodes" if lines else "nodes"
    summary = Fragment(f"{len(hidden)} {noun}, {len(not_ready)} not Ready", "dim")
    return [ruler, *lines, [summary]]


def _node_line(name: str, state: RunState, scale: TimeScale, canvas: Canvas) -> Line:
    changes = state.nodes[name]
    strip = node_strip(changes, scale, canvas.glyphs)

    latest = ready_periods(changes, state.at_s)[-1]
    caption = "" if latest.is_ready else f"not Ready {_format_duration(latest.duration_s)}"
    return _strip_line(strip, canvas, label=short_node(name), caption=caption)


def _total_not_ready_s(name: str, state: RunState) -> float:
    periods = ready_periods(state.nodes[name], state.at_s)
    return sum(period.duration_s for period in periods if not period.is_ready)


def _sparkline_lines(state: RunState, scale: TimeScale, canvas: Canvas) -> list[Line]:
    lines = []
    for name, values_by_second in state.rows.items():
        row = _SPARKLINE_ROWS[name]
        strip = sparkline(values_by_second, scale, canvas.glyphs, row.scale)
        label = name if canvas.is_wide else f"{name} {row.short_caption(state)}"
        lines.append(_strip_line(strip, canvas, label=label, caption=row.caption(state)))
    return lines


def _strip_line(strip: Line, canvas: Canvas, *, label: str = "", caption: str = "") -> Line:
    line = [Fragment(fit(label, canvas.margins.strip_label), "dim"), *strip]
    if canvas.is_wide:
        line.append(Fragment(f" {caption}"))
    return line


def _pod_count_lines(state: RunState, canvas: Canvas) -> list[Line]:
    """Return the pod counts in at most two lines."""
    text_columns = max(canvas.width - canvas.margins.status_label, 1)
    rows = textwrap.wrap(figures.format_pod_counts(state), text_columns)
    return _status_lines("pods", rows[:2], canvas)


def _fault_lines(state: RunState, canvas: Canvas) -> list[Line]:
    label = "faults" if canvas.is_wide else "fault"
    descriptions = [describe_open_fault(fault, state) for fault in state.faults.values()]
    if not descriptions:
        return _status_lines(label, ["none open"], canvas)
    if canvas.is_wide:
        return _status_lines(label, [", ".join(parts) for parts in descriptions], canvas, "yellow")

    lines = []
    for parts in descriptions:
        lines += _status_lines(label, parts, canvas, "yellow")
    return lines


def describe_open_fault(fault: OpenFault, state: RunState) -> list[str]:
    """Return a fault's state, and the time of its heal if that is planned.

    For example: `["pause-broker injected", "heals in 25 s (watchdog at +30 s)"]`. The watchdog is
    a process that heals the fault if the run has failed to.
    """
    status = f"{fault.name} {fault.change}"
    if fault.heal_at_s is None:
        return [status]

    watchdog = f"watchdog at {fault.heal_at_s + WATCHDOG_GRACE_S - state.clock.zero_s:+.0f} s"
    remaining_s = fault.heal_at_s - state.at_s
    if remaining_s > 0:
        return [status, f"heals in {_format_duration(remaining_s)} ({watchdog})"]
    return [status, f"heal due {_format_duration(-remaining_s)} ago ({watchdog})"]


def _status_lines(label: str, texts: Sequence[str], canvas: Canvas, style: str = "") -> list[Line]:
    """Return a line for each text. Only the first line has the label."""
    lines = []
    for row, text in enumerate(texts):
        margin = (label if row == 0 else "").ljust(canvas.margins.status_label)
        lines.append([Fragment(margin, "dim"), Fragment(text, style)])
    return lines


def _link_lines(state: RunState, canvas: Canvas) -> list[Line]:
    """Return the chain of links that the run measures, with as many in each line as fit."""
    if state.links is None:
        return [[Fragment("chain    not judged yet", "dim")]]

    cells = [
        Fragment(_link_text(link, state, canvas.glyphs), _link_style(link, state))
        for link in state.links
        if link.status != "unmeasured"
    ]
    # Each cell ends with a space, which the last cell of a line does not need.
    cells_per_line = max((canvas.width + len(" ")) // COLUMNS_PER_LINK, 1)

    # A free place in the last line shows the present time, to compare the links' times with.
    has_free_place = len(cells) % cells_per_line > 0
    if has_free_place and any(link.fired_at_s is not None for link in state.links):
        cells.append(Fragment(f"now {_signed_seconds(state.at_s, state)}s", "dim"))

    starts = range(0, len(cells), cells_per_line)
    return [merge_same_style(cells[start : start + cells_per_line]) for start in starts]


def _link_text(link: LinkStatus, state: RunState, glyphs: Glyphs) -> str:
    """Return "● 1 log flood -32s" or "○ 3 NotReady", padded to `COLUMNS_PER_LINK`."""
    number = link.link
    name = f"{number} {LINKS[number].short}"
    if link.fired_at_s is None:
        return fit(f"{glyphs.quiet} {name}", COLUMNS_PER_LINK)

    time = f" {_signed_seconds(link.fired_at_s, state)}s "
    name_columns = COLUMNS_PER_LINK - len(time)  # The name is cut rather than the time.
    return (f"{glyphs.fired} {name}"[:name_columns] + time).ljust(COLUMNS_PER_LINK)


def _link_style(link: LinkStatus, state: RunState) -> str:
    """Make a fired link red until it recovers. Dim a link that is not expected to fire."""
    if link.fired_at_s is not None:
        return "bold red" if link.recovered_at_s is None else "yellow"
    expected_numbers = state.experiment.get("expected", {}).get("links", ())
    return "" if link.link in expected_numbers else "dim"


def _help_lines(state: RunState, canvas: Canvas) -> list[Line]:
    glyphs = canvas.glyphs
    zero_event = state.clock.event  # the event from which times count, such as Kafka's return
    legend = [
        (glyphs.ready, "node Ready"),
        (glyphs.not_ready, "node not Ready: its kubelet said so"),
        (glyphs.unknown, "node not Ready: its kubelet is silent"),
        (glyphs.fired, f"link has fired, at this second since {zero_event}"),
        (glyphs.quiet, "link has not fired so far"),
        (glyphs.future, "still to come"),
        (glyphs.levels[0] + glyphs.levels[-1], "lowest to highest; p99: 1 ms to 10 s, logarithmic"),
    ]

    lines = [[Fragment("keys", "bold")]]
    lines += [[Fragment(f"{key:8}{meaning}")] for key, meaning in canvas.help_entries]
    lines += [[], [Fragment("signs", "bold")]]
    lines += [[Fragment(f"{glyph:8}{meaning}")] for glyph, meaning in legend]
    return lines


def _signed_seconds(at_s: float, state: RunState) -> str:
    """Return the seconds since the report's zero, such as "-25" or "+30"."""
    return f"{round(at_s - state.clock.zero_s):+}"


def _format_duration(duration_s: float) -> str:
    """Return "47 s" or "3 min 05 s"."""
    whole_s = round(duration_s)
    if whole_s < 60:
        return f"{whole_s} s"
    minutes, seconds = divmod(whole_s, 60)
    return f"{minutes} min {seconds:02} s"
