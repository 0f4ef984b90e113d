"""Writes new YAML values in the style of the document that gets them.

`Style.detect` measures how a document indents and quotes. The other methods of `Style` then turn a
value into text, which `yaml_splices` puts into the document.
"""

import math
import re
import statistics
from dataclasses import dataclass
from typing import Any, Self

import yaml

from lab.shippers.fixes.text.yaml_nodes import YamlEntry, YamlNode, column_of

_SAFE_WITHOUT_QUOTES = re.compile(
    r"(?:--)?[A-Za-z_/](?:[\w./@=+*-]|[: ](?=[\w/]))*(?<! )", re.ASCII
)
"""This matches words such as `tail`, `/var/log/*.log` and `--path.data=/state`. Other texts, such
as `5s`, get quotes, so that no version of YAML reads them as a number, a date or an alias."""
_RESERVED_WORDS = {"y", "n", "yes", "no", "on", "off", "true", "false", "null"}


class Verbatim(str):
    """Holds a scalar or an alias that is written exactly as it is."""

    __slots__ = ()


def verbatim_copy(node: YamlNode) -> Any:
    """Return a node's value for writing. Unquoted scalars keep their spelling, such as `0644`."""
    if node.kind == "mapping":
        pairs = [(entry.key, entry.value) for entry in node.entries if entry.key]
        return {verbatim_copy(key): verbatim_copy(value) for key, value in pairs}
    if node.kind == "list":
        return [verbatim_copy(entry.value) for entry in node.entries]
    if node.kind == "alias":
        return Verbatim(f"*{node.anchor}")
    if node.style or "\n" in node.text:
        return node.text
    return Verbatim(node.text) if node.text else None


def has_entries(value: Any) -> bool:
    """Return whether a value is a mapping or a list that is not empty."""
    return isinstance(value, dict | list) and bool(value)


def fits_block(value: Any) -> bool:
    """Return whether a literal block, which starts with `|`, can hold this value."""
    if not isinstance(value, str) or not value.strip():
        return False
    return value.replace("\n", "").replace("\t", "").isprintable()


def count_final_breaks(value: str) -> int:
    """Return the number of line breaks at the end of a text."""
    return len(value) - len(value.rstrip("\n"))


def chomping_indicator(value: str) -> str:
    """Return the sign after a block's `|` that keeps exactly the final line breaks of this text."""
    final_breaks = count_final_breaks(value)
    if final_breaks == 0:
        return "-"
    return "" if final_breaks == 1 else "+"


def without_chomping(header: str) -> str:
    """Return the header of a block without its chomping indicator: `|2` for `|2-`."""
    return header.replace("+", "").replace("-", "")


def needs_indent_indicator(value: str) -> bool:
    """Return whether a parser cannot infer a block's indentation from this text's first line."""
    return value.lstrip("\n").startswith((" ", "\t"))


def block_lines(value: str, indent: int) -> list[str]:
    """Return the lines of a literal block below its header."""
    return [" " * indent + line if line else "" for line in value.removesuffix("\n").split("\n")]


