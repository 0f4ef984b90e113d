"""Lays out tables in Markdown."""

import re
from collections.abc import Sequence


def table_row(*cells: str) -> str:
    """Return one row. The cells must already be Markdown."""
    return f"| {' | '.join(cells)} |"


def table_lines(rows: Sequence[Sequence[str]]) -> list[str]:
    """Return a table whose first row is its head. The cells are plain text, which can neither end a cell nor start HTML."""
    return [table_row(*map(_escape_cell, row)) for row in (rows[0], ["---"] * len(rows[0]), *rows[1:])]


def table_section(heading: str, rows: Sequence[Sequence[str]], caption: str = "") -> list[str]:
    """Return the paragraphs of a table with its heading and caption, or none if the table has only a head."""
    return [*filter(None, [heading, "\n".join(table_lines(rows)), caption])] if len(rows) > 1 else []


def _escape_cell(text: str) -> str:
    return re.sub(r"<(?=[A-Za-z/!?])", "&lt;", " ".join(text.splitlines()).replace("\\", "\\\\").replace("|", "\\|"))
