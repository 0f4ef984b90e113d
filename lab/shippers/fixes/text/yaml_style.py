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

from lab.shippers.fixes.text.yaml_literals import fits_literal, literal_header, literal_lines
from lab.shippers.fixes.text.yaml_nodes import YamlEntry, YamlNode, column_of

_SAFE_WITHOUT_QUOTES = re.compile(
    r"""
    (?:--)?[A-Za-z_/]   # It starts like a word, a path or a long option.
    (?:[\w./@=+*-]
      |[: ](?=[\w/])    # A colon or a space is safe only before a word, as in `kafka:9092`.
    )*
    """,
    re.ASCII | re.VERBOSE,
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

    is_quoted_or_multiline = bool(node.style) or "\n" in node.scalar_value
    if is_quoted_or_multiline:
        return node.scalar_value
    return Verbatim(node.scalar_value) if node.scalar_value else None  # An empty scalar is null.


def has_entries(value: Any) -> bool:
    """Return whether a value is a mapping or a list that is not empty."""
    return isinstance(value, dict | list) and bool(value)


@dataclass(frozen=True, slots=True)
class Style:
    """Describes how a document is written, and writes values in the same way.

    Args:
        indent: the indentation of a mapping below its key.
        list_indent: the indentation of a list's dashes below its key, which may be 0.
        item_indent: the distance from a dash to its item.
        is_json: whether all texts have double quotes.
        uses_literals: whether a text with several lines becomes a literal block.
    """

    indent: int = 2
    list_indent: int = 2
    item_indent: int = 2
    is_json: bool = False
    uses_literals: bool = True

    @classmethod
    def detect(cls, text: str, root: YamlNode, *, uses_literals: bool) -> Self:
        """Return the style that most of a document has."""
        collections = [node for node in root.walk() if node.is_block_collection]
        entries = [entry for collection in collections for entry in collection.entries]

        indent = _most_common(_indents_below_keys(text, entries, "mapping"), default=2)
        list_indent = _most_common(_indents_below_keys(text, entries, "list"), default=indent)
        items = [entry for entry in entries if _is_item_beside_dash(text, entry)]
        item_indent = _most_common([item.value.start - item.start for item in items], default=2)

        first_key = root.entries[0].key if root.entries else None
        is_json = root.is_flow and first_key is not None and first_key.style == '"'
        return cls(indent, list_indent, item_indent, is_json, uses_literals)

    def writes_as_literal(self, value: Any) -> bool:
        """Return whether a value becomes a literal block, which starts with `|`."""
        return self.uses_literals and fits_literal(value) and "\n" in value

    def inline(self, value: Any, *, in_flow: bool = False, old_quote: str = "") -> str:
        """Return a value on one line. A text keeps the `old_quote` of the one that it replaces."""
        if isinstance(value, dict):
            return "{" + ", ".join(self.flow_entry(key, item) for key, item in value.items()) + "}"
        if isinstance(value, list):
            return "[" + ", ".join(self.flow_entry(None, item) for item in value) + "]"
        if isinstance(value, Verbatim):
            return value
        if isinstance(value, str):
            return _quoted(value, self._choose_quote(value, old_quote, in_flow=in_flow))
        first_line, *_ = str(yaml.safe_dump(value)).split("\n")  # The end marker `...` follows.
        return first_line

    def _choose_quote(self, value: str, old_quote: str, *, in_flow: bool) -> str:
        """Return the quotation mark for a text, or "" if it needs none."""
        if self.is_json:
            return '"'
        if old_quote in ("'", '"'):
            return old_quote
        if _needs_no_quotes(value) and not (in_flow and ":" in value):
            return ""
        # Single quotes need no backslashes, which would break {{ include "name" . }}.
        return "'" if '"' in value or "\\" in value else '"'

    def flow_entry(self, key: str | None, value: Any) -> str:
        """Return an entry of a collection in brackets. The key is None for an item of a list."""
        value_text = self.inline(value, in_flow=True)
        if key is None:
            return value_text
        return f"{self.inline(key, in_flow=True)}: {value_text}"

    def block_entry(self, key: str | None, value: Any, column: int) -> list[str]:
        """Return the lines of an entry that starts in a column. A list's item has no key."""
        rest_of_line, lines_below = self.value_lines(value, column, in_list=key is None)
        start = "-" if key is None else f"{self.inline(key)}:"
        return [" " * column + start + rest_of_line, *lines_below]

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
        self, value: Any, column: int, *, in_list: bool, literal_indent_min: int = 0
    ) -> tuple[str, list[str]]:
        """Return the rest of the line after an entry's colon or dash, and the lines below it.

        For the mapping `{"a": 1}` in column 0, the result is `("", ["  a: 1"])` after a colon, and
        `(" a: 1", [])` after a dash. A literal block is indented by at least `literal_indent_min`.
        """
        if has_entries(value) and in_list:
            first_line, *lines_below = self.block_collection(value, column + self.item_indent)
            after_dash = column + 1  # The dash takes the place of the first line's indentation.
            return first_line[after_dash:], lines_below
        if has_entries(value):
            step = self.indent if isinstance(value, dict) else self.list_indent
            return "", self.block_collection(value, column + step)

        space = " " * (self.item_indent - 1) if in_list else " "
        if self.writes_as_literal(value):
            indent = max(column + self.indent, literal_indent_min)
            return space + literal_header(value, indent - column), literal_lines(value, indent)
        return space + self.inline(value), []


def _quoted(value: str, quote: str) -> str:
    if not quote:
        return value
    if quote == "'" and value.isprintable():  # Other characters need the escapes of double quotes.
        return "'" + value.replace("'", "''") + "'"
    double_quoted = yaml.safe_dump(value, default_style='"', allow_unicode=True, width=math.inf)
    return str(double_quoted).rstrip("\n")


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
