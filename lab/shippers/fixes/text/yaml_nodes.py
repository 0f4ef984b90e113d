"""Finds where each value of a YAML text starts and ends. A composer cannot tell this, because it replaces an alias by its target."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, Literal

import yaml

_Loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
_GAP = re.compile(r"(?:\s|#.*)*+")
# Python 3.11.2 of Debian 12 keeps the text of a failed last repetition of `(?:...)*+`, so this pattern has an atomic group.
_PROPERTIES = re.compile(r"(?>(?:(?:\s|#.*)*+[&!][^\s,\[\]{}]*+)*)")
_COLON = re.compile(r"[ \t]*:")
BLOCK_HEADER = re.compile(r"[|>][-+1-9]*")


@dataclass(slots=True, repr=False)
class Node:
    """Holds a value and its place in the text.

    Args:
        kind: the kind of value.
        start: its first position, which is that of its anchor or tag if it has one.
        end: the position after its last character.
        style: the quote or block indicator of a scalar, `flow` for a collection in brackets, or else empty.
        text: the value of a scalar.
        anchor: the anchor that it defines, or that an alias refers to.
        entries: the entries of a collection.
        target: the value that an alias refers to.
    """

    kind: Literal["scalar", "mapping", "list", "alias"]
    start: int
    end: int
    style: str = ""
    text: str = ""
    anchor: str = ""
    entries: list["Entry"] = field(default_factory=list)
    target: "Node | None" = None

    @property
    def is_block_collection(self) -> bool:
        """Return whether it is a mapping or a list without brackets."""
        return self.kind in ("mapping", "list") and not self.style

    @property
    def is_block_scalar(self) -> bool:
        """Return whether it is a literal or a folded block."""
        return self.style in ("|", ">")

    def index_of(self, key: str | int) -> int | None:
        """Return the index of the entry with this key or index. The last of several equal keys counts."""
        if isinstance(key, int):
            return key if key < len(self.entries) else None
        return {entry.key.text: index for index, entry in enumerate(self.entries) if entry.key}.get(key)

    def inherited(self, key: str | int) -> "Node | None":
        """Return the value that a merge key gives to this key of a mapping."""
        if (index := self.index_of("<<")) is None:
            return None
        merged = self.entries[index].value
        for source in [entry.value for entry in merged.entries] if merged.kind == "list" else [merged]:
            base = source.target or source
            if found := base.inherited(key) if (own := base.index_of(key)) is None else base.entries[own].value:
                return found
        return None

    def walk(self) -> Iterator["Node"]:
        """Yield it and all values in it, in the order of the text."""
        yield self
        for entry in self.entries:
            yield from entry.value.walk()


@dataclass(frozen=True, slots=True, repr=False)
class Entry:
    """Holds an entry of a collection. It starts at its key or dash, and `lead` is the position after the colon or the dash."""

    start: int
    lead: int
    key: Node | None
    value: Node


def line_start(text: str, position: int) -> int:
    """Return the start of the line with this position."""
    return text.rfind("\n", 0, position) + 1


def line_end(text: str, position: int) -> int:
    """Return the position of the next line break, or the end of the text."""
    return found if (found := text.find("\n", position)) >= 0 else len(text)


def column(text: str, position: int) -> int:
    """Return the number of characters before a position in its line."""
    return position - line_start(text, position)


def after(pattern: re.Pattern[str], text: str, position: int) -> int:
    """Return the position after a match that starts at this position, or the same position if there is none."""
    return match.end() if (match := pattern.match(text, position)) else position


def next_token(text: str, position: int) -> int:
    """Return the next position that is neither white space nor in a comment."""
    return after(_GAP, text, position)


def after_properties(text: str, position: int) -> int:
    """Return the position after the anchor and the tag that follow a position."""
    return after(_PROPERTIES, text, position)


def content_start(text: str, node: Node) -> int:
    """Return the position of a value without its anchor and tag."""
    return next_token(text, after_properties(text, node.start))


def read_roots(text: str) -> list[Node]:
    """Return the root of each document of a text with Unix line ends.

    Raises:
        yaml.YAMLError: the text is not valid YAML.
    """
    events = iter(yaml.parse(text, _Loader))
    return [_read(text, next(events), events, {}) for event in events if isinstance(event, yaml.DocumentStartEvent)]


def _read(text: str, event: Any, events: Iterator[Any], anchors: dict[str, Node]) -> Node:
    node = Node("scalar", event.start_mark.index, event.end_mark.index, anchor=event.anchor or "")
    if isinstance(event, yaml.AliasEvent):
        node.kind, node.target = "alias", anchors.get(node.anchor)
        return node
    anchors[node.anchor] = node
    if isinstance(event, yaml.ScalarEvent):
        node.style, node.text = event.style or "", event.value
        node.end = _block_end(text, node) if node.is_block_scalar else node.end
        return node
    node.kind, node.style = "mapping" if isinstance(event, yaml.MappingStartEvent) else "list", "flow" if event.flow_style else ""
    while not isinstance(event := next(events), yaml.CollectionEndEvent):
        node.entries.append(_read_entry(text, node, _read(text, event, events, anchors), events, anchors))
    node.end = event.end_mark.index if node.style else node.entries[-1].value.end
    return node


def _read_entry(text: str, parent: Node, first: Node, events: Iterator[Any], anchors: dict[str, Node]) -> Entry:
    if parent.kind == "mapping":
        lead, value = after(_COLON, text, first.end), _read(text, next(events), events, anchors)
        if value.start == value.end:  # In brackets, the parser puts a missing value at the next token.
            value.start = value.end = lead
        return Entry(first.start, lead, first, value)
    if parent.style:
        return Entry(first.start, first.start, None, first)
    dash = next_token(text, parent.entries[-1].value.end) if parent.entries else content_start(text, parent)
    return Entry(dash, dash + 1, None, first)


def _block_end(text: str, node: Node) -> int:
    """Return the end of a block's last line. The parser's end includes the empty lines that follow the value."""
    start = content_start(text, node)
    end = line_end(text, start + len(text[start : node.end].rstrip(" \n")))
    tail = node.text[len(node.text.rstrip(" \n")) :]
    keeps_empty_lines = "+" in text[start : after(BLOCK_HEADER, text, start)]
    for _ in range((tail.removesuffix("\n") if keeps_empty_lines else tail.rstrip("\n")).count("\n")):
        end = line_end(text, end + 1)
    return end
