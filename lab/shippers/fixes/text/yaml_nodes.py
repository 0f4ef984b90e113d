"""Finds where each value of a YAML text starts and ends.

PyYAML's composer cannot tell that, because it replaces an alias by its target. This module
therefore builds its own tree from the parser's events. A *position* is an index into the text:

    port: &p 8080
    ^    ^^      ^
    |    ||      value.end
    |    |value.start, which includes the *properties*: an anchor or a tag
    |    indicator_end
    start

As in the YAML specification, a *flow* collection is in brackets, and a *block* collection is not.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, Literal

import yaml

BLOCK_HEADER = re.compile(r"[|>][-+1-9]*")
"""A block scalar starts with a header such as `|` or `>2-`."""

_Loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
_SPACE_AND_COMMENTS = re.compile(r"(?:\s|#.*)*+")
_PROPERTY = r"[&!][^\s,\[\]{}]*+"  # Such as `&defaults` or `!!str`.
# Debian 12's Python 3.11.2 keeps the text of a failed last repetition of `(?:...)*+`, so this
# pattern uses an atomic group.
_PROPERTIES = re.compile(rf"(?>(?:{_SPACE_AND_COMMENTS.pattern}{_PROPERTY})*)")
_COLON = re.compile(r"[ \t]*:")


@dataclass(slots=True, repr=False)
class YamlNode:
    """Holds a value and its place in the text.

    Args:
        start: the position of its first character, or of its properties if it has any.
        end: the position after its last character.
        style: a scalar's quote or block indicator, "flow" for a flow collection, or else empty.
        text: the value of a scalar.
        anchor: the anchor that the value defines, or that an alias refers to.
        target: the value that an alias refers to.
    """

    kind: Literal["scalar", "mapping", "list", "alias"]
    start: int
    end: int
    style: str = ""
    text: str = ""
    anchor: str = ""
    entries: list["YamlEntry"] = field(default_factory=list)
    target: "YamlNode | None" = None

    @property
    def is_omitted(self) -> bool:
        """Return whether the text has nothing for this value, as after a bare `key:`."""
        return self.start >= self.end

    @property
    def is_flow(self) -> bool:
        return self.style == "flow"

    @property
    def is_block_collection(self) -> bool:
        return self.kind in ("mapping", "list") and not self.style

    @property
    def is_block_scalar(self) -> bool:
        return self.style in ("|", ">")

    @property
    def anchor_prefix(self) -> str:
        """Return the text that defines the value's anchor, such as "&name ", if it has one."""
        return f"&{self.anchor} " if self.anchor and self.kind != "alias" else ""

    def index_of(self, key: str | int) -> int | None:
        """Return the index of the entry with this key or index. Of equal keys, the last wins."""
        if isinstance(key, int):
            return key if key < len(self.entries) else None
        indexes = {entry.key.text: index for index, entry in enumerate(self.entries) if entry.key}
        return indexes.get(key)

    def inherited(self, key: str | int) -> "YamlNode | None":
        """Return the value that a mapping gets for this key through its merge key, `<<`."""
        merge_index = self.index_of("<<")
        if merge_index is None:
            return None
        merged = self.entries[merge_index].value
        sources = [entry.value for entry in merged.entries] if merged.kind == "list" else [merged]

        for source in sources:
            base = source.target or source
            index = base.index_of(key)
            if index is not None:
                return base.entries[index].value
            if value := base.inherited(key):
                return value
        return None

    def walk(self) -> Iterator["YamlNode"]:
        """Yield this node and all values below it, in the order of the text."""
        yield self
        for entry in self.entries:
            yield from entry.value.walk()


@dataclass(frozen=True, slots=True, repr=False)
class YamlEntry:
    """Holds a key of a mapping with its value, or an item of a list.

    Args:
        start: the position of the key or the dash.
        indicator_end: the position after the colon or the dash.
        key: the key, or None in a list.
    """

    start: int
    indicator_end: int
    key: YamlNode | None
    value: YamlNode


def line_start(text: str, position: int) -> int:
    """Return the start of the line that contains a position."""
    return text.rfind("\n", 0, position) + 1


def line_end(text: str, position: int) -> int:
    """Return the position of the next line break, or the end of the text."""
    line_break = text.find("\n", position)
    return line_break if line_break >= 0 else len(text)


def column_of(text: str, position: int) -> int:
    """Return the number of characters before a position in its line."""
    return position - line_start(text, position)


