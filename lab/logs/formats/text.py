"""Decodes and parses a shipper's text files. Errors name the file and the line, and never quote a value, which could be a password."""

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Self

import yaml

from lab.core.errors import Refused
from lab.core.text import decode_unicode

NESTING_MAX = 100
"""Real files are about 15 levels deep. The limit keeps the recursive parsers within their stacks."""
ALIAS_VALUES_MAX = 50_000
"""YAML aliases may add this many values to a file, because a few nested ones can expand to billions."""

# PyYAML reads YAML 1.1 as Kubernetes does (0644 is octal), and its C parser is fast enough for the output of `kubectl get`.
_Loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
_TYPED_TAGS = {f"tag:yaml.org,2002:{name}" for name in ("int", "float", "bool")}
_TEMPLATE = re.compile(r"(?m)^ *(?:- +)?(?:[\w./-]+: +)?(?:\{\{.*?\}\}|\{%.*?%\})")


class Text(str):
    """Holds a value of a config, and in `where` its file and line."""

    __slots__ = ("where",)
    where: str

    def __new__(cls, value: str, where: str = "") -> Self:
        text = super().__new__(cls, value)
        text.where = where
        return text


@dataclass(frozen=True, slots=True, repr=False)
class TextFile:
    """Holds a file's text. `path` is its place in the container, and `label` is its name in messages."""

    path: str
    label: str
    text: str

    def at(self, line: int) -> str:
        """Return the name of a line for messages."""
        return f"{self.label}, line {line}"

    def lines(self) -> Iterator[Text]:
        """Yield the lines that are neither empty nor comments, with their indentation."""
        for number, line in enumerate(self.text.split("\n"), 1):
            if line.strip() and not line.lstrip().startswith("#"):
                yield Text(line.rstrip(), self.at(number))


def where(value: object) -> str:
    """Return the file and line of a value, or of the first key of a mapping."""
    if isinstance(value, Mapping | list):
        return next(filter(None, map(where, value)), "")
    return value.where if isinstance(value, Text) else ""


def located(tree: Any, place: str) -> Any:
    """Return a tree as if it were read at this place, with a `Text` for each key and each scalar."""
    if isinstance(tree, dict):
        return {Text(key, place): located(value, place) for key, value in tree.items()}
    return [located(item, place) for item in tree] if isinstance(tree, list) else Text(str(tree), place)


def mistake(place: object, cause: str, advice: str) -> Refused:
    """Return the error for a mistake at a value, or at a place that is given as plain text."""
    name = place if type(place) is str else where(place)
    return Refused(f"use {name or 'the config'}", cause, advice)


def decode(raw: bytes, label: str) -> str:
    """Return text in any Unicode encoding without its byte order mark, and with Unix line ends."""
    text = decode_unicode(raw, f"read {label}", "give a text file that is saved as UTF-8")
    if "\0" in text:
        raise Refused(f"read {label}", "it is not a text file", "give a chart, manifests or a config file")
    return text


def yaml_documents(file: TextFile) -> list[Any]:
    """Return the documents of a YAML or JSON file that are not empty, with numbers and booleans as Kubernetes reads them."""
    constructor = yaml.constructor.SafeConstructor()

    def typed(node: Any) -> Any:
        if node.tag not in _TYPED_TAGS or ":" in node.value:  # Kubernetes has no numbers in base 60.
            return node.value
        try:
            return constructor.construct_object(node)
        except (ValueError, LookupError):
            return node.value

    return _parse(file, typed, lambda node: node.value)


def yaml_config(file: TextFile) -> dict[str, Any]:
    """Return the settings of a YAML or JSON config, in which each key and each value is a `Text`."""
    tree = yaml_tree(file) or {}
    if not isinstance(tree, dict):
        raise mistake(file.label, "it has no settings of the form `name: value`", "write it as a YAML mapping")
    return tree


def yaml_tree(file: TextFile) -> Any:
    """Return the first document of a YAML or JSON file, in which each key and each value is a `Text`."""

    def text_of(node: Any) -> Text:
        return Text(node.value, file.at(node.start_mark.line + 1))

    return next(iter(_parse(file, text_of, text_of)), None)


