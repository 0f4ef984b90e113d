"""Replaces, inserts or removes one entry in a YAML text that has Unix line ends and a final line break."""

import re
from typing import Any

from lab.shippers.fixes.text.trees import changed_ranges
from lab.shippers.fixes.text.yaml_nodes import (
    BLOCK_HEADER,
    Entry,
    Node,
    after,
    after_properties,
    column,
    content_start,
    line_end,
    line_start,
    next_token,
)
from lab.shippers.fixes.text.yaml_style import Style, block_lines, chomping, final_breaks, fits_block, needs_indent_indicator

_COMMENT = re.compile(r"[ \t]+#.*")
_SPACES = re.compile(r"[ \t]*")
_SPACES_BEFORE_COMMA = re.compile(r" +(?=,)")
_NEXT_COMMENT = re.compile(r"\s*\n( *)#")
_REST_OF_FLOW_LINE = re.compile(r"[ \t]*(,?)[ \t]*(?:#.*)?(?=\n)")


def replace_value(text: str, parent: Node, entry: Entry, value: Any, style: Style) -> str:
    """Return the text with another value in an entry."""
    old = entry.value
    anchor = f"&{old.anchor} " if old.anchor and old.kind != "alias" else ""
    if parent.style:
        lead = "" if old.start < old.end else " " if text[entry.lead - 1] == ":" else ": "
        end = after(_SPACES_BEFORE_COMMA, text, old.end) if lead else old.end
        return text[: old.start] + lead + anchor + style.inline(value, in_brackets=True, quote=old.style) + text[end:]
    at, end = column(text, entry.start), line_end(text, old.end)
    if old.style == "|" and style.blocks and fits_block(value) and old.text.strip():
        return _change_block(text, old, at, value)
    # A block would swallow a comment below it that is indented as far as its own lines.
    below = _NEXT_COMMENT.match(text, end)
    first, *rest = style.after_lead(value, at, in_list=not entry.key, block_indent_min=len(below[1]) + 1 if below else 0)
    is_collection = isinstance(value, dict | list) and bool(value)
    if not rest and not is_collection and old.start < old.end and not old.is_block_collection and not old.is_block_scalar:
        return text[: old.start] + anchor + style.inline(value, quote=old.style) + text[old.end :]
    if anchor and (entry.key or not is_collection):
        first = f" {anchor.strip()}{first}"
    return text[: entry.lead] + "\n".join([first + _comment_of(text, entry), *rest]) + text[end:]


def _comment_of(text: str, entry: Entry) -> str:
    """Return the comment after an entry's colon, block header or value."""
    places = [after_properties(text, entry.lead)]
    if entry.value.is_block_scalar:
        places.append(after(BLOCK_HEADER, text, content_start(text, entry.value)))
    elif not entry.value.is_block_collection:
        places.append(entry.value.end)
    return "".join(text[place : after(_COMMENT, text, place)] for place in dict.fromkeys(places))


def _change_block(text: str, old: Node, at: int, value: str) -> str:
    """Return the text with another value in a literal block. Its header changes only if the value needs that."""
    start = content_start(text, old)
    header_end, body = after(BLOCK_HEADER, text, start), line_end(text, start) + 1
    header, lines, old_lines = text[start:header_end], text[body : old.end].split("\n"), old.text.removesuffix("\n").split("\n")
    indent = next(len(line) - len(content) for line, content in zip(lines, old_lines, strict=False) if content)
    if final_breaks(value) != final_breaks(old.text) and not ("+" in header and final_breaks(value)):
        header = header.replace("+", "").replace("-", "") + chomping(value)
    if needs_indent_indicator(value) and not header.strip("|+-"):
        header = f"|{indent - at}{header[1:]}"
    new_lines = block_lines(value, indent)
    for first, last, new_first, new_last in reversed(changed_ranges(block_lines(old.text, indent), new_lines)):
        lines[first:last] = new_lines[new_first:new_last]
    return text[:start] + header + text[header_end:body] + "\n".join(lines) + text[old.end :]


def insert_entry(text: str, parent: Node, place: str | int, value: Any, style: Style) -> str:
    """Return the text with a new key at the end of a mapping, or a new item at an index of a list. The collection is not empty."""
    key, index = (place, len(parent.entries)) if isinstance(place, str) else (None, place)
    if parent.style:
        return _insert_in_brackets(text, parent, index, style.flow_entry(key, value))
    start = parent.entries[0].start
    at = column(text, start)
    lines = "\n".join(style.block_entry(key, value, at))
    if index == 0:
        return f"{text[:start]}{lines[at:]}\n{' ' * at}{text[start:]}"
    # Comments that are indented further belong to the entry above them.
    end = after(re.compile(rf"(?:\s*\n {{{at + 1},}}#.*)*"), text, line_end(text, parent.entries[index - 1].value.end))
    return f"{text[:end]}\n{lines}{text[end:]}"


def _insert_in_brackets(text: str, parent: Node, index: int, new: str) -> str:
    neighbour = parent.entries[max(index - 1, 0)]
    start, end = neighbour.start, neighbour.value.end
    indent = text[line_start(text, start) : start]
    if index == 0:
        return text[:start] + new + (", " if indent.strip() else f",\n{indent}") + text[start:]
    end = after(_SPACES, text, end) if text[end - 1] == ":" else end
    rest = _REST_OF_FLOW_LINE.match(text, end)
    if indent.strip() or not rest or (not rest[1] and text[next_token(text, end)] == ","):
        return f"{text[:end]}, {new}{text[end:]}"
    return f"{text[:end]}{'' if rest[1] else ','}{rest[0]}\n{indent}{new}{rest[1]}{text[rest.end() :]}"


def remove_entry(text: str, parent: Node, index: int, lead: int | None) -> str:
    """Return the text without an entry. `lead` is the position after the colon or the dash of `parent`, unless that is the root."""
    if parent.style:
        return _remove_in_brackets(text, parent, index)
    entry = parent.entries[index]
    start, end = line_start(text, entry.start), line_end(text, entry.value.end)
    follows_dash = bool(text[start : entry.start].strip())
    if len(parent.entries) == 1:
        empty = "{}" if parent.kind == "mapping" else "[]"
        if follows_dash or lead is None:
            return text[: entry.start] + empty + text[end:]
        lead = min(after_properties(text, lead), start - 1)
        return f"{text[:lead]} {empty}{text[lead:start]}{text[end + 1 :]}"
    if not follows_dash:
        return text[:start] + text[end + 1 :]
    following = parent.entries[1].start
    return text[: entry.start].rstrip(" ") + text[end:] if text[end:following].strip() else text[: entry.start] + text[following:]


def _remove_in_brackets(text: str, parent: Node, index: int) -> str:
    entry = parent.entries[index]
    start, end = entry.start, entry.value.end
    comma = next_token(text, end)
    has_comma = text[comma] == ","
    end = after(_SPACES, text, comma + 1) if has_comma else end
    if not text[line_start(text, start) : start].strip() and (rest := _REST_OF_FLOW_LINE.match(text, end)):
        start, end = line_start(text, start), rest.end() + 1
    if has_comma or index == 0:
        return text[:start] + text[end:]
    comma = next_token(text, parent.entries[index - 1].value.end)
    between = text[comma + 1 : start]
    return text[:comma] + (between if "\n" in between else "") + text[end:]
