"""Lays out the live view as lines of a given width and height, and decides what to drop first on a small terminal."""

import textwrap
from collections.abc import Sequence
from dataclasses import dataclass

from lab.checkers.links.table import LINKS
from lab.core.formatting import NBSP, number, phase_label, short_node
from lab.live.strips import Glyphs, SparklineScale, StyledText, TimeScale, merge_same_style, node_strip, phase_ruler, sparkline
from lab.report.run.state import TIMED_PHASES, LinkStatus, OpenFault, RunState
from lab.runner.injector import WATCHDOG_GRACE_S

StyledLine = list[StyledText]

WIDE_LAYOUT_COLUMNS_MIN = 64
"""From this width on, figures stand to the right of the rows, which leaves 26 columns for time. Below it they move into the labels."""
LABEL_COLUMNS, VALUE_COLUMNS = 9, 28
"""The value column fits `28 alive, 40 failed, 22 left`."""
NARROW_LABEL_COLUMNS = 14
COLUMNS_PER_LINK = 20
"""One link takes this many columns for its symbol, number, name and time."""
NODE_ROWS_MIN = 2
SPARKLINE_SCALES = {
    "p99": SparklineScale(1.0, 10_000.0, logarithmic=True),
    "members": SparklineScale(0.0, 1.0, least=True),
    "backlog": SparklineScale(0.0, 100_000.0),
}
"""The p99 ranges from a fast answer to the probes' time-out, in ms. A steady pod's backlog stays at the lowest level, and 500 waiting
lines reach the highest.
"""
GLYPH_MEANINGS = (
    ("ready", "node Ready"),
    ("not_ready", "node not Ready: its kubelet said so"),
    ("unknown", "node not Ready: its kubelet is silent"),
    ("fired", "link has fired, at this second since the steady phase began"),
    ("quiet", "link has not fired so far"),
    ("ahead", "still to come"),
)


@dataclass(frozen=True, slots=True)
class Canvas:
    """A canvas describes the space and the characters to draw with.

    Args:
        width, height: columns and lines that may be used.
        glyphs: characters of the terminal.
        keys: text of the last line; "" for none.
        help: keys and their explanation, shown instead of the picture; empty to show the picture.
    """

    width: int
    height: int
    glyphs: Glyphs
    keys: str = ""
    help: Sequence[tuple[str, str]] = ()

    @property
    def is_wide(self) -> bool:
        """Return whether figures fit to the right of the rows."""
        return self.width >= WIDE_LAYOUT_COLUMNS_MIN


def lay_out_frame(snapshot: RunState, canvas: Canvas) -> list[StyledLine]:
    """Return the state as lines that fit the canvas."""
    if canvas.help:
        return _fit_to_canvas(_help_lines(canvas), canvas)
    head, series, chain = _header_lines(snapshot, canvas), _sparkline_lines(snapshot, canvas), _link_lines(snapshot, canvas)
    status = [*_pod_count_lines(snapshot, canvas), *_fault_lines(snapshot, canvas)]
    taken = len(head) + len(series) + len(chain) + len(status) + bool(canvas.keys)
    nodes = _node_lines(snapshot, canvas, max(canvas.height - taken, NODE_ROWS_MIN))
    room = canvas.height - bool(canvas.keys)
    while len(head) + len(nodes) + len(series) + len(status) + len(chain) > room and (series or nodes or status or chain):
        next(part for part in (series, nodes, status, chain) if part).pop()
    return _fit_to_canvas([*head, *nodes, *series, *status, *chain, *([[(canvas.keys, "dim")]] if canvas.keys else [])], canvas)


def format_duration(value: float) -> str:
    """Format a duration as `47 s` or `3 min 05 s`."""
    whole = round(value)
    return f"{whole} s" if whole < 60 else f"{whole // 60} min {whole % 60:02} s"


def sparkline_value_texts(snapshot: RunState) -> dict[str, str]:
    """Return the figure next to each sparkline, by row."""
    steady = "" if snapshot.p99_steady_ms is None else f" (steady {number(snapshot.p99_steady_ms, 'ms')})"
    backlog = snapshot.values.get(("log_backlog_bytes_max", "pod-max"))
    return {
        "p99": "?" if snapshot.p99_ms is None else f"{number(snapshot.p99_ms, 'answer ms')}{steady}".replace(NBSP, " "),
        "members": _format_latest_counts(snapshot, "pool", alive="members_alive", failed="members_failed", left="members_left"),
        "backlog": "?" if backlog is None else f"{number(backlog, 'B')} in fullest pod".replace(NBSP, " "),
    }


def format_pod_counts(snapshot: RunState, states: Sequence[str] = ("running", "pending", "terminating")) -> str:
    """Return the number of pods in each of these states, and of evictions."""
    return _format_latest_counts(snapshot, "lab", **{state: f"pods_{state}" for state in states}, evicted="evictions_total")


