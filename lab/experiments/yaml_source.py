"""Parses an experiment file into fields with line numbers. Accepts the encodings and line ends that editors on all systems write.

Every scalar stays text until `lab.experiments.coerce` converts it by the type of its field. So a title never becomes a date, nor a version
a number.
"""

import json
import math
import re
from collections.abc import Mapping
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.comments import CommentedMap, TaggedScalar
from ruamel.yaml.error import MarkedYAMLError, YAMLError
from ruamel.yaml.events import AliasEvent, CollectionEndEvent, CollectionStartEvent, ScalarEvent
from ruamel.yaml.resolver import VersionedResolver

from lab.core.errors import Refused
from lab.core.text import decode_unicode

EXAMPLE_HINT = "for an example: lab experiments show cascade"
_TEMPLATE_PLACEHOLDER = re.compile(r"(?m)^ *(?:- +)?(?:[\w.-]+: +)?(?P<template>\{\{.*?\}\}|\{%.*?%\}|<%.*?%>)")
PARSER_ERRORS = (YAMLError, ValueError, TypeError, LookupError, AttributeError, RuntimeError)
"""ruamel.yaml raises these for invalid YAML, some of them because of its own bugs."""
FILE_BYTES_MAX = 200_000
"""An experiment may have this size. The built-in ones have a few kB, and the parser needs seconds for more."""
ALIAS_VALUES_MAX = 50_000
"""YAML aliases may add this many values to a file, because a few nested ones can expand to billions."""
_RESOLVED_TAGS = ("map", "seq", "null", "merge")


class _TextResolver(VersionedResolver):
    """Keeps every plain scalar as text."""

    def resolve(self, kind: Any, value: Any, implicit: Any) -> Any:
        tag = super().resolve(kind, value, implicit)
        return tag if str(tag).rpartition(":")[2] in _RESOLVED_TAGS else self.DEFAULT_SCALAR_TAG


def scalars_as_text_parser() -> YAML:
    """Return a YAML parser that keeps scalars as text, and comments for writing."""
    yaml = YAML()
    yaml.Resolver = _TextResolver
    yaml.preserve_quotes = True
    return yaml


def decode_text(raw: bytes, what: str) -> str:
    """Decode a file in any Unicode encoding, and normalize line ends and spaces.

    Args:
        raw: bytes of the file.
        what: the action, for messages.

    Raises:
        Refused: it is too large, or not Unicode text.
    """
    if len(raw) > FILE_BYTES_MAX:
        raise Refused(what, f"it has more than {FILE_BYTES_MAX:,} bytes", f"check that it is the right file; {EXAMPLE_HINT}")
    text = decode_unicode(raw, what, "save it as UTF-8, or convert it: iconv -f WINDOWS-1252 -t UTF-8 OLD.yaml > NEW.yaml")
    text = text.replace("\u00a0", " ")
    if text.lstrip().startswith("```"):  # The text was copied from Markdown with its code fence.
        text = re.sub(r"(?m)^```.*$", "#", text)
    # YAML allows tabs outside of the indentation, but the parser does not.
    return re.sub(r"(?m)(?<=\S)[ \t]+|^[ \t]+$", lambda blanks: " " * len(blanks[0]), text)


def parse_fields(text: str, what: str) -> CommentedMap:
    """Parse the fields, with comments and line numbers.

    Args:
        text: of the file.
        what: the action, for messages.

    Raises:
        Refused: it is not YAML, has no fields, or has more than one experiment.
    """
    if match := _TEMPLATE_PLACEHOLDER.search(text):
        line = text[: match.start("template")].count("\n") + 1
        cause = f"line {line}: {match['template']} is a template that was not filled in"
        raise Refused(what, cause, "replace it by a value, or pass one: --set workload.pods=40")
    try:
        refuse_excessive_aliases(text, what)
        trees = [tree for tree in scalars_as_text_parser().load_all(text) if tree is not None]
    except MarkedYAMLError as error:
        raise _syntax_error(error, text, what) from error
    except PARSER_ERRORS as error:
        raise Refused(what, f"it is not YAML: {_one_line(error)}", EXAMPLE_HINT) from error
    if len(trees) > 1:
        raise Refused(
            what, f"it holds {len(trees)} documents, separated by `---`, and an experiment is one document", "put each in its own file"
        )
    if not trees or not isinstance(trees[0], CommentedMap):
        raise Refused(what, "line 1: the file must have fields (name: ..., title: ...)", EXAMPLE_HINT)
    return trees[0]


