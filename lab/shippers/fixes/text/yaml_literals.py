"""Writes YAML's *literal blocks*: the texts that follow a `|`, with their line breaks kept.

The `|` starts the block's *header*. A digit may follow, which gives the block's indentation. So may
a *chomping indicator*: `|-` ends the text without a line break, `|` with one, and `|+` with all.
"""

from typing import Any

from lab.shippers.fixes.text.tree_diff import changed_ranges
from lab.shippers.fixes.text.yaml_nodes import BLOCK_HEADER, YamlNode, content_start, line_end, skip


def fits_literal(value: Any) -> bool:
    """Return whether a value is a text that needs no escapes, and is not blank."""
    if not isinstance(value, str) or not value.strip():
        return False
    return value.replace("\n", "").replace("\t", "").isprintable()


def literal_header(value: str, relative_indent: int) -> str:
    """Return the header for a text whose lines are indented this much further than their key."""
    indent_indicator = str(relative_indent) if _needs_indent_indicator(value) else ""
    return f"|{indent_indicator}{_chomping_indicator(value)}"


def literal_lines(value: str, indent: int) -> list[str]:
    """Return the lines below the header."""
    return [" " * indent + line if line else "" for line in value.removesuffix("\n").split("\n")]


def without_chomping(header: str) -> str:
    """Return `|2` for `|2-`."""
    return header.replace("+", "").replace("-", "")


def rewrite_literal(text: str, block: YamlNode, key_column: int, value: str) -> str:
    """Put another value into a block of a document, and touch only the lines that differ."""
    header_start = content_start(text, block)
    header_end = skip(BLOCK_HEADER, text, header_start)
    body_start = line_end(text, header_start) + 1

    lines = text[body_start : block.end].split("\n")
    indent = _indent_of_body(lines, block.scalar_value)
    new_lines = literal_lines(value, indent)
    for change in reversed(changed_ranges(literal_lines(block.scalar_value, indent), new_lines)):
        lines[change.old] = new_lines[change.new]

    header = _adapt_header(
        text[header_start:header_end], block.scalar_value, value, indent - key_column
    )
    new_block = header + text[header_end:body_start] + "\n".join(lines)
    return text[:header_start] + new_block + text[block.end :]


def _indent_of_body(written_lines: list[str], value: str) -> int:
    """Return how much longer the first line with content is as written than as parsed."""
    pairs = zip(written_lines, value.split("\n"), strict=False)
    return next(len(written) - len(parsed) for written, parsed in pairs if parsed)


def _adapt_header(header: str, old_value: str, new_value: str, relative_indent: int) -> str:
    """Change a header only if it must: `|` becomes `|-` if the final line break is gone."""
    final_breaks = _count_final_breaks(new_value)
    keeps_final_breaks = "+" in header and final_breaks > 0
    if final_breaks != _count_final_breaks(old_value) and not keeps_final_breaks:
        header = without_chomping(header) + _chomping_indicator(new_value)

    if _needs_indent_indicator(new_value) and without_chomping(header) == "|":
        return header.replace("|", f"|{relative_indent}")  # `|-` becomes `|2-`.
    return header


def _count_final_breaks(value: str) -> int:
    return len(value) - len(value.rstrip("\n"))


def _chomping_indicator(value: str) -> str:
    final_breaks = _count_final_breaks(value)
    if final_breaks == 0:
        return "-"
    return "" if final_breaks == 1 else "+"


def _needs_indent_indicator(value: str) -> bool:
    """Return whether a parser cannot infer a block's indentation from this text's first line."""
    return value.lstrip("\n").startswith((" ", "\t"))