def _format_latest_counts(snapshot: RunState, target: str, **series: str) -> str:
    """Format the latest value of each series with its label. A count of 0 is left out, except for the first series."""
    counts = [(snapshot.values.get((name, target)), word) for word, name in series.items()]
    return ", ".join(f"{count:.0f} {word}" for count, word in counts if count or (count == 0 and word == counts[0][1])) or "?"


def has_clock(state: RunState) -> bool:
    """Return whether the steady phase is over. Until then its length is open, and so is the zero of the report's clock."""
    return any(phase in state.begun for phase in TIMED_PHASES[1:])


def describe_active_fault(active: OpenFault, at_s: float, zero_s: float = 0.0) -> str:
    """Describe an active fault and when it will be healed."""
    if active.heal_at_s is None:
        return f"{active.name} {active.change}"
    left_s = active.heal_at_s - at_s
    when = f"heals in {format_duration(left_s)}" if left_s > 0 else f"heal due {format_duration(-left_s)} ago"
    return f"{active.name} {active.change}, {when} (watchdog at {active.heal_at_s + WATCHDOG_GRACE_S - zero_s:+.0f} s)"


def _header_lines(snapshot: RunState, canvas: Canvas) -> list[StyledLine]:
    title = str(snapshot.experiment.get("name") or "waiting for the run") + (" (SIMULATED)" if snapshot.simulated else "")
    planned_s = snapshot.planned_s(snapshot.phase)
    planned = "" if planned_s is None else f" of {format_duration(planned_s)}"
    where = snapshot.ended or f"{phase_label(snapshot.phase)} {format_duration(snapshot.phase_elapsed_s)}{planned}"
    left = "" if snapshot.left_s is None else f"{format_duration(snapshot.left_s)} left"
    dash = f" {canvas.glyphs.dash} "
    style = "bold" if not snapshot.ended else "bold yellow"
    clock = f"{dash}at {round(snapshot.at_s - snapshot.clock.zero_s):+} s" if has_clock(snapshot) else ""
    progress = dash.join(filter(None, (where, left)))
    if canvas.is_wide:
        return [[(title, style), (dash + progress + clock, "")]]
    return [[(title, style), (clock, "")], [(progress, "")]]


def _time_scale(snapshot: RunState, canvas: Canvas) -> TimeScale:
    columns = canvas.width - (LABEL_COLUMNS + VALUE_COLUMNS + 1 if canvas.is_wide else NARROW_LABEL_COLUMNS)
    phases, end_s = snapshot.phase_schedule()
    return TimeScale(phases[0][1] if phases else 0.0, max(end_s, snapshot.at_s), snapshot.at_s, max(columns, 1))


def _labelled_row(label: str, strip: Sequence[StyledText], value: str, canvas: Canvas) -> StyledLine:
    if canvas.is_wide:
        return [(label[: LABEL_COLUMNS - 1].ljust(LABEL_COLUMNS), "dim"), *strip, (f" {value}", "")]
    return [(label[: NARROW_LABEL_COLUMNS - 1].ljust(NARROW_LABEL_COLUMNS), "dim"), *strip]


def _node_lines(snapshot: RunState, canvas: Canvas, room: int) -> list[StyledLine]:
    """Return one row per node. If they do not fit, show the nodes that were not Ready for longest, and count the others."""
    scale = _time_scale(snapshot, canvas)
    names = sorted(snapshot.nodes, key=lambda name: ("control" not in name, len(name), name))
    lines = [_labelled_row("", [(phase_ruler(snapshot.phase_schedule()[0], scale, canvas.glyphs), "dim")], "", canvas)]
    rest = ""
    if len(names) > room - 1:
        shown = max(room - 2, 0)
        worst = sorted(names, key=lambda name: -_not_ready_s(snapshot, name))[:shown]
        left_out = [name for name in names if name not in worst]
        down = sum(snapshot.nodes[name][-1][1] != "True" for name in left_out)
        rest = f"{len(left_out)} {'more ' if shown else ''}nodes, {down} not Ready"
        names = [name for name in names if name in worst]
    for name in names:
        last_s, ready = snapshot.nodes[name][-1]
        value = "" if ready == "True" else f"not Ready {format_duration(snapshot.at_s - last_s)}"
        lines.append(_labelled_row(short_node(name), node_strip(snapshot.nodes[name], scale, canvas.glyphs), value, canvas))
    if rest:
        lines.append([(rest, "dim")])
    return lines


def _not_ready_s(snapshot: RunState, name: str) -> float:
    changes = snapshot.nodes[name]
    ends = [*(at_s for at_s, _ in changes[1:]), snapshot.at_s]
    return sum(end_s - at_s for (at_s, ready), end_s in zip(changes, ends, strict=True) if ready != "True")


