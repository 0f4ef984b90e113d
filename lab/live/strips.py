"""Draws *strips*: rows of characters in which time runs from left to right.

The picture of a run has three kinds of strip, which share one `TimeScale`:

    ▏steady▏outage ▏flood     the ruler, which names the phases
    ──────────▒▒▒·········    a node's Ready condition
    ▁▁▁▁▁▂▂▅▇████·········    a sparkline, which shows a series of numbers
"""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace

from lab.core.formatting import phase_label
from lab.live.fragments import Fragment, Line, merge_same_style

ReadyChanges = Sequence[tuple[float, str]]
"""The changes of a node's Ready condition: `[(5.0, "True"), (42.0, "Unknown")]`."""

_EPSILON = 1e-6
"""This is taken off a span's end, so that an end on a boundary does not touch the next column."""

_SEVERITY_BY_CONDITION = {"True": 0, "Unknown": 1, "False": 2}
_BLANK = Fragment(" ")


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

    def column_at(self, at_s: float) -> int:
        """Return the column of a moment. A moment outside the scale gets the nearest column."""
        share = (at_s - self.begin_s) / max(self.end_s - self.begin_s, 1e-9)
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

    def level(self, value: float, level_count: int) -> int:
        """Return the height of a value's bar, from 0 for `low` to `level_count - 1` for `high`."""
        bottom = self._on_axis(self.low)
        top = self._on_axis(self.high)
        share = (self._on_axis(value) - bottom) / (top - bottom)
        return _clamp(int(share * level_count), level_count - 1)

    def _on_axis(self, value: float) -> float:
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

    def cell(self, glyphs: Glyphs) -> Fragment:
        if self.is_ready:
            return Fragment(glyphs.ready, "green")
        return Fragment(glyphs.not_ready if self.condition == "False" else glyphs.unknown, "red")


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


def node_strip(changes: ReadyChanges, scale: TimeScale, glyphs: Glyphs) -> Line:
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
    time_scale: TimeScale,
    glyphs: Glyphs,
    value_scale: SparklineScale,
) -> Line:
    """Draw a series of numbers. A column without samples stays blank."""
    worst = min if value_scale.shows_minimum else max
    value_by_column = _worst_by_column(values_by_second, time_scale, worst)
    stretched_scale = replace(value_scale, high=max([value_scale.high, *value_by_column.values()]))

    cells = [_BLANK] * time_scale.columns
    for column, value in value_by_column.items():
        level = stretched_scale.level(value, level_count=len(glyphs.levels))
        cells[column] = Fragment(glyphs.levels[level], "cyan")

    return merge_same_style(_with_future_marked(cells, time_scale, glyphs))


def _worst_by_column(
    values_by_second: Mapping[int, float], scale: TimeScale, worst: Callable[[float, float], float]
) -> dict[int, float]:
    """Return the worst value within each column that has any. `worst` is `min` or `max`.

    With 10 s in each column, `{0: 3, 5: 8, 20: 1}` and `max` give `{0: 8, 2: 1}`. Each value lasts
    one second, which in a short run covers several columns.
    """
    columns_per_s = scale.columns / max(scale.end_s - scale.begin_s, 1e-6)
    worst_values: dict[int, float] = {}

    # Unlike `columns_between`, this skips seconds outside the scale. It is also faster, which
    # matters because each redraw goes through the whole run.
    for second, value in values_by_second.items():
        start = (second - scale.begin_s) * columns_per_s
        end = start + columns_per_s - _EPSILON
        first_column = max(int(start), 0)
        last_column = min(int(end), scale.columns - 1)
        for column in range(first_column, last_column + 1):
            worst_values[column] = worst(worst_values.get(column, value), value)
    return worst_values


def _with_future_marked(cells: Line, scale: TimeScale, glyphs: Glyphs) -> Line:
    if scale.now_s >= scale.end_s:
        return cells
    past_columns = scale.column_at(scale.now_s) + 1
    return cells[:past_columns] + [Fragment(glyphs.future, "dim")] * (scale.columns - past_columns)


def _clamp(index: int, highest: int) -> int:
    return min(max(index, 0), highest)