def _parse(file: TextFile, value: Callable[[Any], Any], key: Callable[[Any], str]) -> list[Any]:
    try:
        _check_nesting(file)
        nodes = list(yaml.compose_all(file.text, _Loader))
    except yaml.YAMLError as error:
        raise _syntax_error(file, error) from None
    budget = len(file.text) + ALIAS_VALUES_MAX

    def convert(node: Any, depth: int) -> Any:
        nonlocal budget
        budget -= 1
        if budget < 0 or depth > NESTING_MAX:
            raise Refused(f"read {file.label}", "its YAML aliases refer to themselves or expand to too many values", "use fewer aliases")
        if isinstance(node, yaml.ScalarNode):
            return None if node.tag.endswith(":null") else value(node)
        if isinstance(node, yaml.SequenceNode):
            return [convert(item, depth + 1) for item in node.value]
        merged: dict[str, Any] = {}
        for name, item in node.value:
            if not isinstance(name, yaml.ScalarNode):
                raise _syntax_error(file, yaml.MarkedYAMLError(problem="a key must be text", problem_mark=name.start_mark))
            if name.tag.endswith(":merge"):
                merged = {k: v for base in reversed(listed(convert(item, depth + 1))) for k, v in section(base).items()} | merged
            else:
                merged[key(name)] = convert(item, depth + 1)
        return merged

    return [document for node in nodes if (document := convert(node, 0)) is not None]


def _check_nesting(file: TextFile) -> None:
    depth = 0
    for event in yaml.parse(file.text, _Loader):
        depth += isinstance(event, yaml.CollectionStartEvent) - isinstance(event, yaml.CollectionEndEvent)
        if depth > NESTING_MAX:
            raise Refused(f"read {file.at(event.start_mark.line + 1)}", f"it is nested more than {NESTING_MAX} levels deep", "simplify it")


def _syntax_error(file: TextFile, error: Exception) -> Refused:
    mark = getattr(error, "problem_mark", None)
    if mark is None:
        return Refused(f"read {file.label}", "it has control characters, which YAML does not allow", "remove them")
    lines = file.text.split("\n")
    line = lines[min(mark.line, len(lines) - 1)]
    problem = re.sub(r" ?(['\"]).{2,}\1", "", str(getattr(error, "problem", "")))
    if pasted := pasting_mistake(file, mark.line + 1):
        return pasted
    if _TEMPLATE.search(line):
        cause, advice = "it is a template that was not filled in", "give the chart's folder, or the rendered file"
    elif "\t" in line[: len(line) - len(line.lstrip())]:
        cause, advice = "the line is indented with a tab, and YAML allows only spaces", "indent it with spaces"
    elif not line[: mark.column].strip() and "expected" in problem and "','" not in str(error):
        cause, advice = "the indentation does not match the lines above", "give the keys of one group the same indentation"
    else:
        cause, advice = f"it is not valid YAML: {problem}", "correct this line or the one above; special characters need quotes"
    return Refused(f"read {file.at(min(mark.line + 1, len(lines)))}", cause, advice)


def pasting_mistake(file: TextFile, line: int) -> Refused | None:
    """Return the error for a syntax error at this line, if it comes from copying the text from a web page."""
    lines = file.text.split("\n")
    for number in range(min(line, len(lines)), max(line - 2, 0), -1):
        if lines[number - 1].startswith("```"):
            return Refused(f"read {file.at(number)}", "it is a code fence of Markdown", "remove the lines with ```")
        if "\u00a0" in lines[number - 1]:
            return Refused(f"read {file.at(number)}", "it has a non-breaking space (U+00A0)", "replace it by a normal space")
    return None


def listed(value: Any) -> list[Any]:
    """Return a setting that may be missing, single or a list as a list."""
    return value if isinstance(value, list) else [] if value is None else [value]


def section(tree: Any, *keys: str) -> dict[str, Any]:
    """Return the mapping below these keys, or an empty one."""
    for key in keys:
        tree = tree.get(key) if isinstance(tree, dict) else None
    return tree if isinstance(tree, dict) else {}


def sections(value: Any) -> list[dict[str, Any]]:
    """Return the mappings in a list."""
    return [item for item in listed(value) if isinstance(item, dict)]


def merge(base: dict[str, Any], other: dict[str, Any]) -> dict[str, Any]:
    """Return two configs as one, in which the values of the second win."""
    both = {key: merge(base[key], value) for key, value in other.items() if isinstance(value, dict) and isinstance(base.get(key), dict)}
    return {**base, **other, **both}


def strings(tree: Any) -> Iterator[str]:
    """Yield all text values of a tree."""
    if isinstance(tree, str):
        yield tree
    elif isinstance(tree, dict | list):
        for item in tree.values() if isinstance(tree, dict) else tree:
            yield from strings(item)