def _sparkline_lines(snapshot: RunState, canvas: Canvas) -> list[StyledLine]:
    scale, texts = _time_scale(snapshot, canvas), sparkline_value_texts(snapshot)
    lines = []
    for name, row in snapshot.rows.items():
        strip = sparkline(row, scale, canvas.glyphs, SPARKLINE_SCALES[name])
        # A narrow label has only the number of members, or the number and the unit of another figure.
        label = name if canvas.is_wide else f"{name[:7]} {''.join(texts[name].split(' ')[: 1 if name == 'members' else 2])}"
        lines.append(_labelled_row(label, strip, texts[name], canvas))
    return lines


def _pod_count_lines(snapshot: RunState, canvas: Canvas) -> list[StyledLine]:
    """Return the pod counts in one line, or in two on a narrow terminal."""
    width = LABEL_COLUMNS if canvas.is_wide else 6
    rows = textwrap.wrap(format_pod_counts(snapshot), max(canvas.width - width, 1)) or [""]
    return [[(("pods" if number == 0 else "").ljust(width), "dim"), (row, "")] for number, row in enumerate(rows[:2])]


def _fault_lines(snapshot: RunState, canvas: Canvas) -> list[StyledLine]:
    texts = [(describe_active_fault(entry, snapshot.at_s, snapshot.clock.zero_s), "yellow") for entry in snapshot.faults.values()]
    texts = texts or [("none open", "")]
    width = LABEL_COLUMNS if canvas.is_wide else 6
    if canvas.is_wide:
        return [[("faults".ljust(width) if number == 0 else " " * width, "dim"), entry] for number, entry in enumerate(texts)]
    lines: list[StyledLine] = []
    for text, style in texts:
        first, _, rest = text.partition(", ")
        lines.append([("fault".ljust(width), "dim"), (first, style)])
        if rest:
            lines.append([(" " * width, ""), (rest, style)])
    return lines


def _link_lines(snapshot: RunState, canvas: Canvas) -> list[StyledLine]:
    """Return the links that the run measures, as many per line as fit. A free place shows the present time on their clock."""
    if snapshot.links is None:
        return [[("chain".ljust(LABEL_COLUMNS), "dim"), ("not judged yet", "dim")]]
    per_line = max((canvas.width + 1) // COLUMNS_PER_LINK, 1)
    cells = [_link_cell(link_status, snapshot, canvas.glyphs) for link_status in snapshot.links if link_status.status != "unmeasured"]
    if len(cells) % per_line and any(link_status.fired_at_s is not None for link_status in snapshot.links):
        cells.append([(f"now {round(snapshot.at_s - snapshot.clock.zero_s):+}s", "dim")])
    return [
        merge_same_style([piece for cell in cells[start : start + per_line] for piece in cell]) for start in range(0, len(cells), per_line)
    ]


def _link_cell(link_status: LinkStatus, snapshot: RunState, glyphs: Glyphs) -> StyledLine:
    name = LINKS[link_status.link].short
    if link_status.fired_at_s is None:
        style = "" if link_status.link in snapshot.experiment.get("expected", {}).get("links", ()) else "dim"
        return [(f"{glyphs.quiet} {link_status.link} {name}"[: COLUMNS_PER_LINK - 1].ljust(COLUMNS_PER_LINK), style)]
    when = f" {round(link_status.fired_at_s - snapshot.clock.zero_s):+}s"
    text = f"{glyphs.fired} {link_status.link} {name}"[: COLUMNS_PER_LINK - 1 - len(when)] + when
    return [(text.ljust(COLUMNS_PER_LINK), "bold red" if link_status.recovered_at_s is None else "yellow")]


def _help_lines(canvas: Canvas) -> list[StyledLine]:
    signs = [(getattr(canvas.glyphs, name), meaning) for name, meaning in GLYPH_MEANINGS]
    signs.append((canvas.glyphs.levels[0] + canvas.glyphs.levels[-1], "lowest to highest; p99: 1 ms to 10 s, logarithmic"))
    keys, legend = ([[(f"{sign:8}{meaning}", "")] for sign, meaning in rows] for rows in (canvas.help, signs))
    return [[("keys", "bold")], *keys, [], [("signs", "bold")], *legend, *([[(canvas.keys, "dim")]] if canvas.keys else [])]


def _fit_to_canvas(lines: Sequence[StyledLine], canvas: Canvas) -> list[StyledLine]:
    return [_truncate_line(line, canvas.width) for line in lines[: canvas.height]]


def _truncate_line(line: StyledLine, width: int) -> StyledLine:
    pieces: StyledLine = []
    left = width
    for text, style in line:
        pieces.append((text[:left], style))
        left -= len(text[:left])
    while pieces and not pieces[-1][0].rstrip():
        pieces.pop()
    return [*pieces[:-1], (pieces[-1][0].rstrip(), pieces[-1][1])] if pieces else []
