"""Describes edits in short lines for the user, such as `input tail (k8s-logs): refresh_interval 1`.

A line names the component as the user knows it, and not by its index in a list. The lines may quote
secrets of the config, which the caller must hide.
"""

from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Any

from lab.deployments.formats.text import section
from lab.deployments.formats.tree import ConfigEdit, KeyPath
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import AddArgument, AddVariable, AddVolume, Edit, SetSecurityContext
from lab.shippers.fixes.text.config_text import parse_config
from lab.shippers.fixes.text.trees import Action, value_at
from lab.shippers.fixes.text.yaml_text import parse_yaml

_NAMED_BY_KEY = ("receivers", "processors", "exporters", "extensions", "connectors", "pipelines")
"""In these sections of the Collector's config, each key is the name of a component."""


def describe_edit(config: ShipperConfig, edit: Edit) -> list[str]:
    """Return a line for each setting that an edit changes."""
    match edit:
        case ConfigEdit():
            text = next(file.text for file in config.files if file.path == edit.file)
            tree = _parse(config.program, text, is_list=isinstance(edit.path[0], int))
            component, keys = _split_off_component(tree, edit.path)
            return [f"{component}: {change}" for change in _describe(edit.action, keys, edit.value)]
        case AddVolume():
            subfolder = f", subPathExpr {edit.subfolder}" if edit.subfolder else ""
            return [
                f"pod: {kind} volume at {edit.mount_path} {_one_line(source)}{subfolder}"
                for kind, source in edit.source.items()
            ]
        case AddArgument():
            return [f"pod: argument {edit.argument}"]
        case AddVariable():
            return [f"pod: variable {_one_line(edit.entry)}"]
        case SetSecurityContext():
            return [f"pod: securityContext.{edit.field} {_one_line(edit.value)}"]


def changed_settings(config: ShipperConfig, edits: Sequence[Edit]) -> list[str]:
    """Return the lines of all edits, except of an edit whose value a later one replaces."""
    lines = []
    for index, edit in enumerate(edits):
        if not any(_are_for_same_setting(edit, later) for later in edits[index + 1 :]):
            lines += describe_edit(config, edit)
    return lines


def _are_for_same_setting(first: Edit, second: Edit) -> bool:
    if not (isinstance(first, ConfigEdit) and isinstance(second, ConfigEdit)):
        return False
    is_same_place = first.file == second.file and first.path == second.path
    return is_same_place and first.action == second.action == "set"


@lru_cache(maxsize=8)
def _parse(program: str, text: str, *, is_list: bool) -> Any:
    """Parse a config file. One that is a list as a whole holds further inputs of Filebeat."""
    return parse_yaml(text) if is_list else parse_config(program, text)


def _split_off_component(tree: Any, path: KeyPath) -> tuple[str, KeyPath]:
    """Return the title of the component into which a path leads, and the rest of the path.

    For example:

        ("exporters", "kafka", "topic")      ->  "exporter kafka", ("topic",)
        ("pipeline", "inputs", 0, "db")      ->  "input tail", ("db",)
        ("service", "flush")                 ->  "service", ("flush",)
    """
    for depth, key in enumerate(path):
        group = str(path[depth - 1]) if depth > 0 else "inputs"
        siblings = value_at(tree, path[:depth])
        if isinstance(key, str) and group in _NAMED_BY_KEY:
            name = key
        elif isinstance(key, int) and isinstance(value_at(siblings, (key,)), dict):
            name = _name_of_item(siblings, key)
        else:
            continue
        return f"{_singular(group)} {name}", path[depth + 1 :]

    if path[0] == "service":
        return "service", path[1:]
    return "config", path


def _singular(group: str) -> str:
    """Return "input" for "filebeat.inputs"."""
    last_word = group.rpartition(".")[2]
    return last_word.lower().removesuffix("s")


def _name_of_item(components: list[Any], index: int) -> str:
    """Return a component's plugin, with what tells it from the others: "tail (k8s-logs)"."""
    settings = {str(key).lower(): value for key, value in components[index].items()}
    plugin = _plugin_of(components[index])

    label = settings.get("alias") or settings.get("id")
    if plugin and not label and [*map(_plugin_of, components)].count(plugin) > 1:
        label = settings.get("tag") or settings.get("match")
    name = str(plugin or index + 1)
    return f"{name} ({label})" if label else name


def _plugin_of(component: Any) -> Any:
    for key, value in section(component).items():
        if str(key).lower() in ("name", "type"):
            return value
    return None


def _describe(action: Action, keys: KeyPath, value: Any) -> Iterator[str]:
    """Yield the words for an edit within a component. A mapping gives one entry for each key."""
    if action == "set" and isinstance(value, Mapping) and value:
        for key, item in value.items():
            yield from _describe(action, (*keys, key), item)
        return

    name = ".".join(map(str, keys))
    match action:
        case "set":
            words = f"{name} {_one_line(value)}"
        case "remove":
            words = f"remove {name}"
        case "append":
            words = f"add {_one_line(value)} to {name}"
        case "drop":
            words = f"remove {_one_line(value)} from {name}"
    yield words.strip()


def _one_line(value: Any) -> str:
    """Return a value as text. Nothing is escaped, since an escaped secret could not be hidden."""
    if isinstance(value, Mapping):
        return "{" + ", ".join(f"{key}: {_one_line(item)}" for key, item in value.items()) + "}"
    if isinstance(value, list | tuple):
        return "[" + ", ".join(map(_one_line, value)) + "]"
    if isinstance(value, bool):
        return str(value).lower()
    return "null" if value is None else str(value)
