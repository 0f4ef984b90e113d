"""Parses the text of an experiment into a tree of fields that keeps its line numbers.

Every scalar stays text until `lab.experiments.coerce` converts it by the type of its field. So a
title never becomes a date, and a version never becomes a number. The files are written by hand, so
this module accepts the encodings and line ends of all systems, and explains common mistakes.

In each function, `what` is the action that an error names, such as `read the experiment a.yaml`.
"""

import json
import math
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.comments import CommentedMap, CommentedSeq, TaggedScalar
from ruamel.yaml.error import MarkedYAMLError, YAMLError
from ruamel.yaml.events import AliasEvent, CollectionEndEvent, CollectionStartEvent, ScalarEvent
from ruamel.yaml.resolver import VersionedResolver

from lab.core.errors import Command, Refused
from lab.core.text import decode_unicode
from lab.experiments.locations import Location

EXAMPLE_HINT = "for an example: " + Command("lab experiments show cascade")

PARSER_ERRORS = (YAMLError, ValueError, TypeError, LookupError, AttributeError, RuntimeError)
"""ruamel.yaml raises these for invalid YAML, some of them because of its own bugs."""
FILE_BYTES_MAX = 200_000
"""The largest experiment. The built-in ones have a few kB, and larger files parse for seconds."""
ALIAS_VALUES_MAX = 50_000
"""The most values that YAML aliases may add, because a few nested ones can expand to billions."""

_STRUCTURE_TAGS = ("map", "seq", "null", "merge")
"""The only YAML types that the parser recognizes. Any other value is text."""

_TEMPLATE_PLACEHOLDER = re.compile(
    r"(?m)^ *(?:- +)?(?:[\w.-]+: +)?(?P<template>\{\{.*?\}\}|\{%.*?%\}|<%.*?%>)"
)
"""Matches a line or a value that begins with `{{ ... }}`, `{% ... %}` or `<% ... %>`."""
_CODE_FENCE = re.compile(r"(?m)^```.*$")
_BLANKS_OUTSIDE_INDENTATION = re.compile(r"(?m)(?<=\S)[ \t]+|^[ \t]+$")
_UNQUOTED_FIELD = re.compile(
    r"\s*(?:- +)?(?P<name>[\w.-]+): +(?P<text>[^\s'\"|>\[{].*?)(?: +#.*)?$"
)
"""Matches a line `name: text` whose text is not quoted, and is no block, list or group."""
_YAML_SYNTAX_IN_TEXT = re.compile(r"^[@%`*&!]|:( |$)")


@dataclass(frozen=True, slots=True)
class _Mistake:
    """Holds the likely cause of a syntax error, and the advice that corrects it."""

    cause: str
    advice: str


class _TextResolver(VersionedResolver):
    """Keeps every plain scalar as text."""

    def resolve(self, kind: Any, value: Any, implicit: Any) -> Any:
        tag = super().resolve(kind, value, implicit)
        _, _, type_name = str(tag).rpartition(":")  # A tag is like "tag:yaml.org,2002:int".
        return tag if type_name in _STRUCTURE_TAGS else self.DEFAULT_SCALAR_TAG


def scalars_as_text_parser() -> YAML:
    """Return a YAML parser that keeps scalars as text, and preserves quotes and comments."""
    yaml = YAML()
    yaml.Resolver = _TextResolver
    yaml.preserve_quotes = True
    return yaml


def decode_text(raw: bytes, what: str) -> str:
    """Decode a file, and normalize its line ends and spaces.

    Raises:
        Refused: the file is too large, or is not Unicode text.
    """
    if len(raw) > FILE_BYTES_MAX:
        advice = "check that it is the right file; " + EXAMPLE_HINT
        raise Refused(what, f"it has more than {FILE_BYTES_MAX:,} bytes", advice)

    command = Command("iconv -f WINDOWS-1252 -t UTF-8 OLD.yaml > NEW.yaml")
    advice = "save it as UTF-8, or convert it: " + command
    text = decode_unicode(raw, what, advice)
    text = text.replace("\N{NO-BREAK SPACE}", " ")

    # Text that was copied from Markdown may still have its code fences.
    if text.lstrip().startswith("```"):
        text = _CODE_FENCE.sub("#", text)

    # YAML allows tabs outside of the indentation, but the parser does not.
    return _BLANKS_OUTSIDE_INDENTATION.sub(lambda blanks: " " * len(blanks[0]), text)


def parse_fields(text: str, what: str) -> CommentedMap:
    """Parse the text of a file into a tree of fields.

    Raises:
        Refused: the text is not YAML, has no fields, or has more than one document.
    """
    _refuse_unfilled_template(text, what)

    try:
        refuse_excessive_aliases(text, what)
        trees = [tree for tree in scalars_as_text_parser().load_all(text) if tree is not None]
    except MarkedYAMLError as error:
        raise _syntax_error(error, text, what) from error
    except PARSER_ERRORS as error:
        raise Refused(what, f"it is not YAML: {_one_line(error)}", EXAMPLE_HINT) from error

    if len(trees) > 1:
        raise Refused(
            what,
            f"it holds {len(trees)} documents, separated by `---`, "
            "and an experiment is one document",
            "put each in its own file",
        )
    if not trees or not isinstance(trees[0], CommentedMap):
        cause = "line 1: the file must have fields (name: ..., title: ...)"
        raise Refused(what, cause, EXAMPLE_HINT)
    return trees[0]


