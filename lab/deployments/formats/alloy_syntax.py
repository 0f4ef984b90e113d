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

from lab.deployments.formats.text import NESTING_MAX, Text, TextFile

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

    def value(self, name: str) -> str | list[Text]:
        """Return an attribute as a text, a list of texts or `COMPUTED`. A missing one is []."""
        tokens = self.attributes.get(name, [])
        if len(tokens) == 1 and _is_string(tokens[0]):
            return _unquote(tokens[0])

        items = [token for token in tokens if token not in ("[", ",", "]")]
        return list(map(_unquote, items)) if all(map(_is_string, items)) else COMPUTED

    def values_of_children(self, kind: str) -> list[dict[str, Any]]:
        return [child._values() for child in self.children if child.kind == kind]

    def _values(self) -> dict[str, Any]:
        # A message about a rule takes the line from its keys, since `COMPUTED` has none.
        return {Text(name, self.kind.where): self.value(name) for name in self.attributes}


def parse_into(root: Block, file: TextFile) -> None:
    """Add the blocks of a file to `root`."""
    stack = [root]
    statement: list[Text] = []  # These tokens wait for the line break or brace that ends them.
    open_brackets = 0  # A value in brackets can have several lines.
    for word in _tokens(file):
        is_header = bool(statement) and not _is_attribute(statement)
        if word == "{" and is_header and len(stack) < NESTING_MAX:
            _open_block(stack, header=statement)
            statement = []
        elif word in ("\n", "}") and not open_brackets:
            _end_statement(stack, statement, closes_block=word == "}")
            statement = []
        elif word != "\n":  # A block beyond the limit of nesting is skipped like a bracket.
            statement.append(word)
            open_brackets = _depth_after(word, open_brackets)


def _is_attribute(statement: Sequence[Text]) -> bool:
    return len(statement) > 1 and statement[1] == "="


def _open_block(stack: list[Block], header: Sequence[Text]) -> None:
    kind, *labels = header
    block = Block(kind, label=labels[0].strip('"') if labels else "")
    stack[-1].children.append(block)
    stack.append(block)


def _end_statement(stack: list[Block], statement: Sequence[Text], *, closes_block: bool) -> None:
    if _is_attribute(statement):
        name, _, *value = statement
        stack[-1].attributes[name] = value
    if closes_block and len(stack) > 1:
        stack.pop()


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


def _is_string(token: str) -> bool:
    return len(token) > 1 and token.startswith(('"', "`"))


def _unquote(string: Text) -> Text:
    content = string[1:-1]
    if string.startswith('"'):  # A string in backticks has no escapes.
        content = re.sub(r'\\(["\\])', r"\1", content)
    return Text(content, string.where)
