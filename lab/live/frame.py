"""Lays out one *frame*: the picture of a run that the terminal shows at one moment.

    cascade · outage 15 s of 40 s · 2 min 40 s left · at -25 s                header
             ▏steady▏outage ▏flood  ▏observation                              ruler
    w3       ──────────▒···························· not Ready 1 s            nodes
    p99      ▆    ▂    █···························· >10 s (steady 4.5 ms)    sparklines
    pods     41 running, 9 evicted                                            status
    faults   pause-broker injected, heals in 25 s (watchdog at +30 s)
    ● 0 Kafka away -38s ● 1 log flood -32s  ○ 3 NotReady                      links

A row along the time axis is a *strip*, and the text to its right is its *figure*. A *link* is a
numbered step of the cascading failure, which *fires* when the run shows it. Times with a sign
count from a key moment of the run, usually the return of Kafka. A narrow terminal gets no figures,
and a low one loses whole lines.
"""

import textwrap
from collections.abc import Sequence
from dataclasses import dataclass

from lab.checkers.links.table import LINKS
from lab.core.formatting import phase_label, short_node
from lab.live import figures
from lab.live.strips import (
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
"""From this width on, figures stand to the right of the strips, which then have 26 columns."""
LABEL_COLUMNS = 9
FIGURE_COLUMNS = 28
"""The figure to the right of a strip can be as long as `28 alive, 40 failed, 22 left`."""
NARROW_STRIP_LABEL_COLUMNS = 14
"""In the narrow layout, the label of a sparkline also holds its figure."""
NARROW_STATUS_LABEL_COLUMNS = 6
COLUMNS_PER_LINK = 20
"""One link takes this many columns for its symbol, number, name and time."""
NODE_LINES_MIN = 2
"""The nodes get at least the ruler and a summary."""

SPARKLINE_SCALES = {
    # The latency, in ms, ranges from a fast answer to the probes' time-out.
    "p99": SparklineScale(low=1.0, high=10_000.0, logarithmic=True),
    "members": SparklineScale(low=0.0, high=1.0, shows_minimum=True),
    # In bytes. A steady pod stays at the lowest level, and 500 waiting lines reach the highest.
    "backlog": SparklineScale(low=0.0, high=100_000.0),
}


@dataclass(frozen=True, slots=True)
class Canvas:
    """Describes the space that a frame may use, and what the keyboard adds to it.

    Args:
        bottom_line: offers the keys; empty for no such line.
        help_entries: keys and their explanations. If there are any, help replaces the picture.
    """

    width: int
    height: int
    glyphs: Glyphs
    bottom_line: str = ""
    help_entries: Sequence[tuple[str, str]] = ()

    @property
    def is_wide(self) -> bool:
        """Return whether figures fit to the right of the strips."""
        return self.width >= WIDE_LAYOUT_COLUMNS_MIN


def lay_out_frame(state: RunState, canvas: Canvas) -> list[StyledLine]:
    """Return the picture of a state, or the help, as lines that fit the canvas."""
    footer: list[StyledLine] = [[(canvas.bottom_line, "dim")]] if canvas.bottom_line else []
    if canvas.help_entries:
        return _crop(_help_lines(state, canvas) + footer, canvas)

    scale = _time_scale(state, canvas)
    header = _header_lines(state, canvas)
    sparklines = _sparkline_lines(state, scale, canvas)
    links = _link_lines(state, canvas)
    status = _pod_count_lines(state, canvas) + _fault_lines(state, canvas)

    # The nodes get the lines that are left.
    free_lines = canvas.height - len(header + sparklines + status + links + footer)
    nodes = _node_lines(state, scale, canvas, room=max(free_lines, NODE_LINES_MIN))
    free_lines -= len(nodes)

    # If the frame is too high, the sections lose their last lines in this order.
    for section in (sparklines, nodes, status, links):
        while free_lines < 0 and section:
            section.pop()
            free_lines += 1

    return _crop(header + nodes + sparklines + status + links + footer, canvas)


def _time_scale(state: RunState, canvas: Canvas) -> TimeScale:
    """Return the time axis of all strips: from the first phase to the planned end of the run."""
    if canvas.is_wide:
        columns = canvas.width - LABEL_COLUMNS - len(" ") - FIGURE_COLUMNS
    else:
        columns = canvas.width - NARROW_STRIP_LABEL_COLUMNS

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
        return [[styled_title, (separator + progress + time, "")]]
    return [[styled_title, (time, "")], [(progress, "")]]


def _describe_phase(state: RunState) -> str:
    description = f"{phase_label(state.phase)} {_format_duration(state.phase_elapsed_s)}"
    planned_s = state.planned_s(state.phase)
    if planned_s is None:
        return description
    return f"{description} of {_format_duration(planned_s)}"


def _node_lines(state: RunState, scale: TimeScale, canvas: Canvas, room: int) -> list[StyledLine]:
    """Return the ruler and a strip for each node, in at most `room` lines."""
    phases, _ = state.phase_schedule()
    ruler = _strip_line("", [(phase_ruler(phases, scale, canvas.glyphs), "dim")], "", canvas)

    # The control plane comes first. Sorting by length puts worker9 before worker10.
    names = sorted(state.nodes, key=lambda name: ("control" not in name, len(name), name))
    room_for_nodes = room - 1
    if len(names) <= room_for_nodes:
        return [ruler, *(_node_line(name, state, scale, canvas) for name in names)]

    # The nodes that were not Ready for longest stay, and the last line sums up the others.
    worst_first = sorted(names, key=lambda name: _total_not_ready_s(name, state), reverse=True)
    hidden = set(worst_first[room_for_nodes - 1 :])
    lines = [_node_line(name, state, scale, canvas) for name in names if name not in hidden]

    not_ready = hidden.intersection(figures.not_ready_nodes(state))
    noun = "more nodes" if lines else "nodes"
    return [ruler, *lines, [(f"{len(hidden)} {noun}, {len(not_ready)} not Ready", "dim")]]


def _node_line(name: str, state: RunState, scale: TimeScale, canvas: Canvas) -> StyledLine:
    changes = state.nodes[name]
    changed_at_s, condition = changes[-1]
    figure = ""
    if condition != "True":
        figure = f"not Ready {_format_duration(state.at_s - changed_at_s)}"
    return _strip_line(short_node(name), node_strip(changes, scale, canvas.glyphs), figure, canvas)


def _total_not_ready_s(name: str, state: RunState) -> float:
    periods = ready_periods(state.nodes[name], state.at_s)
    return sum(period.end_s - period.begin_s for period in periods if period.condition != "True")


def _sparkline_lines(state: RunState, scale: TimeScale, canvas: Canvas) -> list[StyledLine]:
    figures_by_row = {
        "p99": figures.format_consul_p99_and_steady(state),
        "members": figures.format_member_counts(state),
        "backlog": figures.format_log_backlog(state),
    }

    lines = []
    for row, values_by_second in state.rows.items():
        strip = sparkline(values_by_second, scale, canvas.glyphs, SPARKLINE_SCALES[row])
        figure = figures_by_row[row]
        label = row if canvas.is_wide else _label_with_figure(row, figure)
        lines.append(_strip_line(label, strip, figure, canvas))
    return lines


def _label_with_figure(row: str, figure: str) -> str:
    """Return "p99 4.5ms" for "4.5 ms (steady 3 ms)", or "members 44" for "44 alive, 9 failed"."""
    words = figure.split(" ")
    if row == "members":
        return f"{row} {words[0]}"
    return f"{row} {''.join(words[:2])}"


def _strip_line(label: str, strip: Sequence[StyledText], figure: str, canvas: Canvas) -> StyledLine:
    if canvas.is_wide:
        return [(_fit(label, LABEL_COLUMNS), "dim"), *strip, (f" {figure}", "")]
    return [(_fit(label, NARROW_STRIP_LABEL_COLUMNS), "dim"), *strip]


def _pod_count_lines(state: RunState, canvas: Canvas) -> list[StyledLine]:
    """Return the pod counts in at most two lines."""
    label_columns = LABEL_COLUMNS if canvas.is_wide else NARROW_STATUS_LABEL_COLUMNS
    text_columns = max(canvas.width - label_columns, 1)
    rows = textwrap.wrap(figures.format_pod_counts(state), text_columns)
    return _under_label("pods", label_columns, [(row, "") for row in rows[:2]])


def _fault_lines(state: RunState, canvas: Canvas) -> list[StyledLine]:
    faults = state.faults.values()
    zero_s = state.clock.zero_s
    if canvas.is_wide:
        texts = [(describe_active_fault(fault, state.at_s, zero_s), "yellow") for fault in faults]
        return _under_label("faults", LABEL_COLUMNS, texts or [("none open", "")])

    # In the narrow layout, each fault has a label, and its heal gets a line of its own.
    label = ("fault".ljust(NARROW_STATUS_LABEL_COLUMNS), "dim")
    indent = (" " * NARROW_STATUS_LABEL_COLUMNS, "")
    lines: list[StyledLine] = []
    for fault in faults:
        lines.append([label, (f"{fault.name} {fault.change}", "yellow")])
        if fault.heal_at_s is not None:
            lines.append([indent, (_describe_heal(fault.heal_at_s, state.at_s, zero_s), "yellow")])
    return lines or [[label, ("none open", "")]]


def describe_active_fault(fault: OpenFault, at_s: float, zero_s: float = 0.0) -> str:
    """Describe a fault at the moment `at_s`. The time with a sign counts from `zero_s`."""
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
        return _under_label("chain", LABEL_COLUMNS, [("not judged yet", "dim")])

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
    name = f"{link.link} {LINKS[link.link].short}"
    if link.fired_at_s is None:
        expected_links = state.experiment.get("expected", {}).get("links", ())
        style = "" if link.link in expected_links else "dim"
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
    lines += [[(f"{key:8}{meaning}", "")] for key, meaning in canvas.help_entries]
    lines += [[], [("signs", "bold")]]
    lines += [[(f"{glyph:8}{meaning}", "")] for glyph, meaning in legend]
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
    """Return the seconds since the run's key moment, such as "-25" or "+30"."""
    return f"{round(at_s - state.clock.zero_s):+}"


def _format_duration(duration_s: float) -> str:
    """Return "47 s" or "3 min 05 s"."""
    whole_s = round(duration_s)
    if whole_s < 60:
        return f"{whole_s} s"
    minutes, seconds = divmod(whole_s, 60)
    return f"{minutes} min {seconds:02} s"
