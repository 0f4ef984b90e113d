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
    new_text = old.anchor_prefix + style.inline(value, in_flow=True, old_style=old.style)
    if not old.is_omitted:
        return text[: old.start] + new_text + text[old.end :]

    has_colon = text[entry.indicator_end - 1] == ":"
    separator = " " if has_colon else ": "
    end = skip(_SPACES_BEFORE_COMMA, text, old.end)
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

    rest_of_line = _END_OF_LINE.match(text, end)
    if has_own_line and rest_of_line:
        later_lines = text[rest_of_line.end() :]
        if rest_of_line["comma"]:
            return f"{text[:end]}{rest_of_line[0]}\n{indent}{new_entry},{later_lines}"
        is_last = text[next_token(text, end)] != ","
        if is_last:
            return f"{text[:end]},{rest_of_line[0]}\n{indent}{new_entry}{later_lines}"
    return f"{text[:end]}, {new_entry}{text[end:]}"


def remove_in_flow(text: str, parent: YamlNode, index: int) -> str:
    """Remove an entry with one comma, and with its line if it has its own: `[a, b]` gives `[a]`."""
    entry = parent.entries[index]
    start = entry.start
    end = entry.value.end
    following_token = next_token(text, end)
    has_comma = text[following_token] == ","
    if has_comma:
        end = skip(_SPACES, text, following_token + 1)

    if starts_its_line(text, start) and (rest_of_line := _END_OF_LINE.match(text, end)):
        start = line_start(text, start)
        end = rest_of_line.end() + 1
    if has_comma or index == 0:
        return text[:start] + text[end:]

    # The last entry has no comma of its own, so the comma before it is removed.
    comma = next_token(text, parent.entries[index - 1].value.end)
    gap = text[comma + 1 : start]
    kept_gap = gap if "\n" in gap else ""
    return text[:comma] + kept_gap + text[end:]
