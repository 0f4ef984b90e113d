"""Loads the config files of Vector, in TOML, YAML or JSON, and merges them into one tree."""

import re
import tomllib
from collections.abc import Iterator, Sequence
from pathlib import PurePosixPath
from typing import Any

from lab.core.errors import Refused
from lab.deployments.formats.reader import Reader
from lab.deployments.formats.text import Text, TextFile, located
from lab.deployments.formats.yaml_files import pasting_mistake, yaml_config

_SUFFIXES = (".toml", ".yaml", ".yml", ".json")
_UNQUOTED_VARIABLE = re.compile(r"(?m)=[ \t]*(\$\{[^}\n\"]*\}|\$\w+)[ \t]*$")
"""This matches the value in `port = ${PORT}`. Vector expands variables before it parses a file, so
it accepts that. The lab parses first, and must add quotes."""
_COMPONENT_HEADER = re.compile(r'\s*\[\w+\."?(?P<name>[\w-]+)')  # This finds out in [sinks.out].


def load_config(reader: Reader, paths: Sequence[str]) -> dict[str, Any]:
    """Return the merged tree of these files. A path that ends in /* stands for a folder."""
    config: dict[str, Any] = {}
    for path in paths:
        for tree in _load_trees(reader, path):
            config = _merge(config, tree)
    return config


def _load_trees(reader: Reader, pattern: str) -> Iterator[dict[str, Any]]:
    if not pattern.endswith("/*"):
        yield from map(_parse, reader.open(pattern))
        return

    yield from map(_parse, _open_config_files(reader, pattern))

    # A folder may also have one component in each file, as in sinks/NAME.yaml.
    folder = pattern.removesuffix("/*")
    for group in ("sources", "transforms", "sinks"):
        for file in _open_config_files(reader, f"{folder}/{group}/*"):
            name = Text(PurePosixPath(file.path).stem, file.label)
            yield {group: {name: _parse(file)}}


def _open_config_files(reader: Reader, pattern: str) -> list[TextFile]:
    return [file for file in reader.open(pattern) if file.path.endswith(_SUFFIXES)]


def _merge(base: dict[str, Any], update: dict[str, Any]) -> dict[str, Any]:
    """Merge two trees at all depths. Where both have a value, that of `update` wins."""
    merged = base | update
    for key, value in update.items():
        if isinstance(value, dict) and isinstance(base.get(key), dict):
            merged[key] = _merge(base[key], value)
    return merged


def _parse(file: TextFile) -> dict[str, Any]:
    if file.path.endswith(_SUFFIXES):
        is_toml = file.path.endswith(".toml")
    else:  # Without a known suffix, a header such as [sinks.out] reveals TOML.
        is_toml = bool(re.search(r"(?m)^\s*\[(?:sources|sinks)", file.text))
    return _parse_toml(file) if is_toml else yaml_config(file)


def _parse_toml(file: TextFile) -> dict[str, Any]:
    try:
        parsed = tomllib.loads(_UNQUOTED_VARIABLE.sub(r'= "\1"', file.text))
    except (tomllib.TOMLDecodeError, RecursionError) as error:
        raise _toml_error(file, error) from None
    return _with_places(parsed, file)


def _with_places(parsed: dict[str, Any], file: TextFile) -> dict[str, Any]:
    """Turn each key and value into a `Text`, which knows its location for error messages.

    tomllib keeps no lines, so all values below [sinks.out] get the line of that header.
    """
    header_places: dict[str, str] = {}
    for line in file.lines():
        if header := _COMPONENT_HEADER.match(line):
            header_places.setdefault(header["name"], line.where)

    tree: dict[str, Any] = {}
    for key, value in parsed.items():
        if isinstance(value, dict):
            group: dict[str, Any] = {}
            for name, component in value.items():
                group |= located({name: component}, header_places.get(name, file.label))
            tree[Text(key, file.label)] = group
        else:
            tree |= located({key: value}, file.label)
    return tree


def _toml_error(file: TextFile, error: Exception) -> Refused:
    position = re.search(r"at line (\d+)", str(error))  # Otherwise it says "at end of document".
    line = int(position[1]) if position else file.text.count("\n") + 1
    if pasting_error := pasting_mistake(file, line):
        return pasting_error
    return Refused(f"read {file.at(line)}", "it is not valid TOML", "correct this line")
