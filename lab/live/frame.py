"""Lay out the live view as lines of a given width and height, and decide what to drop first on a small terminal."""

import textwrap
from collections.abc import Sequence
from dataclasses import dataclass

from lab.checkers.links.table import LINKS
from lab.core.words import GAP, number, short_node
from lab.live.model import Light, OpenFault, Picture
from lab.live.strips import Glyphs, Measure, Piece, Scale, joined, node_strip, ruler, sparkline
from lab.runner.injector import OVERDUE_S

Line = list[Piece]

WIDE = 64
"""From this width on, figures are printed right of the rows; on a narrower terminal, in their labels. Chosen: 9 + 29 columns of text leave 26 for time."""
LABEL, VALUE = 9, 28
"""`28 alive, 40 failed, 22 left` fits."""
NARROW_LABEL = 14
CELL = 20
"""Columns for one link: sign, number, name, second."""
NODES_LEAST = 2
MEASURES = {
    "p99": Measure(1.0, 10_000.0, logarithmic=True),
    "members": Measure(0.0, 1.0, least=True),
    "backlog": Measure(0.0, 100_000.0),
}
"""p99 in ms, from a fast answer to the probes' time-out. Backlog: chosen so that a steady pod stays at the lowest level, and 500 waiting lines
reach the highest."""
LEGEND = (
    ("ready", "node Ready"),
    ("not_ready", "node not Ready: its kubelet said so"),
    ("unknown", "node not Ready: its kubelet is silent"),
    ("lit", "link has fired, with its second on the run clock"),
    ("dark", "link has not fired so far"),
    ("ahead", "still to come"),
)


