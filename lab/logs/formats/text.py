"""Parses a shipper's text files into trees whose values know their file and line.

A *tree* consists of plain dicts and lists, and has a `Text` for each key and scalar. A user's tree
can have any shape, so parsers read it with `section`, `sections` and `listed`, which never fail.
Errors name the file and the line, and never quote a value, which could be a password.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Self

import yaml

from lab.core.errors import Refused
from lab.core.text import decode_unicode

NESTING_MAX = 100
"""Real files are about 15 levels deep. The limit keeps recursive parsers within their stacks."""
ALIAS_VALUES_MAX = 50_000
"""YAML aliases may add this many values to a file. A few nested ones can expand to billions."""

# PyYAML reads YAML 1.1 as Kubernetes does (0644 is octal), and its C parser is fast enough for the
# output of `kubectl get`.
_Loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
_TYPED_TAGS = {f"tag:yaml.org,2002:{name}" for name in ("int", "float", "bool")}
_TEMPLATE = re.compile(r"(?m)^ *(?:- +)?(?:[\w./-]+: +)?(?:\{\{.*?\}\}|\{%.*?%\})")


class Text(str):
    """Holds a value of a config, and in `where` its place, such as "main.conf, line 3"."""

    __slots__ = ("where",)
    where: str

    def __new__(cls, value: str, where: str = "") -> Self:
        text = super().__new__(cls, value)
        text.where = where
        return text


@dataclass(frozen=True, slots=True, repr=False)
class TextFile:
    """Holds a file's path in the container, its name in messages (`label`), and its text."""

    path: str
    label: str
    text: str

    def at(self, line: int) -> str:
        return f"{self.label}, line {line}"

    def lines(self) -> Iterator[Text]:
        """Yield the lines that are neither empty nor comments, with their indentation."""
        for number, line in enumerate(self.text.split("\n"), 1):
            if line.strip() and not line.lstrip().startswith("#"):
                yield Text(line.rstrip(), self.at(number))


def where(value: object) -> str:
    """Return the file and line of a value. A mapping or list has those of its first entry."""
    if isinstance(value, Mapping | list):
        for entry in value:
            if place := where(entry):
                return place
    return value.where if isinstance(value, Text) else ""


def located(tree: Any, place: str) -> Any:
    """Return a tree as if it were read at this place, with a `Text` for each key and scalar."""
    if isinstance(tree, dict):
        return {Text(key, place): located(value, place) for key, value in tree.items()}
    if isinstance(tree, list):
        return [located(item, place) for item in tree]
    return Text(str(tree), place)


def mistake(place: object, cause: str, advice: str) -> Refused:
    """Return the error for a mistake. `place` is a value of a tree, or a plain file and line."""
    name = place if type(place) is str else where(place)  # A `Text` would pass isinstance.
    name = name or "the config"
    return Refused(f"use {name}", cause, advice)


def decode(raw: bytes, label: str) -> str:
    """Decode a file in any Unicode encoding, without a byte order mark and with Unix line ends."""
    failure = f"read {label}"
    text = decode_unicode(raw, failure, "give a text file that is saved as UTF-8")
    if "\0" in text:
        raise Refused(failure, "it is not a text file", "give a chart, manifests or a config file")
    return text


def yaml_documents(file: TextFile) -> list[Any]:
    """Return the non-empty documents of a YAML or JSON file, typed as Kubernetes reads them."""
    constructor = yaml.constructor.SafeConstructor()

    def typed_value(node: Any) -> Any:
        # Kubernetes has no numbers in base 60, such as 12:30.
        if node.tag not in _TYPED_TAGS or ":" in node.value:
            return node.value
        try:
            return constructor.construct_object(node)
        except (ValueError, LookupError):
            return node.value

    return _YamlParser(file, typed_value, lambda node: node.value).documents()


def yaml_config(file: TextFile) -> dict[str, Any]:
    """Return the tree of a YAML or JSON config, and refuse one that is not a mapping."""
    tree = yaml_tree(file) or {}
    if not isinstance(tree, dict):
        cause = "it has no settings of the form `name: value`"
        raise mistake(file.label, cause, "write it as a YAML mapping")
    return tree


def yaml_tree(file: TextFile) -> Any:
    """Return the first document of a YAML or JSON file as a tree, or None if there is none."""

    def text_of(node: Any) -> Text:
        return Text(node.value, file.at(node.start_mark.line + 1))

    documents = _YamlParser(file, text_of, text_of).documents()
    return documents[0] if documents else None


