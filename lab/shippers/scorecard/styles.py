"""Defines coloured lines for a terminal, and the colour and the mark of each outcome."""

from collections.abc import Sequence
from typing import NamedTuple

from lab.shippers.scorecard.cost import CostVerdict

STYLES = {
    "failed": "bold red",
    "unknown": "yellow",
    "accepted": "yellow",
    "passed": "green",
    "skipped": "dim",
}
MARKS = {"failed": "FAIL", "unknown": "?", "accepted": "LOSS", "passed": "ok", "skipped": "-"}
MARK_WIDTH = 5
"""A row of a table begins with a mark. This fits the longest one and a space."""


class StyledText(NamedTuple):
    """Holds a piece of a line with its Rich style, such as `bold red`."""

    text: str
    style: str = ""


StyledLine = Sequence[StyledText]
BLANK_LINE: StyledLine = ()


def styled_line(text: str, style: str = "") -> StyledLine:
    """Return a line that has the same style throughout."""
    return [StyledText(text, style)]


def plain_text(line: StyledLine) -> str:
    """Return a line without its styles."""
    return "".join(piece.text for piece in line)


def mark_column(mark: str) -> str:
    """Indent and pad a mark, so that the rows of a table are aligned after it."""
    return "  " + mark.ljust(MARK_WIDTH)


def cost_mark(cost: CostVerdict) -> str:
    """Return a cost's mark, or "" if it has no limit. Duplicates are marked in the scenarios."""
    if cost.limit is None or cost.name == "duplicates":
        return ""
    return MARKS[cost.outcome]
