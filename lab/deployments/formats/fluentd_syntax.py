"""Parses a Fluentd config into a tree of *directives*, such as `<match **> ... </match>`.

The parser reads line by line, and keeps a stack of the open directives. A line is a tag that opens
or closes a directive, an `@include`, or a setting of the innermost open directive.
"""

import posixpath
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from lab.deployments.formats.reader import Reader
from lab.deployments.formats.text import NESTING_MAX, Text, TextFile, mistake, split_first_word

_IMAGE_INPUTS = "/fluentd/etc/kubernetes.conf"
"""This file of the official DaemonSet image reads the pods' logs, and many configs include it."""
_TAG = re.compile(r"\s*<(?P<slash>/?)(?P<name>\w+)(?P<argument>[^>]*)>\s*(?:#.*)?")
_QUOTED = re.compile(
    r"\"(?P<double>(?:#\{[^{}]*\}|\\.|[^\"\\])*+)\""  # Ruby code may have quotes: "#{ENV["A"]}"
    r"|'(?P<single>(?:\\.|[^'\\])*+)'"
)


@dataclass(slots=True, repr=False, eq=False)
class Directive:
    """Holds `<name argument>` with the settings and directives within it."""

    name: Text
    argument: str = ""
    options: dict[str, Any] = field(default_factory=dict)
    children: list["Directive"] = field(default_factory=list)

    @property
    def plugin(self) -> Text | None:
        """Return the unexpanded `@type`, which older configs write as `type`."""
        return self.options.get("@type") or self.options.get("type")

    def descendants(self) -> Iterator["Directive"]:
        for child in self.children:
            yield child
            yield from child.descendants()

    def child(self, name: str) -> "Directive":
        """Return the first child with this name, or an empty directive."""
        for child in self.children:
            if child.name == name:
                return child
        return Directive(Text(name))


def parse_config(reader: Reader, path: str) -> Directive:
    """Return a directive without a name, which holds the config with all its includes."""
    root = Directive(Text(""))
    for file in reader.open(path):
        _parse_file(reader, file, root)
    return root


def _parse_file(reader: Reader, file: TextFile, parent: Directive) -> None:
    stack = [parent]
    lines = file.lines()  # `_parse_value` takes the further lines of a long value from here.
    for line in lines:
        if tag := _TAG.fullmatch(line):
            _open_or_close_directive(stack, tag, line)
            continue

        key, rest = split_first_word(line)
        value = _parse_value(Text(rest, line.where), lines)
        if key == "@include":
            _include(reader, value, posixpath.dirname(file.path), stack[-1])
        else:
            stack[-1].options[key] = value

    if len(stack) > 1:
        name = stack[-1].name
        raise mistake(name, f"<{name}> is not closed", f"add </{name}>")


def _open_or_close_directive(stack: list[Directive], tag: re.Match[str], line: Text) -> None:
    name = tag["name"]
    if not tag["slash"] and len(stack) < NESTING_MAX:
        directive = Directive(Text(name, line.where), tag["argument"].strip())
        stack[-1].children.append(directive)
        stack.append(directive)
    elif tag["slash"] and len(stack) > 1 and stack[-1].name == name:
        stack.pop()
    else:  # Nesting beyond the limit also means that closing tags are missing.
        cause = f"the tag {name} does not match the directive that is open"
        raise mistake(line, cause, "close the directives in order")


def _include(reader: Reader, name: Text, folder: str, parent: Directive) -> None:
    files = reader.open(name, folder)
    for file in files:
        _parse_file(reader, file, parent)

    if not files and reader.path(name, folder) == _IMAGE_INPUTS:
        _record_image_inputs(reader, name.where)


def _record_image_inputs(reader: Reader, place: str) -> None:
    """Record what the image's own file says, since the lab cannot read it."""
    reader.record_file_input([Text("/var/log/containers/*.log", place)], discovery_s=60.0)
    reader.record_state(file="/var/log/fluentd-containers.log.pos")


def _parse_value(start: Text, next_lines: Iterator[Text]) -> Text:
    """Return a value without its quotes or comment. A longer value consumes `next_lines`."""
    if quoted := _QUOTED.match(start):
        content = quoted["double"] or quoted["single"] or ""
        return Text(re.sub(r"\\([\\\"'])", r"\1", content), start.where)
    if not start.startswith(("[", "{")):
        return Text(re.split(r"\s#", start)[0].strip(), start.where)

    # An array or a hash continues until its brackets are closed.
    parts = [start]
    depth = _brackets_opened(start)
    while depth > 0 and (line := next(next_lines, None)):
        parts.append(line)
        depth += _brackets_opened(line)
    return Text(" ".join(parts), start.where)


def _brackets_opened(line: str) -> int:
    unquoted = _QUOTED.sub("", line)
    return unquoted.count("[") + unquoted.count("{") - unquoted.count("]") - unquoted.count("}")