class _YamlParser:
    """Turns PyYAML's nodes into dicts and lists. Two given functions convert values and keys."""

    def __init__(
        self, file: TextFile, value_of: Callable[[Any], Any], key_of: Callable[[Any], str]
    ) -> None:
        self._file = file
        self._value_of = value_of
        self._key_of = key_of
        # Without aliases, a file has no more values than characters.
        self._values_left = len(file.text) + ALIAS_VALUES_MAX

    def documents(self) -> list[Any]:
        try:
            _check_nesting(self._file)
            nodes = list(yaml.compose_all(self._file.text, _Loader))
        except yaml.YAMLError as error:
            raise _syntax_error(self._file, error) from None

        documents = [self._convert(node, 0) for node in nodes]
        return [document for document in documents if document is not None]

    def _convert(self, node: Any, depth: int) -> Any:
        self._values_left -= 1
        if self._values_left < 0 or depth > NESTING_MAX:
            cause = "its YAML aliases refer to themselves or expand to too many values"
            raise Refused(f"read {self._file.label}", cause, "use fewer aliases")

        if isinstance(node, yaml.ScalarNode):
            return None if node.tag.endswith(":null") else self._value_of(node)
        if isinstance(node, yaml.SequenceNode):
            return [self._convert(item, depth + 1) for item in node.value]

        mapping: dict[str, Any] = {}
        for key, item in node.value:
            if not isinstance(key, yaml.ScalarNode):
                problem = "a key must be text"
                error = yaml.MarkedYAMLError(problem=problem, problem_mark=key.start_mark)
                raise _syntax_error(self._file, error)

            value = self._convert(item, depth + 1)
            if key.tag.endswith(":merge"):
                # With `<<`, the mapping's own keys win, and then those of the earlier bases.
                inherited: dict[str, Any] = {}
                for base in reversed(listed(value)):
                    inherited |= section(base)
                mapping = inherited | mapping
            else:
                mapping[self._key_of(key)] = value
        return mapping


def _check_nesting(file: TextFile) -> None:
    depth = 0
    for event in yaml.parse(file.text, _Loader):
        if isinstance(event, yaml.CollectionStartEvent):
            depth += 1
        elif isinstance(event, yaml.CollectionEndEvent):
            depth -= 1

        if depth > NESTING_MAX:
            cause = f"it is nested more than {NESTING_MAX} levels deep"
            raise Refused(f"read {file.at(event.start_mark.line + 1)}", cause, "simplify it")


def _syntax_error(file: TextFile, error: Exception) -> Refused:
    """Explain an error of PyYAML by its most likely cause."""
    mark = getattr(error, "problem_mark", None)
    if mark is None:
        cause = "it has control characters, which YAML does not allow"
        return Refused(f"read {file.label}", cause, "remove them")
    if pasting_error := pasting_mistake(file, mark.line + 1):
        return pasting_error

    lines = file.text.split("\n")
    number = min(mark.line + 1, len(lines))
    line = lines[number - 1]
    indent = line.removesuffix(line.lstrip())
    is_at_line_start = not line[: mark.column].strip()
    # Remove what PyYAML quotes from the file, because it could be a password.
    problem = re.sub(r" ?(['\"]).{2,}\1", "", str(getattr(error, "problem", "")))

    if _TEMPLATE.search(line):
        cause = "it is a template that was not filled in"
        advice = "give the chart's folder, or the rendered file"
    elif "\t" in indent:
        cause = "the line is indented with a tab, and YAML allows only spaces"
        advice = "indent it with spaces"
    elif is_at_line_start and "expected" in problem and "','" not in str(error):
        cause = "the indentation does not match the lines above"
        advice = "give the keys of one group the same indentation"
    else:
        cause = f"it is not valid YAML: {problem}"
        advice = "correct this line or the one above; special characters need quotes"
    return Refused(f"read {file.at(number)}", cause, advice)


def pasting_mistake(file: TextFile, line: int) -> Refused | None:
    """Return an error if this line or the one above shows that it was pasted from a web page."""
    lines = file.text.split("\n")
    for number in range(min(line, len(lines)), max(line - 2, 0), -1):
        failure = f"read {file.at(number)}"
        if lines[number - 1].startswith("```"):
            return Refused(failure, "it is a code fence of Markdown", "remove the lines with ```")
        if "\u00a0" in lines[number - 1]:
            cause = "it has a non-breaking space (U+00A0)"
            return Refused(failure, cause, "replace it by a normal space")
    return None


def split_first_word(line: str) -> tuple[str, str]:
    """Split "Path  /var/log" into its first word and the rest. A missing part is empty."""
    word, rest, *_ = [*line.split(None, 1), "", ""]
    return word, rest


def list_entries(parts: Iterable[str], place: str) -> list[Text]:
    """Strip spaces, quotes and brackets from each part, and drop the parts that are then empty."""
    entries = (part.strip(" \t\n\"'[]") for part in parts)
    return [Text(entry, place) for entry in entries if entry]


def listed(value: Any) -> list[Any]:
    """Return a setting as a list: None becomes [], and a single value becomes [value]."""
    if value is None:
        return []
    return value if isinstance(value, list) else [value]


def section(tree: Any, *keys: str) -> dict[str, Any]:
    """Return the mapping below these keys, or an empty one."""
    for key in keys:
        tree = tree.get(key) if isinstance(tree, dict) else None
    return tree if isinstance(tree, dict) else {}


def sections(value: Any) -> list[dict[str, Any]]:
    """Return the mappings in a list."""
    return [item for item in listed(value) if isinstance(item, dict)]


def strings(tree: Any) -> Iterator[str]:
    """Yield all text values of a tree."""
    if isinstance(tree, str):
        yield tree
    elif isinstance(tree, dict | list):
        items = tree.values() if isinstance(tree, dict) else tree
        for item in items:
            yield from strings(item)
