"""Replaces, inserts or removes one entry of a YAML collection by cutting and joining the text.

Each operation has two forms: for a *block* collection, which is laid out by indentation, and for a
*flow* collection, which is in brackets (see `yaml_flow_splices`). The text must have Unix line ends
and a final line break. No result is checked here: `yaml_text` parses each one again.
"""

import re
from typing import Any

from lab.shippers.fixes.text.yaml_flow_splices import (
    insert_in_flow,
    remove_in_flow,
    replace_in_flow,
)
from lab.shippers.fixes.text.yaml_literals import fits_literal, rewrite_literal
from lab.shippers.fixes.text.yaml_nodes import (
    BLOCK_HEADER,
    YamlEntry,
    YamlNode,
    column_of,
    content_start,
    line_end,
    line_start,
    skip,
    skip_properties,
    starts_its_line,
)
from lab.shippers.fixes.text.yaml_style import Style, has_entries

_COMMENT = re.compile(r"[ \t]+#.*")
_COMMENT_BELOW = re.compile(r"\s*\n(?P<indent> *)#")


def replace_value(text: str, parent: YamlNode, entry: YamlEntry, value: Any, style: Style) -> str:
    """Return the text with another value in an entry. Its anchor, quotes and comment are kept.

    For example, `size: &limit "1G"  # per node` becomes `size: &limit "2G"  # per node`.
    """
    if parent.is_flow:
        return replace_in_flow(text, entry, value, style)

    old = entry.value
    was_literal = old.style == "|" and bool(old.scalar_value.strip())
    stays_literal = was_literal and style.uses_literals and fits_literal(value)
    if stays_literal:
        return rewrite_literal(text, old, column_of(text, entry.start), value)

    was_inline = not (old.is_omitted or old.is_block_collection or old.is_block_scalar)
    needs_own_lines = has_entries(value) or style.writes_as_literal(value)
    if was_inline and not needs_own_lines:
        new_text = old.anchor_prefix + style.inline(value, old_quote=old.style)
        return text[: old.start] + new_text + text[old.end :]
    return _replace_lines(text, entry, value, style)


def _replace_lines(text: str, entry: YamlEntry, value: Any, style: Style) -> str:
    """Replace everything after an entry's colon or dash, for a value that changes its layout."""
    old = entry.value
    end = line_end(text, old.end)

    # A new `|` block would swallow a comment below it that is indented as far as its own lines.
    comment_below = _COMMENT_BELOW.match(text, end)
    literal_indent_min = len(comment_below["indent"]) + 1 if comment_below else 0
    rest_of_line, lines_below = style.value_lines(
        value,
        column_of(text, entry.start),
        in_list=not entry.key,
        literal_indent_min=literal_indent_min,
    )

    # In `- &name key: 1`, the anchor would belong to the key and not to the whole item.
    is_collection_after_dash = not entry.key and has_entries(value)
    if old.anchor_prefix and not is_collection_after_dash:
        rest_of_line = f" &{old.anchor}{rest_of_line}"
    rest_of_line += _comment_of(text, entry)
    return text[: entry.indicator_end] + "\n".join([rest_of_line, *lines_below]) + text[end:]


def _comment_of(text: str, entry: YamlEntry) -> str:
    """Return the comments of an entry that its new value must keep."""
    value = entry.value
    after_colon = skip_properties(text, entry.indicator_end)  # key:  # comment
    if value.is_block_collection:
        return _comment_at(text, after_colon)

    if value.is_block_scalar:
        after_value = skip(BLOCK_HEADER, text, content_start(text, value))  # key: |  # comment
    else:
        after_value = value.end  # key: 1  # comment
    if after_value == after_colon:
        return _comment_at(text, after_colon)
    return _comment_at(text, after_colon) + _comment_at(text, after_value)


def _comment_at(text: str, position: int) -> str:
    return text[position : skip(_COMMENT, text, position)]


def insert_entry(text: str, parent: YamlNode, key: str | int, value: Any, style: Style) -> str:
    """Add a key at the end of a mapping, or an item at an index of a list.

    `key` is the mapping's new key or the list's index. The parent must already have entries.
    """
    mapping_key = key if isinstance(key, str) else None
    index = len(parent.entries) if isinstance(key, str) else key
    if parent.is_flow:
        return insert_in_flow(text, parent, index, style.flow_entry(mapping_key, value))

    start = parent.entries[0].start
    column = column_of(text, start)
    new_entry = "\n".join(style.block_entry(mapping_key, value, column))
    if index == 0:
        # The new entry takes over the indentation of the first one, which moves to a new line.
        return text[:start] + new_entry[column:] + "\n" + " " * column + text[start:]

    end = _skip_deeper_comments(text, line_end(text, parent.entries[index - 1].value.end), column)
    return f"{text[:end]}\n{new_entry}{text[end:]}"


def _skip_deeper_comments(text: str, position: int, column: int) -> int:
    """Skip the comments that are indented beyond a column, which belong to the entry above them."""
    while (comment := _COMMENT_BELOW.match(text, position)) and len(comment["indent"]) > column:
        position = line_end(text, comment.end())
    return position


def remove_entry(text: str, parent: YamlNode, index: int, holder: YamlEntry | None) -> str:
    """Remove an entry of `parent`, which is the value of `holder`, or else the document's root."""
    if parent.is_flow:
        return remove_in_flow(text, parent, index)
    if len(parent.entries) == 1:
        return _empty_collection(text, parent, holder)

    entry = parent.entries[index]
    end = line_end(text, entry.value.end)
    if starts_its_line(text, entry.start):
        return text[: line_start(text, entry.start)] + text[end + 1 :]

    # The entry follows a dash, as in `- name: tail`. The next entry moves up to that dash, unless
    # a comment is in between.
    next_start = parent.entries[1].start
    if text[end:next_start].strip():
        return text[: entry.start].rstrip(" ") + text[end:]
    return text[: entry.start] + text[next_start:]


def _empty_collection(text: str, collection: YamlNode, holder: YamlEntry | None) -> str:
    """Replace a block collection's only entry by brackets, since YAML would otherwise read null.

    For example, removing `team` gives:

        labels:  # comment    ->    labels: {}  # comment
          team: logs
    """
    entry = collection.entries[0]
    end = line_end(text, entry.value.end)
    brackets = "{}" if collection.kind == "mapping" else "[]"
    if holder is None or not starts_its_line(text, entry.start):
        return text[: entry.start] + brackets + text[end:]

    # The brackets follow the holder's anchor or tag, but must stay above the line that is removed.
    entry_line = line_start(text, entry.start)
    position = min(skip_properties(text, holder.indicator_end), entry_line - 1)
    comments = text[position:entry_line]
    return text[:position] + " " + brackets + comments + text[end + 1 :]
