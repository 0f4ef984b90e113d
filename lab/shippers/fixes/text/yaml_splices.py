"""Replaces, inserts or removes one entry of a YAML collection by cutting and joining the text.

Each operation has two forms: for a *block* collection, which is laid out by indentation, and for a
*flow* collection, which is in brackets (see `yaml_flow_splices`). The text must have Unix line ends
and a final line break. No result is checked here: `yaml_text` parses each one again.
"""

import re
from typing import Any

from lab.shippers.fixes.text.tree_diff import changed_ranges
from lab.shippers.fixes.text.yaml_flow_splices import (
    insert_in_flow,
    remove_in_flow,
    replace_in_flow,
)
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
_COMMENT_BELOW = re.compile(r"\s*\n(?P<indent> *)#")


def replace_value(text: str, parent: YamlNode, entry: YamlEntry, value: Any, style: Style) -> str:
    """Return the text with another value in an entry. Its anchor, quotes and comment are kept.

    For example, `size: &limit "1G"  # per node` becomes `size: &limit "2G"  # per node`.
    """
    if parent.is_flow:
        return replace_in_flow(text, entry, value, style)

    old = entry.value
    column = column_of(text, entry.start)
    if old.style == "|" and old.text.strip() and style.uses_blocks and fits_block(value):
        return _rewrite_literal_block(text, old, column, value)

    was_inline = not (old.is_omitted or old.is_block_collection or old.is_block_scalar)
    if was_inline and not has_entries(value) and not style.writes_as_block(value):
        new_text = old.anchor_prefix + style.inline(value, old_style=old.style)
        return text[: old.start] + new_text + text[old.end :]
    return _replace_lines(text, entry, value, style)


def _replace_lines(text: str, entry: YamlEntry, value: Any, style: Style) -> str:
    """Replace everything after an entry's colon or dash, for a value that changes its layout."""
    old = entry.value
    end = line_end(text, old.end)

    # A new `|` block would swallow a comment below it that is indented as far as its own lines.
    comment_below = _COMMENT_BELOW.match(text, end)
    block_indent_min = len(comment_below["indent"]) + 1 if comment_below else 0
    first_line, *further_lines = style.value_lines(
        value,
        column_of(text, entry.start),
        in_list=not entry.key,
        block_indent_min=block_indent_min,
    )

    # In `- &name key: 1`, the anchor would belong to the key and not to the whole item.
    is_collection_after_dash = not entry.key and has_entries(value)
    if old.anchor_prefix and not is_collection_after_dash:
        first_line = f" &{old.anchor}{first_line}"
    first_line += _comment_of(text, entry)
    return text[: entry.indicator_end] + "\n".join([first_line, *further_lines]) + text[end:]


def _comment_of(text: str, entry: YamlEntry) -> str:
    """Return the comments of an entry that its new value must keep, as in `key: 1  # comment`."""
    positions = [skip_properties(text, entry.indicator_end)]
    if entry.value.is_block_scalar:
        positions.append(skip(BLOCK_HEADER, text, content_start(text, entry.value)))
    elif not entry.value.is_block_collection:
        positions.append(entry.value.end)
    return "".join(text[start : skip(_COMMENT, text, start)] for start in dict.fromkeys(positions))


def _rewrite_literal_block(text: str, block: YamlNode, column: int, value: str) -> str:
    """Put another value into a `|` block, and touch only the lines that differ."""
    header_start = content_start(text, block)
    header_end = skip(BLOCK_HEADER, text, header_start)
    body_start = line_end(text, header_start) + 1

    # The block's indentation is what a written line has in addition to its parsed content.
    lines = text[body_start : block.end].split("\n")
    pairs = zip(lines, block.text.split("\n"), strict=False)
    indent = next(len(line) - len(content) for line, content in pairs if content)

    new_lines = block_lines(value, indent)
    for change in reversed(changed_ranges(block_lines(block.text, indent), new_lines)):
        lines[change.old] = new_lines[change.new]

    header = _adapt_header(text[header_start:header_end], block.text, value, indent - column)
    new_block = header + text[header_end:body_start] + "\n".join(lines)
    return text[:header_start] + new_block + text[block.end :]


def _adapt_header(header: str, old_value: str, new_value: str, indent: int) -> str:
    """Change a block's header only if it must: `|` becomes `|-` if the final line break is gone."""
    final_breaks = count_final_breaks(new_value)
    keeps_final_breaks = "+" in header and final_breaks > 0
    if final_breaks != count_final_breaks(old_value) and not keeps_final_breaks:
        header = without_chomping(header) + chomping_indicator(new_value)
    if needs_indent_indicator(new_value) and without_chomping(header) == "|":
        header = f"|{indent}{header[1:]}"
    return header


def insert_entry(text: str, parent: YamlNode, key: str | int, value: Any, style: Style) -> str:
    """Add a key at the end of a mapping, or an item at an index of a list. Neither may be empty."""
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

    # Comments that are indented further belong to the entry above them.
    deeper_comments = re.compile(rf"(?:\s*\n {{{column + 1},}}#.*)*")
    previous_end = line_end(text, parent.entries[index - 1].value.end)
    end = skip(deeper_comments, text, previous_end)
    return f"{text[:end]}\n{new_entry}{text[end:]}"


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

    start = line_start(text, entry.start)
    after_colon = min(skip_properties(text, holder.indicator_end), start - 1)
    return f"{text[:after_colon]} {brackets}{text[after_colon:start]}{text[end + 1 :]}"
