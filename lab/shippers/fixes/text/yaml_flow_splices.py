"""Replaces, inserts or removes one entry of a YAML collection in brackets, such as `[a, b]`.

Such a *flow* collection may be on one line, or have a line for each entry. Both layouts are kept.
"""

import re
from typing import Any

from lab.shippers.fixes.text.yaml_nodes import (
    YamlEntry,
    YamlNode,
    line_start,
    next_token,
    skip,
    starts_its_line,
)
from lab.shippers.fixes.text.yaml_style import Style

_SPACES = re.compile(r"[ \t]*")
_SPACES_BEFORE_COMMA = re.compile(r" +(?=,)")
_END_OF_LINE = re.compile(r"[ \t]*(?P<comma>,?)[ \t]*(?:#.*)?(?=\n)")
"""This matches after an entry if at most a comma and a comment follow on its line."""


def replace_in_flow(text: str, entry: YamlEntry, value: Any, style: Style) -> str:
    """Return the text with another value in an entry: `{a: 1, b}` becomes `{a: 1, b: 2}`."""
    old = entry.value
    new_text = old.anchor_prefix + style.inline(value, in_flow=True, old_quote=old.style)
    if not old.is_omitted:
        return text[: old.start] + new_text + text[old.end :]

    # An omitted value is an empty node: after the key in `{b}`, and after the colon in `{b: }`.
    has_colon = text.endswith(":", 0, entry.indicator_end)
    separator = " " if has_colon else ": "
    end = skip(_SPACES_BEFORE_COMMA, text, old.end)  # `{b: , c}` must not become `{b: 2 , c}`.
    return text[: old.start] + separator + new_text + text[end:]


def insert_in_flow(text: str, parent: YamlNode, index: int, new_entry: str) -> str:
    """Insert an entry at an index. It gets a line of its own if its neighbour has one.

    For example, inserting `b` at index 1 turns `[a]` into `[a, b]`, and:

        [                      [
          a  # first    ->       a,  # first
        ]                        b
                               ]
    """
    neighbour = parent.entries[max(index - 1, 0)]
    start = neighbour.start
    has_own_line = starts_its_line(text, start)
    indent = text[line_start(text, start) : start]
    if index == 0:
        separator = f",\n{indent}" if has_own_line else ", "
        return text[:start] + new_entry + separator + text[start:]

    end = neighbour.value.end
    if text[end - 1] == ":":  # The neighbour is a key without a value.
        end = skip(_SPACES, text, end)

    if has_own_line and (result := _insert_line_after(text, end, indent + new_entry)):
        return result
    return f"{text[:end]}, {new_entry}{text[end:]}"


def _insert_line_after(text: str, end: int, new_line: str) -> str | None:
    """Add a line below the entry that ends at `end`.

    Return None if more entries follow on that entry's line, or if its comma is on a later line.
    """
    rest_of_line = _END_OF_LINE.match(text, end)
    if not rest_of_line:
        return None
    before = text[: rest_of_line.end()]
    after = text[rest_of_line.end() :]

    if rest_of_line["comma"]:  # The line `a,` is followed by `b,`.
        return f"{before}\n{new_line},{after}"
    if text[next_token(text, end)] == ",":
        return None
    with_comma = before[:end] + "," + before[end:]  # The last line `a` becomes `a,` and `b`.
    return f"{with_comma}\n{new_line}{after}"


def remove_in_flow(text: str, parent: YamlNode, index: int) -> str:
    """Remove an entry with one comma, and with its line if it has its own: `[a, b]` gives `[a]`."""
    entry = parent.entries[index]
    token_start = next_token(text, entry.value.end)
    has_comma = text[token_start] == ","
    entry_end = skip(_SPACES, text, token_start + len(",")) if has_comma else entry.value.end
    start, end = _widen_to_line(text, entry.start, entry_end)
    if has_comma or index == 0:
        return text[:start] + text[end:]

    # The last entry has no comma of its own, so the comma before it is removed. What follows that
    # comma stays if it has a line break, since it may hold a comment.
    comma_start = next_token(text, parent.entries[index - 1].value.end)
    gap = text[comma_start + len(",") : start]
    kept_gap = gap if "\n" in gap else ""
    return text[:comma_start] + kept_gap + text[end:]


def _widen_to_line(text: str, start: int, end: int) -> tuple[int, int]:
    """Widen a range to its whole line, with the line break, if the line has no other entry."""
    if starts_its_line(text, start) and (rest_of_line := _END_OF_LINE.match(text, end)):
        return line_start(text, start), rest_of_line.end() + len("\n")
    return start, end
