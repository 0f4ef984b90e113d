"""Draws series over time as characters, one per column of the terminal."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby

from lab.core.formatting import phase_label

StyledText = tuple[str, str]
"""A piece is a text and its style."""


@dataclass(frozen=True, slots=True)
class Glyphs:
    """Glyphs are the characters for one kind of terminal. Each state has its own, so the view also works without colours.

    Args:
        levels: of a sparkline, lowest first.
        ready, not_ready, unknown: states of a node.
        ahead: time still to come.
        fired, quiet: a link that has fired, and one that has not.
        mark: start of a phase.
        dash: separates the parts of a line.
    """

    levels: str
    ready: str
    not_ready: str
    unknown: str
    ahead: str
    fired: str
    quiet: str
    mark: str
    dash: str


UNICODE_GLYPHS = Glyphs("▁▂▃▄▅▆▇█", "─", "█", "▒", "·", "●", "○", "▏", "·")
ASCII_GLYPHS = Glyphs("_.:-=+*#", "-", "#", "?", " ", "*", "o", "|", "-")


NODE_STATE_STYLES = (("ready", "green"), ("unknown", "red"), ("not_ready", "red"))
"""A node's states are listed from best to worst, each with its glyph and style."""
EPSILON_S = 1e-6
"""A span that ends exactly where a column begins is not in that column."""


@dataclass(frozen=True, slots=True)
class TimeScale:
    """Maps seconds to columns: `columns` of them from `begin_s` to `end_s`. There is data up to `now_s`."""

    begin_s: float
    end_s: float
    now_s: float
    columns: int

    def column_at(self, at_s: float) -> int:
        """Return the column of a moment, clamped to the first and the last."""
        share = (at_s - self.begin_s) / max(self.end_s - self.begin_s, 1e-9)
        return min(max(int(share * self.columns), 0), self.columns - 1)


def phase_ruler(phases: Sequence[tuple[str, float]], scale: TimeScale, glyphs: Glyphs) -> str:
    """Return the names of the phases, each at its start and cut off at the next."""
    text = ""
    for name, begin_s in phases:
        start = scale.column_at(begin_s)
        text = text[:start].ljust(start) + glyphs.mark + phase_label(name)
    return text[: scale.columns].ljust(scale.columns)


def node_strip(changes: Sequence[tuple[float, str]], scale: TimeScale, glyphs: Glyphs) -> list[StyledText]:
    """Draw one node over time. Each column shows its worst state."""
    ends = [*(at_s for at_s, _ in changes[1:]), scale.now_s]
    spans = [(at_s, end_s, state) for (at_s, state), end_s in zip(changes, ends, strict=False)]
    pieces: list[StyledText] = [(" ", "")] * scale.columns
    for begin_s, end_s, state in sorted(spans, key=lambda span: _node_state_severity(span[2])):  # Worse states overwrite better ones.
        first, last = scale.column_at(begin_s), scale.column_at(max(end_s - EPSILON_S, begin_s))
        glyph, style = NODE_STATE_STYLES[_node_state_severity(state)]
        pieces[first : last + 1] = [(getattr(glyphs, glyph), style)] * (last + 1 - first)
    return merge_same_style(_mark_future_columns(pieces, scale, glyphs))


@dataclass(frozen=True, slots=True)
class SparklineScale:
    """A measure is the vertical scale of a sparkline.

    Args:
        low, high: values of the lowest and the highest level; larger values raise `high`.
        logarithmic: for values from milliseconds to seconds.
        least: a column shows its lowest value instead of its highest.
    """

    low: float
    high: float
    logarithmic: bool = False
    least: bool = False

    def scaled_value(self, value: float) -> float:
        """Return the position of a value on the scale, before it is normalised."""
        return math.log10(max(value, self.low)) if self.logarithmic else value


def sparkline(row: Mapping[int, float], scale: TimeScale, glyphs: Glyphs, measure: SparklineScale) -> list[StyledText]:
    """Draw a series over time, with blanks where there are no samples.

    Args:
        row: value per second of the run clock.
        scale: maps seconds to columns.
        glyphs: characters of the terminal.
        measure: maps values to levels.
    """
    values = _extreme_per_column(row, scale, least=measure.least)
    low, high = (
        measure.scaled_value(measure.low),
        measure.scaled_value(max([measure.high, *(value for value in values if value is not None)])),
    )
    top = len(glyphs.levels) - 1
    levels = [None if value is None else int((measure.scaled_value(value) - low) / (high - low) * (top + 1)) for value in values]
    pieces = [(" ", "") if level is None else (glyphs.levels[min(max(level, 0), top)], "cyan") for level in levels]
    return merge_same_style(_mark_future_columns(pieces, scale, glyphs))


def merge_same_style(pieces: Sequence[StyledText]) -> list[StyledText]:
    """Merge adjacent pieces of the same style, which makes drawing cheaper."""
    return [("".join(text for text, _ in alike), style) for style, alike in groupby(pieces, key=lambda piece: piece[1])]


def _extreme_per_column(row: Mapping[int, float], scale: TimeScale, *, least: bool) -> list[float | None]:
    """Return the highest or lowest value of each column. This is a plain loop, because it runs three times per redraw."""
    values: list[float | None] = [None] * scale.columns
    factor, last = scale.columns / max(scale.end_s - scale.begin_s, EPSILON_S), scale.columns - 1
    for second, value in row.items():
        start = (second - scale.begin_s) * factor
        for column in range(max(int(start), 0), min(int(start + factor - EPSILON_S), last) + 1):
            before = values[column]
            if before is None or (value < before if least else value > before):
                values[column] = value
    return values


def _mark_future_columns(pieces: list[StyledText], scale: TimeScale, glyphs: Glyphs) -> list[StyledText]:
    """Mark the columns that are still to come."""
    begun = scale.column_at(scale.now_s) + 1 if scale.now_s < scale.end_s else scale.columns
    return [*pieces[:begun], *[(glyphs.ahead, "dim")] * (scale.columns - begun)]


def _node_state_severity(state: str) -> int:
    return {"True": 0, "False": 2}.get(state, 1)
