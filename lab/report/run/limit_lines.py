"""Lays out the results of the limits for a terminal, one short line each."""

from collections.abc import Sequence

from lab.checkers.limits import LimitResult
from lab.core import screen

MARKS = {"kept": ("✓", "green"), "broken": ("✗", "red"), "unknown": ("?", "yellow")}
NAME_COLUMNS_MAX = 30
"""A longer name is cut, so that the figure stays on the line."""


def limit_lines(limits: Sequence[LimitResult], columns: int = screen.COLUMNS) -> list[list[tuple[str, str]]]:
    """Return for each limit its mark, name, figure and bounds, as texts with their styles."""
    names = [screen.shorten(limit.name, NAME_COLUMNS_MAX) for limit in limits]
    width = max(map(len, names), default=0)
    lines = []
    for name, limit in zip(names, limits, strict=True):
        mark, colour = MARKS[limit.status]
        text = f" {name:<{width}}  {limit.series} {limit.figure or 'not measured'} ({limit.bounds})"
        lines.append([(f"  {mark}", colour), (screen.shorten(text, columns - len(f"  {mark}")), "")])
    return lines
