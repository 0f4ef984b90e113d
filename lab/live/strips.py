"""Draws *strips*: rows of characters in which time runs from left to right.

The picture of a run has three kinds of strip, which share one `TimeScale`:

    ▏steady▏outage ▏flood     the ruler, which names the phases
    ──────────▒▒▒·········    a node's Ready condition
    ▁▁▁▁▁▂▂▅▇████·········    a sparkline, which shows a series of numbers
"""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby

from lab.core.formatting import phase_label

StyledText = tuple[str, str]
"""A text and its Rich style, such as `("──", "green")`."""
ReadyChanges = Sequence[tuple[float, str]]
"""The changes of a node's Ready condition: `[(5.0, "True"), (42.0, "Unknown")]`."""

PLAIN = ""
"""A text with this style has the terminal's own colours."""

_EPSILON = 1e-6
"""A span that ends this much earlier, in seconds or columns, stays out of the next column."""

_DURATION_S_MIN = 1e-6
_SEVERITY_BY_CONDITION = {"True": 0, "Unknown": 1, "False": 2}
_BLANK: StyledText = (" ", PLAIN)


@dataclass(frozen=True, slots=True)
class Glyphs:
    """Holds the characters to draw with. Each state has its own, so no colours are needed."""

    levels: str = "▁▂▃▄▅▆▇█"  # the heights of a sparkline
    ready: str = "─"  # a node whose Ready condition is True
    not_ready: str = "█"  # a node whose Ready condition is False
    unknown: str = "▒"  # a node whose Ready condition is Unknown
    future: str = "·"  # time that is still to come
    fired: str = "●"  # a step of the cascading failure that has happened
    quiet: str = "○"  # a step that has not happened
    phase_start: str = "▏"  # on the ruler
    separator: str = "·"  # between the parts of the header


UNICODE_GLYPHS = Glyphs()
ASCII_GLYPHS = Glyphs(
    levels="_.:-=+*#",
    ready="-",
    not_ready="#",
    unknown="?",
    future=" ",
    fired="*",
    quiet="o",
    phase_start="|",
    separator="-",
)


@dataclass(frozen=True, slots=True)
class TimeScale:
    """Spreads the time from `begin_s` to `end_s` over the columns. The run has reached `now_s`."""

    begin_s: float
    end_s: float
    now_s: float
    columns: int

    @property
    def duration_s(self) -> float:
        return max(self.end_s - self.begin_s, _DURATION_S_MIN)  # It is used as a divisor.

    def column_at(self, at_s: float) -> int:
        """Return the column of a moment. A moment outside the scale gets the nearest column."""
        share = (at_s - self.begin_s) / self.duration_s
        return _clamp(int(share * self.columns), self.columns - 1)

    def columns_between(self, begin_s: float, end_s: float) -> range:
        """Return the columns that a time span touches. Even an empty span gets one."""
        last_moment_s = max(end_s - _EPSILON, begin_s)
        return range(self.column_at(begin_s), self.column_at(last_moment_s) + 1)


@dataclass(frozen=True, slots=True)
class SparklineScale:
    """Describes the vertical scale of a sparkline."""

    low: float  # the value of the lowest level
    high: float  # the value of the highest level, unless the series has a larger value
    logarithmic: bool = False  # suits values that range from milliseconds to seconds
    shows_minimum: bool = False  # A column shows its lowest value instead of its highest.

    def position(self, value: float) -> float:
        """Return where a value lies on the axis: the value itself, or its logarithm."""
        return math.log10(max(value, self.low)) if self.logarithmic else value


@dataclass(frozen=True, slots=True)
class ReadyPeriod:
    """Holds a period in which a node's Ready condition did not change."""

    begin_s: float
    end_s: float
    condition: str

    @property
    def duration_s(self) -> float:
        return self.end_s - self.begin_s

    @property
    def is_ready(self) -> bool:
        return self.condition == "True"

    @property
    def severity(self) -> int:
        return _SEVERITY_BY_CONDITION.get(self.condition, _SEVERITY_BY_CONDITION["Unknown"])

    def cell(self, glyphs: Glyphs) -> StyledText:
        if self.is_ready:
            return glyphs.ready, "green"
        return (glyphs.not_ready if self.condition == "False" else glyphs.unknown), "red"


