"""Lays out the results of an experiment's limits for a terminal, below the headline.

Each limit gets one line with a coloured mark, its name, the measured figure and the bounds.
"""

from collections.abc import Sequence

from lab.checkers.limits import LimitResult
from lab.core import screen

MARK_AND_COLOUR_BY_STATUS = {
    "kept": ("✓", "green"),
    "broken": ("✗", "red"),
    "unknown": ("?", "yellow"),
}
NAME_COLUMNS_MAX = 30
"""A longer name is cut, so that the figure stays on the line."""

StyledLine = list[tuple[str, str]]
"""The pieces of a line, each with its style: `[("  ✓", "green"), (" quick ...", "")]`."""


def limit_lines(limits: Sequence[LimitResult], columns: int = screen.COLUMNS) -> list[StyledLine]:
    """Return a line of at most `columns` characters for each limit, with the figures aligned."""
    names = [screen.shorten(limit.name, NAME_COLUMNS_MAX) for limit in limits]
    name_width = max(map(len, names), default=0)

    lines = []
    for name, limit in zip(names, limits, strict=True):
        mark, colour = MARK_AND_COLOUR_BY_STATUS[limit.status]
        indented_mark = f"  {mark}"

        figure = limit.figure or "not measured"
        text = f" {name:<{name_width}}  {limit.series} {figure} ({limit.bounds})"
        text = screen.shorten(text, columns - len(indented_mark))
        lines.append([(indented_mark, colour), (text, "")])
    return lines