@dataclass(frozen=True, slots=True)
class Style:
    """Describes how a document is written, and writes values in the same way.

    Args:
        indent: the indentation of a mapping below its key.
        list_indent: the indentation of a list's dashes below its key, which may be 0.
        item_indent: the distance from a dash to its item.
        is_json: whether all texts have double quotes.
        uses_blocks: whether a text with several lines becomes a literal block.
    """

    indent: int = 2
    list_indent: int = 2
    item_indent: int = 2
    is_json: bool = False
    uses_blocks: bool = True

    @classmethod
    def detect(cls, text: str, root: YamlNode, *, uses_blocks: bool) -> Self:
        """Return the style that most of a document has."""
        collections = [node for node in root.walk() if node.is_block_collection]
        entries = [entry for collection in collections for entry in collection.entries]

        indent = _most_common(_indents_below_keys(text, entries, "mapping"), default=2)
        list_indent = _most_common(_indents_below_keys(text, entries, "list"), default=indent)
        items = [entry for entry in entries if _is_item_beside_dash(text, entry)]
        item_indent = _most_common([item.value.start - item.start for item in items], default=2)

        first_key = root.entries[0].key if root.entries else None
        is_json = root.is_flow and first_key is not None and first_key.style == '"'
        return cls(indent, list_indent, item_indent, is_json, uses_blocks)

    def writes_as_block(self, value: Any) -> bool:
        """Return whether a value becomes a literal block, which starts with `|`."""
        return self.uses_blocks and fits_block(value) and "\n" in value

    def inline(self, value: Any, *, in_flow: bool = False, old_style: str = "") -> str:
        """Return a value on one line. `old_style` is the style of the node that it replaces."""
        if isinstance(value, dict):
            return "{" + ", ".join(self.flow_entry(key, item) for key, item in value.items()) + "}"
        if isinstance(value, list):
            return "[" + ", ".join(self.flow_entry(None, item) for item in value) + "]"
        if isinstance(value, Verbatim):
            return value
        if isinstance(value, str):
            return self._quote_if_needed(value, old_style, in_flow=in_flow)
        return str(yaml.safe_dump(value)).partition("\n")[0]

    def _quote_if_needed(self, value: str, old_style: str, *, in_flow: bool) -> str:
        if self.is_json:
            quote = '"'
        elif old_style in ("'", '"'):
            quote = old_style
        elif _needs_no_quotes(value) and not (in_flow and ":" in value):
            return value
        else:
            # Single quotes need no backslashes, which would break {{ include "name" . }}.
            quote = "'" if '"' in value or "\\" in value else '"'

        if quote == "'" and value.isprintable():
            return "'" + value.replace("'", "''") + "'"
        double_quoted = yaml.safe_dump(value, default_style='"', allow_unicode=True, width=math.inf)
        return str(double_quoted).rstrip("\n")

    def flow_entry(self, key: str | None, value: Any) -> str:
        """Return an entry of a collection in brackets. The key is None for an item of a list."""
        value_text = self.inline(value, in_flow=True)
        if key is None:
            return value_text
        return f"{self.inline(key, in_flow=True)}: {value_text}"

    def block_entry(self, key: str | None, value: Any, column: int) -> list[str]:
        """Return the lines of an entry that starts in a column. A list's item has no key."""
        first_line, *further_lines = self.value_lines(value, column, in_list=key is None)
        start = "-" if key is None else f"{self.inline(key)}:"
        return [" " * column + start + first_line, *further_lines]

    def block_collection(self, collection: dict[str, Any] | list[Any], column: int) -> list[str]:
        """Return the lines of a collection whose keys or dashes are in a column."""
        lines = []
        if isinstance(collection, dict):
            for key, value in collection.items():
                lines += self.block_entry(key, value, column)
        else:
            for item in collection:
                lines += self.block_entry(None, item, column)
        return lines

    def value_lines(
        self, value: Any, column: int, *, in_list: bool, block_indent_min: int = 0
    ) -> list[str]:
        """Return the rest of the line after an entry's colon or dash, and the lines below it.

        For the mapping `{"a": 1}` in column 0, the result is `["", "  a: 1"]` after a colon, and
        `[" a: 1"]` after a dash.
        """
        if has_entries(value):
            if in_list:
                first_line, *further_lines = self.block_collection(value, column + self.item_indent)
                return [first_line[column + 1 :], *further_lines]
            step = self.indent if isinstance(value, dict) else self.list_indent
            return ["", *self.block_collection(value, column + step)]

        space = " " * (self.item_indent - 1) if in_list else " "
        if self.writes_as_block(value):
            indent = max(column + self.indent, block_indent_min)
            indent_indicator = str(indent - column) if needs_indent_indicator(value) else ""
            header = f"|{indent_indicator}{chomping_indicator(value)}"
            return [space + header, *block_lines(value, indent)]
        return [space + self.inline(value)]


def _needs_no_quotes(value: str) -> bool:
    return bool(_SAFE_WITHOUT_QUOTES.fullmatch(value)) and value.lower() not in _RESERVED_WORDS


def _is_item_beside_dash(text: str, entry: YamlEntry) -> bool:
    gap = text[entry.indicator_end : entry.value.start]
    return not entry.key and not entry.value.is_omitted and not gap.strip(" ")


def _indents_below_keys(text: str, entries: list[YamlEntry], kind: str) -> list[int]:
    """Return by how many columns each block mapping, or each block list, is indented."""
    indents = []
    for entry in entries:
        value = entry.value
        if entry.key and value.is_block_collection and value.kind == kind:
            indents.append(column_of(text, value.entries[0].start) - column_of(text, entry.start))
    return indents


def _most_common(numbers: list[int], *, default: int) -> int:
    return statistics.mode(numbers) if numbers else default
