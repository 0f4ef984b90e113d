"""Replaces, inserts or removes one entry of a YAML collection by cutting and joining the text.

A *flow* collection is in brackets, and a *block* collection is not. The text must have Unix line
ends and a final line break. No result is checked here: `yaml_text` parses each one again.
"""

import re
from typing import Any

from lab.shippers.fixes.text.tree_diff import changed_ranges
from lab.shippers.fixes.text.yaml_nodes import (
    BLOCK_HEADER,
    YamlEntry,
    YamlNode,
    column_of,
    content_start,
    line_end,
    line_start,
    next_token,
    skip,
    skip_properties,
)
from lab.shippers.fixes.text.yaml_style import (
    Style,
    block_lines,
    chomping_indicator,
    count_final_breaks,
    fits_block,
    has_entries,
    needs_indent_indicator,
    without_chomping,
)

_COMMENT = re.compile(r"[ \t]+#.*")
_SPACES = re.compile(r"[ \t]*")
_SPACES_BEFORE_COMMA = re.compile(r" +(?=,)")
_COMMENT_BELOW = re.compile(r"\s*\n(?P<indent> *)#")
_END_OF_FLOW_LINE = re.compile(r"[ \t]*(?P<comma>,?)[ \t]*(?:#.*)?(?=\n)")
"""This matches after an entry in brackets if only a comma and a comment follow on its line."""


def replace_value(text: str, parent: YamlNode, entry: YamlEntry, value: Any, style: Style) -> str:
    """Return the text with another value in an entry. The entry's anchor and comment stay."""
    old = entry.value
    if parent.style == "flow":
        return _replace_in_flow(text, entry, value, style)

    column = column_of(text, entry.start)
    if old.style == "|" and old.text.strip() and style.uses_blocks and fits_block(value):
        return _rewrite_literal_block(text, old, column, value)

    # A new block would swallow a comment below it that is indented as far as its own lines.
    end = line_end(text, old.end)
    comment_below = _COMMENT_BELOW.match(text, end)
    block_indent_min = len(comment_below["indent"]) + 1 if comment_below else 0
    first_line, *further_lines = style.value_lines(
        value, column, in_list=not entry.key, block_indent_min=block_indent_min
    )

    anchor = _anchor_prefix(old)
    was_inline = not (old.is_omitted or old.is_block_collection or old.is_block_scalar)
    if was_inline and not further_lines and not has_entries(value):
        new_text = anchor + style.inline(value, old_style=old.style)
        return text[: old.start] + new_text + text[old.end :]

    if anchor and (entry.key or not has_entries(value)):
        first_line = f" {anchor.strip()}{first_line}"
    first_line += _comment_of(text, entry)
    return text[: entry.indicator_end] + "\n".join([first_line, *further_lines]) + text[end:]


def _anchor_prefix(node: YamlNode) -> str:
    """Return "&name " if a node defines an anchor, and else an empty string."""
    return f"&{node.anchor} " if node.anchor and node.kind != "alias" else ""


def _replace_in_flow(text: str, entry: YamlEntry, value: Any, style: Style) -> str:
    old = entry.value
    new_text = _anchor_prefix(old) + style.inline(value, in_flow=True, old_style=old.style)
    if not old.is_omitted:
        return text[: old.start] + new_text + text[old.end :]

    # A key without a value may lack its colon too, as in `{a, b}`.
    separator = " " if text[entry.indicator_end - 1] == ":" else ": "
    end = skip(_SPACES_BEFORE_COMMA, text, old.end)
    return text[: old.start] + separator + new_text + text[end:]


def _comment_of(text: str, entry: YamlEntry) -> str:
    """Return the comments that follow an entry's colon, and its block header or inline value."""
    positions = [skip_properties(text, entry.indicator_end)]
    if entry.value.is_block_scalar:
        positions.append(skip(BLOCK_HEADER, text, content_start(text, entry.value)))
    elif not entry.value.is_block_collection:
        positions.append(entry.value.end)
    return "".join(text[start : skip(_COMMENT, text, start)] for start in dict.fromkeys(positions))


def _rewrite_literal_block(text: str, block: YamlNode, column: int, value: str) -> str:
    """Put another value into a `|` block. The header changes only if the value needs that."""
    header_start = content_start(text, block)
    header_end = skip(BLOCK_HEADER, text, header_start)
    body_start = line_end(text, header_start) + 1

    lines = text[body_start : block.end].split("\n")
    contents = block.text.removesuffix("\n").split("\n")
    pairs = zip(lines, contents, strict=False)
    indent = next(len(line) - len(content) for line, content in pairs if content)

    header = text[header_start:header_end]
    final_breaks = count_final_breaks(value)
    keeps_them_already = "+" in header and final_breaks > 0
    if final_breaks != count_final_breaks(block.text) and not keeps_them_already:
        header = without_chomping(header) + chomping_indicator(value)
    if needs_indent_indicator(value) and without_chomping(header) == "|":
        header = f"|{indent - column}{header[1:]}"

    new_lines = block_lines(value, indent)
    for change in reversed(changed_ranges(block_lines(block.text, indent), new_lines)):
        lines[change.old] = new_lines[change.new]

    new_block = header + text[header_end:body_start] + "\n".join(lines)
    return text[:header_start] + new_block + text[block.end :]


