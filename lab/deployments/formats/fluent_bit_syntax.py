"""Parses a Fluent Bit config, in the classic format or in YAML, into a flat list of *sections*.

Both of these become one section of the kind `input`, at the path ("pipeline", "inputs", 0):

    [INPUT]            pipeline:
        Name tail        inputs:
                           - name: tail

The sections of an included file take the place of the include. Variables that the config defines
with `env` or `@SET` are stored in the reader, which expands them later.
"""

import posixpath
from collections.abc import Iterator
from typing import NamedTuple

from lab.deployments.formats.fluent_bit_classic import PIPELINE_KINDS, check_indentation, parse_line
from lab.deployments.formats.text import Text, TextFile, listed, mistake, section
from lab.deployments.formats.tree import KeyPath, Setting, Syntax
from lab.deployments.formats.yaml_files import yaml_config

YAML_SUFFIXES = (".yaml", ".yml")
FILE_KEYS = ("parsers_file", "plugins_file", "streams_file", "upstream")
"""The values of these keys are the names of further files."""
_REPEATABLE_KEYS = (*FILE_KEYS, "header", "rule", "regex", "exclude")


class ParsedSection(NamedTuple):
    """Holds a section's kind, such as `input` or `service`, and its settings."""

    kind: str
    setting: Setting


def load_sections(syntax: Syntax, name: str, folder: str) -> Iterator[ParsedSection]:
    """Yield the sections of the files that a path or glob pattern names, relative to `folder`."""
    for file in syntax.reader.open(name, folder):
        if file.path.endswith(YAML_SUFFIXES):
            yield from _parse_yaml(syntax, file)
        else:
            yield from _parse_classic(syntax, file, folder)


def _parse_yaml(syntax: Syntax, file: TextFile) -> Iterator[ParsedSection]:
    tree = Setting(syntax, file.path).merge(yaml_config(file), file.path)
    syntax.reader.own_variables.update(section(tree["env"].value))
    for include in tree["includes"]:
        yield from load_sections(syntax, include.value, posixpath.dirname(file.path))

    yield ParsedSection("service", tree["service"])
    for kind in PIPELINE_KINDS:
        for plugin in tree["pipeline"][f"{kind}s"]:
            if isinstance(plugin.value, dict):
                yield ParsedSection(kind, plugin)


def _parse_classic(syntax: Syntax, file: TextFile, folder: str) -> list[ParsedSection]:
    """Parse a file line by line. A header starts a section, and indented lines belong to it."""
    parsed: list[ParsedSection] = []
    for index, text in enumerate(file.text.split("\n")):
        line = parse_line(index, text)
        if line is None:
            continue

        place = file.at(index + 1)
        if line.included is not None:
            parsed += load_sections(syntax, Text(line.included, place), folder)
        elif line.variable:
            name, content = line.variable
            syntax.reader.own_variables[name] = Text(content, place)
        elif line.kind:
            parsed.append(_new_section(syntax, line.kind, file, parsed))
        elif not parsed or not line.indent:
            cause = "this line is neither a [SECTION] nor a setting that is indented below one"
            raise mistake(place, cause, "indent it, or correct it")
        elif not line.value:
            advice = "write the key and the value on one line, with a space between them"
            raise mistake(place, "this setting has no value", advice)
        else:
            _add_setting(parsed[-1].setting, line.key, Text(line.value, place))

    check_indentation(file)
    return parsed


def _new_section(
    syntax: Syntax, kind: str, file: TextFile, earlier: list[ParsedSection]
) -> ParsedSection:
    """Return an empty section. Edits address it by the path that it would have in a YAML file."""
    path: KeyPath = (kind,)
    if kind in PIPELINE_KINDS:
        kinds_in_file = [other.kind for other in earlier if other.setting.file == file.path]
        path = ("pipeline", f"{kind}s", kinds_in_file.count(kind))
    return ParsedSection(kind, Setting(syntax, file.path).merge({}, file.path, path))


def _add_setting(parent: Setting, key: str, text: Text) -> None:
    """Add a value to the list of a repeatable key, or replace the value of any other key."""
    setting = parent.ensure_child(Text(key, text.where))
    value = [*listed(setting.value), text] if key.lower() in _REPEATABLE_KEYS else text
    setting.merge(value, parent.file, (*parent.path, key))
