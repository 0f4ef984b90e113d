"""Lays out one *frame*: the picture of a run that the terminal shows at one moment.

    cascade · outage 15 s of 40 s · 2 min 40 s left · at -25 s                header
             ▏steady▏outage ▏flood  ▏observation                              ruler
    w3       ──────────▒···························· not Ready 1 s            nodes
    p99      ▆    ▂    █···························· >10 s (steady 4.5 ms)    sparklines
    pods     41 running, 9 evicted                                            status
    faults   pause-broker injected, heals in 25 s (watchdog at +30 s)
    ● 0 Kafka away -38s ● 1 log flood -32s  ○ 3 NotReady                      links

A row along the time axis is a *strip*, with a *caption* to its right. A *link* is a numbered step
of the cascading failure, which *fires* when the run shows it. Times with a sign count from
`zero_s`, the same moment as in the report: usually Kafka's return. A narrow terminal gets no
captions, and a short one loses whole lines.
"""

import textwrap
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from lab.checkers.links.table import LINKS
from lab.core.formatting import phase_label, short_node
from lab.live import figures
from lab.live.strips import (
    PLAIN,
    Glyphs,
    SparklineScale,
    StyledText,
    TimeScale,
    merge_same_style,
    node_strip,
    phase_ruler,
    ready_periods,
    sparkline,
)
from lab.report.run.state import LinkStatus, OpenFault, RunState
from lab.runner.injector import WATCHDOG_GRACE_S

StyledLine = list[StyledText]

WIDE_LAYOUT_COLUMNS_MIN = 64
"""From this width on, captions stand to the right of the strips, which then have 26 columns."""
COLUMNS_PER_LINK = 20
"""One link takes this many columns for its symbol, number, name and time."""
RULER_LINES = 1
NODE_SUMMARY_LINES = 1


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
    """Describes one of `RunState.rows`. On a narrow canvas, its label has the short caption."""

    scale: SparklineScale
    caption: Callable[[RunState], str]
    short_caption: Callable[[RunState], str]


