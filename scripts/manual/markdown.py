"""Formats the Markdown that all generated parts of the manual share: tables and code blocks."""

from collections.abc import Iterable, Sequence

BLOCK_COLUMNS = 80
"""Help texts and scorecards of this width fit into a page without scrolling."""


def markdown_table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a table without a final line break. Cells may contain Markdown, and also `|`."""
    separator = ["---"] * len(head)

    lines = []
    for row in (head, separator, *rows):
        cells = [cell.replace("|", "&#124;") for cell in row]
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines)


def code_block(text: str, language: str = "text") -> str:
    """Return a fenced block. `language` selects the highlighting, such as `diff`."""
    return f"```{language}\n{text}\n```"
