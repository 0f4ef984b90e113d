"""Parses the syntax of Grafana Alloy, as far as `relabeling.py` needs it.

A config consists of blocks, which hold attributes and other blocks:

    discovery.kubernetes "pods" {
        role = "pod"
        namespaces { names = ["shop"] }
    }

The parser never fails, and it evaluates only strings and lists of strings.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any

from lab.logs.formats.text import NESTING_MAX, Text, TextFile

COMPUTED = "${computed}"
"""This stands for a value that is not a literal, and that only Alloy can compute."""
_TOKEN = re.compile(
    r"(?s)//[^\n]*|/\*.*?\*/"  # a comment
    r'|"(?:[^"\\\n]|\\.)*"|`[^`]*`'  # a string
    r"|[\w.]+|\n|\S"  # a name, a line break, or any other character
)


@dataclass(slots=True)
class Block:
    """Holds a block, with the tokens of each attribute's value."""

    kind: Text
    label: str = ""
    attributes: dict[str, list[Text]] = field(default_factory=dict)
    children: list["Block"] = field(default_factory=list)

    def value(self, name: str) -> Any:
        """Return an attribute as a text or a list of texts, or else `COMPUTED`."""
        return _literal_or_computed(self.attributes.get(name, []))

    def values_of_children(self, kind: str) -> list[dict[str, Any]]:
        """Return the attributes of each block of this kind within this block."""
        return [child._values() for child in self.children if child.kind == kind]

    def _values(self) -> dict[str, Any]:
        return {Text(name, self.kind.where): self.value(name) for name in self.attributes}


def parse_into(root: Block, file: TextFile) -> None:
    """Add the blocks of a file to `root`."""
    stack = [root]
    statement: list[Text] = []  # These tokens wait for the line break or brace that ends them.
    open_brackets = 0  # A value in brackets can have several lines.
    for word in _tokens(file):
        is_attribute = statement[1:2] == ["="]
        is_header = bool(statement) and not is_attribute

        if word == "{" and is_header and len(stack) < NESTING_MAX:
            label = statement[1].strip('"') if len(statement) > 1 else ""
            block = Block(statement[0], label)
            stack[-1].children.append(block)
            stack.append(block)
            statement = []
        elif word in ("\n", "}") and not open_brackets:
            if is_attribute:
                name, _, *value = statement
                stack[-1].attributes[name] = value
            if word == "}" and len(stack) > 1:
                stack.pop()
            statement = []
        elif word != "\n":
            statement.append(word)
            open_brackets = _depth_after(word, open_brackets)


def _tokens(file: TextFile) -> Iterator[Text]:
    """Yield the tokens of a file, with its line breaks and without its comments."""
    line = 1
    for word in _TOKEN.findall(file.text + "\n"):
        if not word.startswith(("//", "/*")):
            yield Text(word, file.at(line))
        line += word.count("\n")


def _depth_after(word: str, depth: int) -> int:
    if word in ("(", "[", "{"):
        return depth + 1
    if word in (")", "]", "}"):
        return max(0, depth - 1)
    return depth


def _literal_or_computed(tokens: Sequence[Text]) -> Any:
    items = [word for word in tokens if word not in ("[", ",", "]")]
    has_only_strings = all(len(item) > 1 and item.startswith(('"', "`")) for item in items)
    if not has_only_strings:
        return COMPUTED

    texts = [_unquote(item) for item in items]
    is_single_string = len(tokens) == len(texts) == 1
    return texts[0] if is_single_string else texts


def _unquote(string: Text) -> Text:
    content = string[1:-1]
    if string.startswith('"'):  # A string in backticks has no escapes.
        content = re.sub(r'\\(["\\])', r"\1", content)
    return Text(content, string.where)