_SPARKLINE_ROWS = {
    "p99": _SparklineRow(
        # The latency, in ms, ranges from a fast answer to the probes' time-out.
        SparklineScale(low=1.0, high=10_000.0, logarithmic=True),
        figures.format_consul_p99_and_steady,
        figures.format_short_consul_p99,
    ),
    "members": _SparklineRow(
        SparklineScale(low=0.0, high=1.0, shows_minimum=True),
        figures.format_member_counts,
        figures.format_short_member_count,
    ),
    "backlog": _SparklineRow(
        # In bytes. A steady pod stays at the lowest level, and 500 waiting lines reach the highest.
        SparklineScale(low=0.0, high=100_000.0),
        figures.format_log_backlog,
        figures.format_short_log_backlog,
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


def lay_out_frame(state: RunState, canvas: Canvas) -> list[StyledLine]:
    """Return the picture of a state, or the help, as lines that fit the canvas."""
    footer: list[StyledLine] = [[(canvas.bottom_line, "dim")]] if canvas.bottom_line else []
    if canvas.help_entries:
        return _crop(_help_lines(state, canvas) + footer, canvas)

    scale = _time_scale(state, canvas)
    header = _header_lines(state, canvas)
    sparklines = _sparkline_lines(state, scale, canvas)
    links = _link_lines(state, canvas)
    faults = _wide_fault_lines(state) if canvas.is_wide else _narrow_fault_lines(state)
    status = _pod_count_lines(state, canvas) + faults

    body_height = canvas.height - len(header) - len(footer)
    nodes = _node_lines(state, scale, canvas, body_height - len(sparklines + status + links))
    _trim_to_height([sparklines, nodes, status, links], body_height)
    return _crop(header + nodes + sparklines + status + links + footer, canvas)


def _trim_to_height(sections: Sequence[list[StyledLine]], height: int) -> None:
    """Delete the last lines of the first section, then of the second, until all fit together."""
    for section in sections:
        while section and sum(map(len, sections)) > height:
            section.pop()


def _time_scale(state: RunState, canvas: Canvas) -> TimeScale:
    """Return the time axis of all strips: from the first phase to the planned end of the run."""
    columns = canvas.width - canvas.margins.strip_label - canvas.margins.caption
    phases, planned_end_s = state.phase_schedule()
    begin_s = 0.0
    if phases:
        _first_phase, begin_s = phases[0]
    end_s = max(planned_end_s, state.at_s)
    return TimeScale(begin_s, end_s, now_s=state.at_s, columns=max(columns, 1))


def _header_lines(state: RunState, canvas: Canvas) -> list[StyledLine]:
    """Return the title, the progress and the time: in one line, or in two on a narrow canvas."""
    separator = f" {canvas.glyphs.separator} "

    title = str(state.experiment.get("name") or "waiting for the run")
    if state.simulated:
        title += " (SIMULATED)"
    styled_title = (title, "bold yellow" if state.ended else "bold")

    # `ended` says how the run ended, such as "completed", and is empty until then.
    progress = state.ended or _describe_phase(state)
    if state.left_s is not None:
        progress += f"{separator}{_format_duration(state.left_s)} left"

    time = ""
    if figures.is_past_steady_phase(state):
        time = f"{separator}at {_signed_seconds(state.at_s, state)} s"

    if canvas.is_wide:
        return [[styled_title, (separator + progress + time, PLAIN)]]
    return [[styled_title, (time, PLAIN)], [(progress, PLAIN)]]


def _describe_phase(state: RunState) -> str:
    description = f"{phase_label(state.phase)} {_format_duration(state.phase_elapsed_s)}"
    planned_s = state.planned_s(state.phase)
    if planned_s is None:
        return description
    return f"{description} of {_format_duration(planned_s)}"


def _node_lines(state: RunState, scale: TimeScale, canvas: Canvas, height: int) -> list[StyledLine]:
    """Return the ruler and a strip for each node, or a summary for those that exceed `height`."""
    phases, _ = state.phase_schedule()
    ruler = _strip_line("", [(phase_ruler(phases, scale, canvas.glyphs), "dim")], "", canvas)

    # The control plane comes first. Sorting by length puts worker9 before worker10.
    names = sorted(state.nodes, key=lambda name: ("control" not in name, len(name), name))
    free_lines = max(height - RULER_LINES, NODE_SUMMARY_LINES)
    if len(names) <= free_lines:
        return [ruler, *(_node_line(name, state, scale, canvas) for name in names)]

    # The nodes that were not Ready for longest stay, and the last line sums up the others.
    worst_first = sorted(names, key=lambda name: _total_not_ready_s(name, state), reverse=True)
    shown_count = free_lines - NODE_SUMMARY_LINES
    hidden = set(worst_first[shown_count:])
    lines = [_node_line(name, state, scale, canvas) for name in names if name not in hidden]

    not_ready = hidden.intersection(figures.not_ready_nodes(state))
    noun = "more nodes" if lines else "nodes"
    return [ruler, *lines, [(f"{len(hidden)} {noun}, {len(not_ready)} not Ready", "dim")]]


def _node_line(name: str, state: RunState, scale: TimeScale, canvas: Canvas) -> StyledLine:
    changes = state.nodes[name]
    strip = node_strip(changes, scale, canvas.glyphs)

    latest = ready_periods(changes, state.at_s)[-1]
    caption = "" if latest.is_ready else f"not Ready {_format_duration(latest.duration_s)}"
    return _strip_line(short_node(name), strip, caption, canvas)


def _total_not_ready_s(name: str, state: RunState) -> float:
    periods = ready_periods(state.nodes[name], state.at_s)
    return sum(period.duration_s for period in periods if not period.is_ready)


def _sparkline_lines(state: RunState, scale: TimeScale, canvas: Canvas) -> list[StyledLine]:
    lines = []
    for name, values_by_second in state.rows.items():
        row = _SPARKLINE_ROWS[name]
        strip = sparkline(values_by_second, scale, canvas.glyphs, row.scale)
        label = name if canvas.is_wide else f"{name} {row.short_caption(state)}"
        lines.append(_strip_line(label, strip, row.caption(state), canvas))
    return lines


def _strip_line(label: str, strip: StyledLine, caption: str, canvas: Canvas) -> StyledLine:
    line = [(_fit(label, canvas.margins.strip_label), "dim"), *strip]
    if canvas.margins.caption:
        line.append((f" {caption}", PLAIN))
    return line


def _pod_count_lines(state: RunState, canvas: Canvas) -> list[StyledLine]:
    """Return the pod counts in at most two lines."""
    label_columns = canvas.margins.status_label
    text_columns = max(canvas.width - label_columns, 1)
    rows = textwrap.wrap(figures.format_pod_counts(state), text_columns)
    return _under_label("pods", label_columns, [(row, PLAIN) for row in rows[:2]])


def _wide_fault_lines(state: RunState) -> list[StyledLine]:
    faults = state.faults.values()
    zero_s = state.clock.zero_s
    texts = [(describe_active_fault(fault, state.at_s, zero_s), "yellow") for fault in faults]
    return _under_label("faults", _WIDE_MARGINS.status_label, texts or [("none open", PLAIN)])


def _narrow_fault_lines(state: RunState) -> list[StyledLine]:
    """Return a line with a label for each fault, and another line for its heal."""
    label = ("fault".ljust(_NARROW_MARGINS.status_label), "dim")
    indent = (" " * _NARROW_MARGINS.status_label, PLAIN)
    zero_s = state.clock.zero_s

    lines: list[StyledLine] = []
    for fault in state.faults.values():
        lines.append([label, (f"{fault.name} {fault.change}", "yellow")])
        if fault.heal_at_s is not None:
            lines.append([indent, (_describe_heal(fault.heal_at_s, state.at_s, zero_s), "yellow")])
    return lines or [[label, ("none open", PLAIN)]]


def describe_active_fault(fault: OpenFault, at_s: float, zero_s: float = 0.0) -> str:
    """Return a text such as "pause-broker injected, heals in 25 s (watchdog at +30 s)"."""
    if fault.heal_at_s is None:
        return f"{fault.name} {fault.change}"
    return f"{fault.name} {fault.change}, {_describe_heal(fault.heal_at_s, at_s, zero_s)}"


def _describe_heal(heal_at_s: float, at_s: float, zero_s: float) -> str:
    """Say when the run heals a fault, and when the watchdog process would do so in its place."""
    watchdog = f"watchdog at {heal_at_s + WATCHDOG_GRACE_S - zero_s:+.0f} s"
    if at_s < heal_at_s:
        return f"heals in {_format_duration(heal_at_s - at_s)} ({watchdog})"
    return f"heal due {_format_duration(at_s - heal_at_s)} ago ({watchdog})"


def _link_lines(state: RunState, canvas: Canvas) -> list[StyledLine]:
    """Return the links that the run measures, with as many in each line as fit."""
    if state.links is None:
        return _under_label("chain", _WIDE_MARGINS.status_label, [("not judged yet", "dim")])

    measured_links = [link for link in state.links if link.status != "unmeasured"]
    cells = [_link_cell(link, state, canvas.glyphs) for link in measured_links]
    # The last cell of a line needs no space after it.
    cells_per_line = max((canvas.width + 1) // COLUMNS_PER_LINK, 1)

    # A free place in the last line shows the present time, to compare the links' times with.
    has_free_place = len(cells) % cells_per_line > 0
    if has_free_place and any(link.fired_at_s is not None for link in state.links):
        cells.append((f"now {_signed_seconds(state.at_s, state)}s", "dim"))

    starts = range(0, len(cells), cells_per_line)
    return [merge_same_style(cells[start : start + cells_per_line]) for start in starts]


def _link_cell(link: LinkStatus, state: RunState, glyphs: Glyphs) -> StyledText:
    """Return "● 1 log flood -32s" or "○ 3 NotReady", padded to `COLUMNS_PER_LINK`."""
    number = link.link
    name = f"{number} {LINKS[number].short}"
    if link.fired_at_s is None:
        expected_links = state.experiment.get("expected", {}).get("links", ())
        style = PLAIN if number in expected_links else "dim"
        return _fit(f"{glyphs.quiet} {name}", COLUMNS_PER_LINK), style

    # The name is cut rather than the time.
    time = f" {_signed_seconds(link.fired_at_s, state)}s"
    text = f"{glyphs.fired} {name}"[: COLUMNS_PER_LINK - 1 - len(time)] + time
    style = "bold red" if link.recovered_at_s is None else "yellow"
    return text.ljust(COLUMNS_PER_LINK), style


def _help_lines(state: RunState, canvas: Canvas) -> list[StyledLine]:
    glyphs = canvas.glyphs
    legend = [
        (glyphs.ready, "node Ready"),
        (glyphs.not_ready, "node not Ready: its kubelet said so"),
        (glyphs.unknown, "node not Ready: its kubelet is silent"),
        (glyphs.fired, f"link has fired, at this second since {state.clock.event}"),
        (glyphs.quiet, "link has not fired so far"),
        (glyphs.future, "still to come"),
        (glyphs.levels[0] + glyphs.levels[-1], "lowest to highest; p99: 1 ms to 10 s, logarithmic"),
    ]

    lines: list[StyledLine] = [[("keys", "bold")]]
    lines += [[(f"{key:8}{meaning}", PLAIN)] for key, meaning in canvas.help_entries]
    lines += [[], [("signs", "bold")]]
    lines += [[(f"{glyph:8}{meaning}", PLAIN)] for glyph, meaning in legend]
    return lines


def _under_label(label: str, label_columns: int, texts: Sequence[StyledText]) -> list[StyledLine]:
    """Return a line for each text. Only the first line has the label."""
    lines = []
    for position, text in enumerate(texts):
        margin = label if position == 0 else ""
        lines.append([(margin.ljust(label_columns), "dim"), text])
    return lines


def _fit(text: str, columns: int) -> str:
    """Cut or pad a text to exactly `columns`, of which the last is always a space."""
    return text[: columns - 1].ljust(columns)


def _crop(lines: Sequence[StyledLine], canvas: Canvas) -> list[StyledLine]:
    return [_crop_line(line, canvas.width) for line in lines[: canvas.height]]


def _crop_line(line: StyledLine, width: int) -> StyledLine:
    """Cut a line off at `width`, and remove the spaces at its end."""
    whole_text = "".join(text for text, _ in line)
    free_columns = len(whole_text[:width].rstrip())

    cropped: StyledLine = []
    for text, style in line:
        if free_columns > 0:
            cropped.append((text[:free_columns], style))
        free_columns -= len(text)
    return cropped


def _signed_seconds(at_s: float, state: RunState) -> str:
    """Return the seconds since `zero_s`, such as "-25" or "+30"."""
    return f"{round(at_s - state.clock.zero_s):+}"


def _format_duration(duration_s: float) -> str:
    """Return "47 s" or "3 min 05 s"."""
    whole_s = round(duration_s)
    if whole_s < 60:
        return f"{whole_s} s"
    minutes, seconds = divmod(whole_s, 60)
    return f"{minutes} min {seconds:02} s"
