"""Lays out the Markdown tables in the summaries of sweeps and other comparisons."""

import re
from collections.abc import Sequence

_START_OF_HTML_TAG = r"<(?=[A-Za-z/!?])"


def table_row(*cells: str) -> str:
    """Return one row, such as `| a | b |`. The cells must already be Markdown."""
    return f"| {' | '.join(cells)} |"


def table_lines(rows: Sequence[Sequence[str]]) -> list[str]:
    """Return the lines of a table whose first row is its head. The cells are plain text."""
    head, *body = rows
    rule = ["---"] * len(head)
    return [table_row(*map(escape_text, row)) for row in (head, rule, *body)]


def table_section(heading: str, rows: Sequence[Sequence[str]], caption: str = "") -> list[str]:
    """Return heading, table and caption as paragraphs, or nothing if the table has only a head."""
    if len(rows) <= 1:
        return []

    table = "\n".join(table_lines(rows))
    return [paragraph for paragraph in (heading, table, caption) if paragraph]


def escape_text(text: str) -> str:
    """Escape plain text, so that it can neither end its cell or paragraph, nor start HTML."""
    line = " ".join(text.splitlines())
    escaped = line.replace("\\", "\\\\").replace("|", "\\|")
    return re.sub(_START_OF_HTML_TAG, "&lt;", escaped)