@dataclass(frozen=True, slots=True)
class Canvas:
    """The space and the characters to draw with.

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


def frame(picture: Picture, page: Canvas) -> list[Line]:
    """The picture as lines that fit into the page."""
    if page.help:
        return _fitted(_help(page), page)
    head, series, chain = _head(picture, page), _series(picture, page), _chain(picture, page)
    status = [*_pods(picture, page), *_faults(picture, page)]
    taken = len(head) + len(series) + len(chain) + len(status) + bool(page.keys)
    nodes = _nodes(picture, page, max(page.height - taken, NODES_LEAST))
    room = page.height - bool(page.keys)
    while len(head) + len(nodes) + len(series) + len(status) + len(chain) > room and (series or nodes or status or chain):
        next(part for part in (series, nodes, status, chain) if part).pop()
    return _fitted([*head, *nodes, *series, *status, *chain, *([[(page.keys, "dim")]] if page.keys else [])], page)


def seconds(value: float) -> str:
    """`47 s`, `3 min 05 s`."""
    whole = round(value)
    return f"{whole} s" if whole < 60 else f"{whole // 60} min {whole % 60:02} s"


def figures(picture: Picture) -> dict[str, str]:
    """The figure next to each sparkline, by row."""
    steady = "" if picture.p99_steady_ms is None else f" (steady {number(picture.p99_steady_ms, 'ms')})"
    backlog = picture.values.get(("log_backlog_bytes_max", "pod-max"))
    return {
        "p99": "?" if picture.p99_ms is None else f"{number(picture.p99_ms, 'answer ms')}{steady}".replace(GAP, " "),
        "members": _counts(picture, "pool", alive="members_alive", failed="members_failed", left="members_left"),
        "backlog": "?" if backlog is None else f"{number(backlog, 'B')} in fullest pod".replace(GAP, " "),
    }


def pods(picture: Picture) -> str:
    """The number of pods in each state."""
    states = {state: f"pods_{state}" for state in ("running", "pending", "terminating")}
    return _counts(picture, "lab", **states, evicted="evictions_total")


def _counts(picture: Picture, target: str, **series: str) -> str:
    """The newest value of each series with its word; only the first is shown if it is 0."""
    counts = [(picture.values.get((name, target)), word) for word, name in series.items()]
    return ", ".join(f"{count:.0f} {word}" for count, word in counts if count or (count == 0 and word == counts[0][1])) or "?"


def fault(active: OpenFault, at_s: float) -> str:
    """An active fault, and when it will be healed."""
    if active.heal_at_s is None:
        return f"{active.name} {active.change}"
    left_s = active.heal_at_s - at_s
    when = f"heals in {seconds(left_s)}" if left_s > 0 else f"heal due {seconds(-left_s)} ago"
    return f"{active.name} {active.change}, {when} (watchdog at {active.heal_at_s + OVERDUE_S:.0f} s)"


def _head(picture: Picture, page: Canvas) -> list[Line]:
    title = str(picture.experiment.get("name") or "waiting for the run") + (" (SIMULATED)" if picture.simulated else "")
    planned_s = picture.planned_s(picture.phase)
    where = picture.ended or f"{picture.phase} {seconds(picture.phase_s)}{'' if planned_s is None else f' of {seconds(planned_s)}'}"
    left = "" if picture.left_s is None else f"{seconds(picture.left_s)} left"
    dash = f" {page.glyphs.dash} "
    style = "bold" if not picture.ended else "bold yellow"
    if page.width >= WIDE:
        return [[(title, style), (dash + dash.join(part for part in (where, left, f"at {picture.at_s:.0f} s") if part), "")]]
    return [[(title, style), (f"{dash}at {picture.at_s:.0f} s", "")], [(dash.join(part for part in (where, left) if part), "")]]


def _scale(picture: Picture, page: Canvas) -> Scale:
    columns = page.width - (LABEL + VALUE + 1 if page.width >= WIDE else NARROW_LABEL)
    phases, end_s = picture.plan()
    return Scale(phases[0][1] if phases else 0.0, max(end_s, picture.at_s), picture.at_s, max(columns, 1))


def _row(label: str, strip: Sequence[Piece], value: str, page: Canvas) -> Line:
    if page.width >= WIDE:
        return [(label[: LABEL - 1].ljust(LABEL), "dim"), *strip, (f" {value}", "")]
    return [(label[: NARROW_LABEL - 1].ljust(NARROW_LABEL), "dim"), *strip]


def _nodes(picture: Picture, page: Canvas, room: int) -> list[Line]:
    """One row per node. If there is not enough room: those that were not Ready for longest, and the number of the others."""
    scale = _scale(picture, page)
    names = sorted(picture.nodes, key=lambda name: ("control" not in name, len(name), name))
    lines = [_row("", [(ruler(picture.plan()[0], scale, page.glyphs), "dim")], "", page)]
    rest = ""
    if len(names) > room - 1:
        shown = max(room - 2, 0)
        worst = sorted(names, key=lambda name: -_away_s(picture, name))[:shown]
        left_out = [name for name in names if name not in worst]
        down = sum(picture.nodes[name][-1][1] != "True" for name in left_out)
        rest = f"{len(left_out)} {'more ' if shown else ''}nodes, {down} not Ready"
        names = [name for name in names if name in worst]
    for name in names:
        last_s, ready = picture.nodes[name][-1]
        value = "" if ready == "True" else f"not Ready {seconds(picture.at_s - last_s)}"
        lines.append(_row(short_node(name), node_strip(picture.nodes[name], scale, page.glyphs), value, page))
    if rest:
        lines.append([(rest, "dim")])
    return lines


def _away_s(picture: Picture, name: str) -> float:
    changes = picture.nodes[name]
    ends = [*(at_s for at_s, _ in changes[1:]), picture.at_s]
    return sum(end_s - at_s for (at_s, ready), end_s in zip(changes, ends, strict=True) if ready != "True")


def _series(picture: Picture, page: Canvas) -> list[Line]:
    scale, texts = _scale(picture, page), figures(picture)
    lines = []
    for name, row in picture.rows.items():
        strip = sparkline(row, scale, page.glyphs, MEASURES[name])
        label = name if page.width >= WIDE else f"{name[:7]} {texts[name].split(' ', 1)[0] if name == 'members' else _short(texts[name])}"
        lines.append(_row(label, strip, texts[name], page))
    return lines


def _short(figure: str) -> str:
    """The figure and its unit only."""
    return "".join(figure.split(" ")[:2]) if figure != "?" else figure


def _pods(picture: Picture, page: Canvas) -> list[Line]:
    """In one line, or in two on a narrow terminal."""
    width = LABEL if page.width >= WIDE else 6
    rows = textwrap.wrap(pods(picture), max(page.width - width, 1)) or [""]
    return [[(("pods" if number == 0 else "").ljust(width), "dim"), (row, "")] for number, row in enumerate(rows[:2])]


def _faults(picture: Picture, page: Canvas) -> list[Line]:
    texts = [(fault(entry, picture.at_s), "yellow") for entry in picture.faults.values()] or [("none open", "")]
    width = LABEL if page.width >= WIDE else 6
    if page.width >= WIDE:
        return [[("faults".ljust(width) if number == 0 else " " * width, "dim"), entry] for number, entry in enumerate(texts)]
    lines: list[Line] = []
    for text, style in texts:
        first, _, rest = text.partition(", ")
        lines.append([("fault".ljust(width), "dim"), (first, style)])
        if rest:
            lines.append([(" " * width, ""), (rest, style)])
    return lines


def _chain(picture: Picture, page: Canvas) -> list[Line]:
    """The links that the run measures, as many per line as fit."""
    if picture.lights is None:
        return [[("chain".ljust(LABEL), "dim"), ("not judged yet", "dim")]]
    per_line = max((page.width + 1) // CELL, 1)
    cells = [_cell(light, picture, page.glyphs) for light in picture.lights if light.status != "unmeasured"]
    return [joined([piece for cell in cells[start : start + per_line] for piece in cell]) for start in range(0, len(cells), per_line)]


def _cell(light: Light, picture: Picture, glyphs: Glyphs) -> Line:
    name = LINKS[light.link].short
    if light.fired_at_s is None:
        style = "" if light.link in picture.experiment.get("expected", {}).get("links", ()) else "dim"
        return [(f"{glyphs.dark} {light.link} {name}"[: CELL - 1].ljust(CELL), style)]
    when = f" {light.fired_at_s:.0f}s"
    text = f"{glyphs.lit} {light.link} {name}"[: CELL - 1 - len(when)] + when
    return [(text.ljust(CELL), "bold red" if light.recovered_at_s is None else "yellow")]


def _help(page: Canvas) -> list[Line]:
    signs = [(getattr(page.glyphs, name), meaning) for name, meaning in LEGEND]
    signs.append((page.glyphs.levels[0] + page.glyphs.levels[-1], "lowest to highest; p99: 1 ms to 10 s, logarithmic"))
    keys, legend = ([[(f"{sign:8}{meaning}", "")] for sign, meaning in rows] for rows in (page.help, signs))
    return [[("keys", "bold")], *keys, [], [("signs", "bold")], *legend, *([[(page.keys, "dim")]] if page.keys else [])]


def _fitted(lines: Sequence[Line], page: Canvas) -> list[Line]:
    return [_cut(line, page.width) for line in lines[: page.height]]


def _cut(line: Line, width: int) -> Line:
    pieces: Line = []
    left = width
    for text, style in line:
        pieces.append((text[:left], style))
        left -= len(text[:left])
    while pieces and not pieces[-1][0].rstrip():
        pieces.pop()
    return [*pieces[:-1], (pieces[-1][0].rstrip(), pieces[-1][1])] if pieces else []
