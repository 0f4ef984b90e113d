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
# This matches ` &name !!map`. Debian 12's Python 3.11.2 keeps the text of a partly matched last
# repetition of `(?:...)*+`, so it uses an atomic group. A space or a comment cannot match in part.
_PROPERTIES = re.compile(rf"(?>(?:{_SPACE_AND_COMMENTS.pattern}{_PROPERTY})*)")
_COLON = re.compile(r"[ \t]*:")


@dataclass(slots=True, repr=False)
class YamlNode:
    """Holds a value and its place in the text.

    Args:
        start: the position of its first character, or of its properties if it has any.
        end: the position after its last character.
        style: a scalar's quote or block indicator, if it has one.
        anchor: the anchor that the value defines, or that an alias refers to.
        target: the value that an alias refers to.
    """

    kind: Literal["scalar", "mapping", "list", "alias"]
    start: int
    end: int
    style: str = ""
    is_flow: bool = False
    scalar_value: str = ""
    anchor: str = ""
    entries: list["YamlEntry"] = field(default_factory=list)
    target: "YamlNode | None" = None

    @property
    def is_omitted(self) -> bool:
        """Return whether the text has nothing for this value, as after a bare `key:`."""
        return self.start >= self.end

    @property
    def resolved(self) -> "YamlNode":
        """Return the target of an alias, and any other node itself."""
        return self.target or self

    @property
    def is_block_collection(self) -> bool:
        return self.kind in ("mapping", "list") and not self.is_flow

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
        for index, entry in reversed(list(enumerate(self.entries))):
            if entry.key and entry.key.scalar_value == key:
                return index
        return None

    def inherited(self, key: str | int) -> "YamlNode | None":
        """Return the value that a mapping gets for this key through its merge key, `<<`."""
        for base in self._merge_bases():
            index = base.index_of(key)
            if index is not None:
                return base.entries[index].value
            if value := base.inherited(key):
                return value
        return None

    def _merge_bases(self) -> list["YamlNode"]:
        """Return the mappings of `<<: *a` or `<<: [*a, *b]`. An earlier one takes precedence."""
        index = self.index_of("<<")
        if index is None:
            return []
        merged = self.entries[index].value
        if merged.kind == "list":
            return [entry.value.resolved for entry in merged.entries]
        return [merged.resolved]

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
        start = event.start_mark.index
        end = event.end_mark.index
        anchor = event.anchor or ""
        if isinstance(event, yaml.AliasEvent):
            return YamlNode("alias", start, end, anchor=anchor, target=self.anchors.get(anchor))

        node = YamlNode("scalar", start, end, anchor=anchor)
        if anchor:
            self.anchors[anchor] = node

        if isinstance(event, yaml.ScalarEvent):
            node.style = event.style or ""
            node.scalar_value = event.value
            if node.is_block_scalar:
                node.end = _block_scalar_end(self.text, node)
        else:
            node.kind = "mapping" if isinstance(event, yaml.MappingStartEvent) else "list"
            node.is_flow = bool(event.flow_style)
            self._read_entries(node)
        return node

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

    header = text[start : skip(BLOCK_HEADER, text, start)]
    for _ in range(_count_kept_blank_lines(scalar.scalar_value, header)):
        end = line_end(text, end + 1)
    return end


def _count_kept_blank_lines(value: str, header: str) -> int:
    r"""Return how many blank lines at the end of a block are a part of its value.

    A line with spaces always is, as in "a\n  \n". An empty one is only after `|+`, as in "a\n\n".
    """
    blank_tail = value[len(value.rstrip(" \n")) :]
    if "+" in header:
        return blank_tail.removesuffix("\n").count("\n")
    return blank_tail.rstrip("\n").count("\n")