def _refuse_unfilled_template(text: str, what: str) -> None:
    placeholder = _TEMPLATE_PLACEHOLDER.search(text)
    if placeholder:
        line = text[: placeholder.start("template")].count("\n") + 1
        cause = f"line {line}: {placeholder['template']} is a template that was not filled in"
        raise Refused(what, cause, "replace it by a value, or pass one: --set workload.pods=40")


def refuse_excessive_aliases(text: str, what: str) -> None:
    """Refuse a YAML text whose aliases would expand to too many values.

    The aliases are not expanded for this. One pass over the parser's events counts the values under
    each anchor (`&name`), and each alias (`*name`) then adds the count of its anchor.

    Raises:
        Refused: the aliases add more than `ALIAS_VALUES_MAX` values, or one contains itself.
        YAMLError: the text is not YAML.
    """
    if "*" not in text:
        return

    values_by_anchor: dict[str | None, float] = {}
    open_collections: list[tuple[str | None, float]] = []  # Each anchor, and the values before it.
    all_values = 0.0
    aliased_values = 0.0

    for event in YAML().parse(text):
        if isinstance(event, ScalarEvent):
            values_by_anchor[event.anchor] = 1
            all_values += 1
        elif isinstance(event, CollectionStartEvent):
            # Until the collection ends, an alias of it is part of its own value.
            values_by_anchor[event.anchor] = math.inf
            open_collections.append((event.anchor, all_values))
            all_values += 1
        elif isinstance(event, CollectionEndEvent):
            anchor, values_before = open_collections.pop()
            values_by_anchor[anchor] = all_values - values_before
        elif isinstance(event, AliasEvent):
            added_values = values_by_anchor.get(event.anchor, 1)
            all_values += added_values
            aliased_values += added_values
            if aliased_values > ALIAS_VALUES_MAX:
                problem = "its YAML aliases refer to themselves or expand to too many values"
                line = event.start_mark.line + 1
                raise Refused(what, f"line {line}: {problem}", "use fewer aliases")


def to_plain_data(node: Any) -> Any:
    """Return a copy of a parsed tree that has only dicts, lists, text and None."""
    if node is None:
        return None
    if isinstance(node, Mapping):
        return {str(to_plain_data(key)): to_plain_data(value) for key, value in node.items()}
    if isinstance(node, list | set | tuple):
        return [to_plain_data(item) for item in node]
    if isinstance(node, TaggedScalar):
        return to_plain_data(node.value)

    # JSON writes an emoji as a surrogate pair. The round trip joins the pair into one character.
    return str(node).encode("utf-16", "surrogatepass").decode("utf-16", "replace")


def line_origins(node: Any, location: Location = ()) -> Iterator[tuple[Location, str]]:
    """Yield the location of each group, list and value of a tree, with a text such as `line 12`."""
    if not isinstance(node, CommentedMap | CommentedSeq):
        return

    # A value that a YAML merge key (`<<`) has added has no line of its own.
    for key, (line, *_) in (node.lc.data or {}).items():
        child = (*location, key if isinstance(node, CommentedSeq) else str(key))
        yield child, f"line {line + 1}"
        yield from line_origins(node[key], child)


def _syntax_error(error: MarkedYAMLError, text: str, what: str) -> Refused:
    """Return an error that names the likely mistake. The parser only describes its own state."""
    mark = error.problem_mark or error.context_mark
    if mark is None:
        return Refused(what, _one_line(error), "correct the YAML")

    # The parser reads a `//` comment as text, and may stop only at a later line.
    lines = text.split("\n")
    for number, line in enumerate(lines[: mark.line + 1], start=1):
        if line.lstrip().startswith("//"):
            cause = f"line {number}: comments start with #, not with //"
            return Refused(what, cause, "replace // by #")

    line = lines[min(mark.line, len(lines) - 1)]
    parser_message = _one_line(error.problem or error.context)
    mistake = _guess_mistake(line, mark.column, parser_message)
    position = f"line {mark.line + 1}, column {mark.column + 1}"
    return Refused(what, f"{position}: {mistake.cause}", mistake.advice)


def _guess_mistake(line: str, column: int, parser_message: str) -> _Mistake:
    """Return why the parser stopped at this line and column."""
    indentation = line.removesuffix(line.lstrip())
    if "\t" in indentation:
        return _Mistake(
            "the line is indented with a tab, and YAML allows only spaces",
            "replace each tab by two spaces: " + Command("expand -t 2 OLD.yaml > NEW.yaml"),
        )

    field = _UNQUOTED_FIELD.match(line)
    if field and _YAML_SYNTAX_IN_TEXT.search(field["text"]):
        quoted = json.dumps(field["text"].strip(), ensure_ascii=False)
        return _Mistake(
            "this text needs quotes: "
            "a colon, or a special character at its start, has a meaning in YAML",
            f"write it as {field['name']}: {quoted}",
        )

    advice = "give fields of one group the same indentation"
    if "mapping values" in parser_message:
        return _Mistake("this line is indented under a field that already has a value", advice)
    stopped_at_line_start = not line[:column].strip()
    if stopped_at_line_start and parser_message.startswith("expected"):
        return _Mistake("the indentation does not match the lines above", advice)

    # The message on a duplicate key goes on to quote the values.
    cause, _, _ = parser_message.partition(" with value ")
    return _Mistake(cause, "correct the YAML in this line")


def _one_line(text: object) -> str:
    return " ".join(str(text).split())[:300]
