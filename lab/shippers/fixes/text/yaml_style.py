"""Writes new YAML values in the style of the document that gets them."""

import math
import re
from collections import Counter
from dataclasses import dataclass
from typing import Any, Self

import yaml

from lab.shippers.fixes.text.yaml_nodes import Node, column

_PLAIN = re.compile(r"(?:--)?[A-Za-z_/](?:[\w./@=+*-]|[: ](?=[\w/]))*(?<! )", re.ASCII)
"""Other texts get quotes, so that no version of YAML reads them as a number, a date or an alias."""
_RESERVED = {"y", "n", "yes", "no", "on", "off", "true", "false", "null"}


class Verbatim(str):
    """Holds a scalar or an alias that is written exactly as it is."""

    __slots__ = ()


def verbatim(node: Node) -> Any:
    """Return a copy of a value for writing. Its unquoted scalars keep their spelling, such as `0644` or `on`."""
    if node.kind == "mapping":
        return {verbatim(entry.key): verbatim(entry.value) for entry in node.entries if entry.key}
    if node.kind == "list":
        return [verbatim(entry.value) for entry in node.entries]
    if node.kind == "alias":
        return Verbatim(f"*{node.anchor}")
    if node.style or "\n" in node.text:
        return node.text
    return Verbatim(node.text) if node.text else None


def fits_block(value: Any) -> bool:
    """Return whether a literal block can hold this value."""
    return isinstance(value, str) and bool(value.strip()) and value.replace("\n", "").replace("\t", "").isprintable()


def final_breaks(value: str) -> int:
    """Return the number of line breaks at the end of a text."""
    return len(value) - len(value.rstrip("\n"))


def chomping(value: str) -> str:
    """Return the indicator with which a block keeps exactly the final line breaks of this text."""
    return ("-", "", "+")[min(final_breaks(value), 2)]


def needs_indent_indicator(value: str) -> bool:
    """Return whether a parser cannot infer the indentation of a block from the first line of this text."""
    return value.lstrip("\n").startswith((" ", "\t"))


def block_lines(value: str, indent: int) -> list[str]:
    """Return the lines of a literal block below its header."""
    return [" " * indent + line if line else "" for line in value.removesuffix("\n").split("\n")]


@dataclass(frozen=True, slots=True)
class Style:
    """Describes how a document is written.

    Args:
        indent: the indentation of a mapping below its key.
        list_indent: the indentation of a list's dashes below its key, which may be 0.
        item_indent: the distance from a dash to its item.
        is_json: whether all texts have double quotes.
        blocks: whether a text with several lines becomes a literal block.
    """

    indent: int = 2
    list_indent: int = 2
    item_indent: int = 2
    is_json: bool = False
    blocks: bool = True

    @classmethod
    def of(cls, text: str, root: Node, *, blocks: bool) -> Self:
        """Return the style that most of a document has."""
        counts: dict[str, Counter[int]] = {"mapping": Counter(), "list": Counter(), "item": Counter()}
        for entry in (entry for node in root.walk() if node.is_block_collection for entry in node.entries):
            value = entry.value
            if entry.key and value.is_block_collection:
                counts[value.kind][column(text, value.entries[0].start) - column(text, entry.start)] += 1
            elif not entry.key and value.start < value.end and not text[entry.lead : value.start].strip(" "):
                counts["item"][value.start - entry.start] += 1
        usual = {kind: count.most_common(1)[0][0] for kind, count in counts.items() if count}
        is_json = root.style == "flow" and any(entry.key and entry.key.style == '"' for entry in root.entries[:1])
        indent = usual.get("mapping", 2)
        return cls(indent, usual.get("list", indent), usual.get("item", 2), is_json, blocks)

    def inline(self, value: Any, *, in_brackets: bool = False, quote: str = "") -> str:
        """Return a value on one line. `quote` is the style of the scalar that it replaces."""
        if isinstance(value, dict):
            return "{" + ", ".join(self.flow_entry(key, item) for key, item in value.items()) + "}"
        if isinstance(value, list):
            return "[" + ", ".join(self.flow_entry(None, item) for item in value) + "]"
        if isinstance(value, Verbatim):
            return value
        if not isinstance(value, str):
            return str(yaml.safe_dump(value)).partition("\n")[0]
        return self._quoted_if_needed(value, quote, in_brackets=in_brackets)

    def _quoted_if_needed(self, value: str, quote: str, *, in_brackets: bool) -> str:
        quote = '"' if self.is_json else quote if quote in ("'", '"') else ""
        if not quote and _PLAIN.fullmatch(value) and value.lower() not in _RESERVED and not (in_brackets and ":" in value):
            return value
        # Single quotes need no backslashes, which would break a Go template such as {{ include "name" . }}.
        if value.isprintable() and (quote == "'" or (not quote and ('"' in value or "\\" in value))):
            return "'" + value.replace("'", "''") + "'"
        return str(yaml.safe_dump(value, default_style='"', allow_unicode=True, width=math.inf)).rstrip("\n")

    def flow_entry(self, key: str | None, value: Any) -> str:
        """Return an entry of a collection in brackets. An item of a list has no key."""
        return ("" if key is None else f"{self.inline(key, in_brackets=True)}: ") + self.inline(value, in_brackets=True)

    def block_entry(self, key: str | None, value: Any, at: int) -> list[str]:
        """Return the lines of an entry whose key or dash is in the column `at`."""
        first, *rest = self.after_lead(value, at, in_list=key is None)
        return [" " * at + ("-" if key is None else f"{self.inline(key)}:") + first, *rest]

    def block_collection(self, value: dict[str, Any] | list[Any], at: int) -> list[str]:
        """Return the lines of a collection whose keys or dashes are in the column `at`."""
        entries: list[tuple[str | None, Any]] = [*value.items()] if isinstance(value, dict) else [(None, item) for item in value]
        return [line for key, item in entries for line in self.block_entry(key, item, at)]

    def after_lead(self, value: Any, at: int, *, in_list: bool, block_indent_min: int = 0) -> list[str]:
        """Return the rest of the line after the colon or the dash of an entry in the column `at`, and the lines below it."""
        if isinstance(value, dict | list) and value:
            if not in_list:
                return ["", *self.block_collection(value, at + (self.indent if isinstance(value, dict) else self.list_indent))]
            first, *rest = self.block_collection(value, at + self.item_indent)
            return [first[at + 1 :], *rest]
        space = " " * (self.item_indent - 1 if in_list else 1)
        if self.blocks and fits_block(value) and "\n" in value:
            indent = max(at + self.indent, block_indent_min)
            return [f"{space}|{indent - at if needs_indent_indicator(value) else ''}{chomping(value)}", *block_lines(value, indent)]
        return [space + self.inline(value)]