def insert_entry(text: str, parent: YamlNode, place: str | int, value: Any, style: Style) -> str:
    """Add a key at the end of a mapping, or an item at a list's index. `parent` is not empty."""
    key = place if isinstance(place, str) else None
    index = len(parent.entries) if isinstance(place, str) else place
    if parent.style == "flow":
        return _insert_in_flow(text, parent, index, style.flow_entry(key, value))

    start = parent.entries[0].start
    column = column_of(text, start)
    new_entry = "\n".join(style.block_entry(key, value, column))
    if index == 0:
        # The new entry takes over the indentation of the first one, which moves to a new line.
        return text[:start] + new_entry[column:] + "\n" + " " * column + text[start:]

    # Comments that are indented further belong to the entry above them.
    deeper_comments = re.compile(rf"(?:\s*\n {{{column + 1},}}#.*)*")
    previous_end = line_end(text, parent.entries[index - 1].value.end)
    end = skip(deeper_comments, text, previous_end)
    return f"{text[:end]}\n{new_entry}{text[end:]}"


def _insert_in_flow(text: str, parent: YamlNode, index: int, new_entry: str) -> str:
    """Add an entry between brackets. It gets a line of its own if its neighbour has one."""
    neighbour = parent.entries[max(index - 1, 0)]
    start = neighbour.start
    indent = text[line_start(text, start) : start]
    starts_its_line = not indent.strip()
    if index == 0:
        separator = f",\n{indent}" if starts_its_line else ", "
        return text[:start] + new_entry + separator + text[start:]

    end = neighbour.value.end
    if text[end - 1] == ":":
        end = skip(_SPACES, text, end)

    rest = _END_OF_FLOW_LINE.match(text, end)
    if starts_its_line and rest:
        preceding = text[:end]
        following = text[rest.end() :]
        if rest["comma"]:
            return f"{preceding}{rest[0]}\n{indent}{new_entry},{following}"
        is_last = text[next_token(text, end)] != ","
        if is_last:
            return f"{preceding},{rest[0]}\n{indent}{new_entry}{following}"
    return f"{text[:end]}, {new_entry}{text[end:]}"


def remove_entry(text: str, parent: YamlNode, index: int, parent_indicator_end: int | None) -> str:
    """Return the text without an entry.

    `parent_indicator_end` is the position after the colon or the dash that introduces `parent`. It
    is None for the root.
    """
    if parent.style == "flow":
        return _remove_in_flow(text, parent, index)

    entry = parent.entries[index]
    start = line_start(text, entry.start)
    end = line_end(text, entry.value.end)
    follows_dash = bool(text[start : entry.start].strip())  # As in `- name: tail`.

    # A block collection cannot be empty, so the parent becomes a pair of brackets.
    if len(parent.entries) == 1:
        brackets = "{}" if parent.kind == "mapping" else "[]"
        if follows_dash or parent_indicator_end is None:
            return text[: entry.start] + brackets + text[end:]
        position = min(skip_properties(text, parent_indicator_end), start - 1)
        return f"{text[:position]} {brackets}{text[position:start]}{text[end + 1 :]}"

    if not follows_dash:
        return text[:start] + text[end + 1 :]

    # The next entry moves up to the dash, unless a comment is in between.
    next_start = parent.entries[1].start
    if text[end:next_start].strip():
        return text[: entry.start].rstrip(" ") + text[end:]
    return text[: entry.start] + text[next_start:]


def _remove_in_flow(text: str, parent: YamlNode, index: int) -> str:
    """Remove an entry between brackets with its comma, and with its line if it has its own."""
    entry = parent.entries[index]
    start = entry.start
    end = entry.value.end
    following_token = next_token(text, end)
    has_comma = text[following_token] == ","
    if has_comma:
        end = skip(_SPACES, text, following_token + 1)

    starts_its_line = not text[line_start(text, start) : start].strip()
    rest = _END_OF_FLOW_LINE.match(text, end)
    if starts_its_line and rest:
        start = line_start(text, start)
        end = rest.end() + 1
    if has_comma or index == 0:
        return text[:start] + text[end:]

    # The last entry has no comma of its own, so the one before it goes.
    comma = next_token(text, parent.entries[index - 1].value.end)
    gap = text[comma + 1 : start]
    kept_gap = gap if "\n" in gap else ""
    return text[:comma] + kept_gap + text[end:]