def ready_periods(changes: ReadyChanges, now_s: float) -> list[ReadyPeriod]:
    """Return the periods between a node's changes. The last one lasts until `now_s`."""
    ends_s = [changed_at_s for changed_at_s, _condition in changes[1:]] + [now_s]
    return [
        ReadyPeriod(begin_s, end_s, condition)
        for (begin_s, condition), end_s in zip(changes, ends_s, strict=False)
    ]


def phase_ruler(phases: Sequence[tuple[str, float]], scale: TimeScale, glyphs: Glyphs) -> str:
    """Draw the name of each phase at the time of its start. The next phase cuts the name off."""
    ruler = ""
    for phase, begin_s in phases:
        column = scale.column_at(begin_s)
        ruler = ruler[:column].ljust(column) + glyphs.phase_start + phase_label(phase)
    return ruler[: scale.columns].ljust(scale.columns)


def node_strip(changes: ReadyChanges, scale: TimeScale, glyphs: Glyphs) -> list[StyledText]:
    """Draw a node's Ready condition. Each column shows the worst condition within its time."""
    cells = [_BLANK] * scale.columns

    # Worse conditions are drawn later, so that they overwrite better ones.
    for period in sorted(ready_periods(changes, scale.now_s), key=lambda period: period.severity):
        cell = period.cell(glyphs)
        for column in scale.columns_between(period.begin_s, period.end_s):
            cells[column] = cell

    return merge_same_style(_with_future_marked(cells, scale, glyphs))


def sparkline(
    values_by_second: Mapping[int, float],
    scale: TimeScale,
    glyphs: Glyphs,
    vertical: SparklineScale,
) -> list[StyledText]:
    """Draw a series of numbers. A column without samples stays blank."""
    values = _column_values(values_by_second, scale, min if vertical.shows_minimum else max)
    bottom = vertical.position(vertical.low)
    top = vertical.position(max([vertical.high, *values.values()]))

    level_count = len(glyphs.levels)
    cells = [_BLANK] * scale.columns
    for column, value in values.items():
        share = (vertical.position(value) - bottom) / (top - bottom)
        level = _clamp(int(share * level_count), level_count - 1)
        cells[column] = (glyphs.levels[level], "cyan")

    return merge_same_style(_with_future_marked(cells, scale, glyphs))


def _column_values(
    values_by_second: Mapping[int, float], scale: TimeScale, worst: Callable[[float, float], float]
) -> dict[int, float]:
    """Return the worst value within each column that has any. `worst` is `min` or `max`.

    With 10 s in each column, `{0: 3, 5: 8, 20: 1}` and `max` give `{0: 8, 2: 1}`. In a short run,
    one second can also cover several columns.
    """
    columns_per_s = scale.columns / scale.duration_s
    values: dict[int, float] = {}

    # The loop avoids the scale's methods, because it covers the whole run for each redraw.
    for second, value in values_by_second.items():
        position = (second - scale.begin_s) * columns_per_s
        first_column = max(int(position), 0)
        last_column = min(int(position + columns_per_s - _EPSILON), scale.columns - 1)
        for column in range(first_column, last_column + 1):
            values[column] = worst(values.get(column, value), value)
    return values


def merge_same_style(pieces: Sequence[StyledText]) -> list[StyledText]:
    """Join adjacent texts of the same style, which makes drawing cheaper."""
    merged = []
    for style, neighbours in groupby(pieces, key=lambda piece: piece[1]):
        merged.append(("".join(text for text, _ in neighbours), style))
    return merged


def _with_future_marked(
    cells: list[StyledText], scale: TimeScale, glyphs: Glyphs
) -> list[StyledText]:
    if scale.now_s >= scale.end_s:
        return cells
    past_columns = scale.column_at(scale.now_s) + 1
    return cells[:past_columns] + [(glyphs.future, "dim")] * (scale.columns - past_columns)


def _clamp(index: int, highest: int) -> int:
    return min(max(index, 0), highest)