def refuse_excessive_aliases(text: str, what: str) -> None:
    """Count the values that the aliases of a YAML text add, without expanding them.

    Raises:
        Refused: they are more than `ALIAS_VALUES_MAX`, or an alias is part of its own value.
        YAMLError: the text is not YAML.
    """
    sizes: dict[str | None, float] = {}
    opened: list[tuple[str | None, float]] = []
    values = added = 0.0
    for event in YAML().parse(text) if "*" in text else ():
        if isinstance(event, AliasEvent):
            size = sizes.get(event.anchor, 1)
            values, added = values + size, added + size
            if added > ALIAS_VALUES_MAX:
                cause = f"line {event.start_mark.line + 1}: its YAML aliases refer to themselves or expand to too many values"
                raise Refused(what, cause, "use fewer aliases")
        elif isinstance(event, ScalarEvent):
            sizes[event.anchor] = 1
            values += 1
        elif isinstance(event, CollectionStartEvent):
            sizes[event.anchor] = math.inf
            opened.append((event.anchor, values))
            values += 1
        elif isinstance(event, CollectionEndEvent):
            anchor, before = opened.pop()
            sizes[anchor] = values - before


def to_plain_data(node: Any) -> Any:
    """Return a parsed file without its comments: dicts, lists, text and None. Surrogate pairs, as JSON writes them, are decoded."""
    if isinstance(node, Mapping):
        return {str(to_plain_data(key)): to_plain_data(value) for key, value in node.items()}
    if isinstance(node, list | set | tuple):
        return [to_plain_data(value) for value in node]
    if isinstance(node, TaggedScalar):
        return to_plain_data(node.value)
    return None if node is None else str(node).encode("utf-16", "surrogatepass").decode("utf-16", "replace")


def _syntax_error(error: MarkedYAMLError, text: str, what: str) -> Refused:
    mark = error.problem_mark or error.context_mark
    if mark is None:
        return Refused(what, _one_line(error), "correct the YAML")
    lines = text.split("\n")
    if slashes := next((number for number, line in enumerate(lines[: mark.line + 1], 1) if line.lstrip().startswith("//")), None):
        return Refused(what, f"line {slashes}: comments start with #, not with //", "replace // by #")
    line = lines[min(mark.line, len(lines) - 1)]
    cause, remedy = _explain_parser_error(line, _one_line(error.problem or error.context), begins=not line[: mark.column].strip())
    return Refused(what, f"line {mark.line + 1}, column {mark.column + 1}: {cause}", remedy)


def _explain_parser_error(line: str, problem: str, *, begins: bool) -> tuple[str, str]:
    """Return why the parser stopped at this line, and what to do. The parser's own message describes its state, not the mistake."""
    if "\t" in line[: len(line) - len(line.lstrip())]:
        return (
            "the line is indented with a tab, and YAML allows only spaces",
            "replace each tab by two spaces: expand -t 2 OLD.yaml > NEW.yaml",
        )
    field = re.match(r"\s*(?:- +)?(?P<name>[\w.-]+): +(?P<text>[^\s'\"|>\[{].*?)(?: +#.*)?$", line)
    if field and re.search(r"^[@%`*&!]|:( |$)", field["text"]):
        quoted = json.dumps(field["text"].strip(), ensure_ascii=False)
        return (
            "this text needs quotes: a colon, or a special character at its start, has a meaning in YAML",
            f"write it as {field['name']}: {quoted}",
        )
    if "mapping values" in problem:
        return "this line is indented under a field that already has a value", "give fields of one group the same indentation"
    if begins and problem.startswith("expected"):
        return "the indentation does not match the lines above", "give fields of one group the same indentation"
    return problem.partition(" with value ")[0], "correct the YAML in this line"


def _one_line(text: object) -> str:
    return " ".join(str(text).split())[:300]