def starts_its_line(text: str, position: int) -> bool:
    """Return whether only indentation precedes a position in its line."""
    return not text[line_start(text, position) : position].strip()


def skip(pattern: re.Pattern[str], text: str, position: int) -> int:
    """Return the position after a match that starts here, or the same position if there is none."""
    match = pattern.match(text, position)
    return match.end() if match else position


def next_token(text: str, position: int) -> int:
    """Return the next position that is neither white space nor in a comment."""
    return skip(_SPACE_AND_COMMENTS, text, position)


def skip_properties(text: str, position: int) -> int:
    """Return the position after the anchor and the tag that follow, if there are any."""
    return skip(_PROPERTIES, text, position)


def content_start(text: str, node: YamlNode) -> int:
    """Return the position at which a value starts, not counting its anchor and its tag."""
    return next_token(text, skip_properties(text, node.start))


def read_roots(text: str) -> list[YamlNode]:
    """Return the root of each document of a text with Unix line ends.

    Raises:
        yaml.YAMLError: the text is not valid YAML.
    """
    events = iter(yaml.parse(text, _Loader))
    roots = []
    for event in events:
        if isinstance(event, yaml.DocumentStartEvent):
            reader = _DocumentReader(text, events)
            roots.append(reader.read_node(next(events)))
    return roots


@dataclass(frozen=True, slots=True, repr=False)
class _DocumentReader:
    """Consumes the parser's events for one document, and remembers the anchors on the way."""

    text: str
    events: Iterator[Any]
    anchors: dict[str, YamlNode] = field(default_factory=dict)

    def read_node(self, event: Any) -> YamlNode:
        """Read the value that starts with this event."""
        start = event.start_mark.index
        end = event.end_mark.index
        anchor = event.anchor or ""
        if isinstance(event, yaml.AliasEvent):
            return YamlNode("alias", start, end, anchor=anchor, target=self.anchors.get(anchor))

        if isinstance(event, yaml.ScalarEvent):
            scalar = YamlNode("scalar", start, end, event.style or "", event.value, anchor)
            self.anchors[anchor] = scalar
            if scalar.is_block_scalar:
                scalar.end = _block_scalar_end(self.text, scalar)
            return scalar

        is_mapping = isinstance(event, yaml.MappingStartEvent)
        style = "flow" if event.flow_style else ""
        collection = YamlNode("mapping" if is_mapping else "list", start, end, style, anchor=anchor)
        self.anchors[anchor] = collection
        self._read_entries(collection)
        return collection

    def _read_entries(self, collection: YamlNode) -> None:
        """Fill in the entries and the end of a collection."""
        while not isinstance(event := next(self.events), yaml.CollectionEndEvent):
            node = self.read_node(event)
            if collection.kind == "mapping":
                collection.entries.append(self._read_pair(key=node))
            else:
                collection.entries.append(self._list_entry(collection, node))

        if collection.is_flow:
            collection.end = event.end_mark.index
        else:
            collection.end = collection.entries[-1].value.end

    def _read_pair(self, key: YamlNode) -> YamlEntry:
        colon_end = skip(_COLON, self.text, key.end)
        value = self.read_node(next(self.events))
        if value.is_omitted:  # In a flow mapping, the parser puts such a value at the next token.
            value.start = value.end = colon_end
        return YamlEntry(key.start, colon_end, key, value)

    def _list_entry(self, parent: YamlNode, item: YamlNode) -> YamlEntry:
        if parent.is_flow:
            return YamlEntry(item.start, item.start, None, item)

        if parent.entries:
            dash = next_token(self.text, parent.entries[-1].value.end)
        else:
            dash = content_start(self.text, parent)
        return YamlEntry(dash, dash + 1, None, item)


def _block_scalar_end(text: str, scalar: YamlNode) -> int:
    """Return the end of a block's last line. The parser's end includes the empty lines after it."""
    start = content_start(text, scalar)
    visible_length = len(text[start : scalar.end].rstrip(" \n"))
    end = line_end(text, start + visible_length)

    # Further lines belong to the value if they have spaces, or if a `+` keeps the empty ones.
    header = text[start : skip(BLOCK_HEADER, text, start)]
    blank_tail = scalar.text[len(scalar.text.rstrip(" \n")) :]
    blank_tail = blank_tail.removesuffix("\n") if "+" in header else blank_tail.rstrip("\n")
    for _ in range(blank_tail.count("\n")):
        end = line_end(text, end + 1)
    return end
