"""Describes the edits of a fix in short lines, under the names that the user gave the components."""

from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Any

from lab.logs.formats.text import section
from lab.logs.formats.tree import ConfigEdit, KeyPath
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import AddArgument, AddVariable, AddVolume, Edit, SetSecurityContext
from lab.shippers.fixes.text.config_text import parse_config
from lab.shippers.fixes.text.trees import value_at
from lab.shippers.fixes.text.yaml_text import parse_yaml

_NAMED_BY_KEY = ("receivers", "processors", "exporters", "extensions", "connectors", "pipelines")
"""In these sections of the Collector's config, each key is the name of a component."""


def edit_lines(config: ShipperConfig, edit: Edit) -> list[str]:
    """Return lines such as `input tail (k8s-logs): refresh_interval 1`. They may quote secrets of the config."""
    match edit:
        case ConfigEdit():
            text = next(file.text for file in config.files if file.path == edit.file)
            component, keys = _split_path(_parse(config.program, text, is_list=isinstance(edit.path[0], int)), edit.path)
            return [f"{component}: {change}" for change in _changes(edit.action, keys, edit.value)]
        case AddVolume():
            part = f", subPathExpr {edit.subfolder}" if edit.subfolder else ""
            return [f"pod: {kind} volume at {edit.mount_path} {_plain(source)}{part}" for kind, source in edit.source.items()]
        case AddArgument():
            return [f"pod: argument {edit.argument}"]
        case AddVariable():
            return [f"pod: variable {_plain(edit.entry)}"]
        case SetSecurityContext():
            return [f"pod: securityContext.{edit.field} {_plain(edit.value)}"]


def changed_settings(config: ShipperConfig, edits: Sequence[Edit]) -> list[str]:
    """Return the lines of all edits, without those whose value a later edit replaces."""
    places = [(edit.file, edit.path) if isinstance(edit, ConfigEdit) and edit.action == "set" else None for edit in edits]
    final = [edit for index, edit in enumerate(edits) if places[index] is None or places[index] not in places[index + 1 :]]
    return [line for edit in final for line in edit_lines(config, edit)]


@lru_cache(maxsize=8)
def _parse(program: str, text: str, *, is_list: bool) -> Any:
    return parse_yaml(text) if is_list else parse_config(program, text)


def _split_path(tree: Any, path: KeyPath) -> tuple[str, KeyPath]:
    """Return the title of the component into which a path leads, and the rest of the path."""
    for place, key in enumerate(path):
        parent = str(path[place - 1]) if place else "inputs"  # A further file of Filebeat is a list of inputs.
        kind = parent.rpartition(".")[2].lower().removesuffix("s")
        if isinstance(key, str) and parent in _NAMED_BY_KEY:
            return f"{kind} {key}", path[place + 1 :]
        siblings, tree = tree, value_at(tree, (key,))
        if isinstance(key, int) and isinstance(tree, dict):
            settings = {str(name).lower(): value for name, value in tree.items()}
            plugin, own = _plugin(tree) or key + 1, settings.get("alias") or settings.get("id")
            if sum(_plugin(one) == plugin for one in siblings) > 1:
                own = own or settings.get("tag") or settings.get("match")
            return f"{kind} {plugin}" + (f" ({own})" if own else ""), path[place + 1 :]
    return ("service", path[1:]) if path[0] == "service" else ("config", path)


def _plugin(settings: Any) -> Any:
    return next((value for key, value in section(settings).items() if str(key).lower() in ("name", "type")), None)


def _changes(action: str, keys: KeyPath, value: Any) -> Iterator[str]:
    name = ".".join(map(str, keys))
    if action == "set" and isinstance(value, Mapping) and value:
        yield from (change for key, item in value.items() for change in _changes(action, (*keys, key), item))
    else:
        shown = _plain(value)
        forms = {"set": f"{name} {shown}", "remove": f"remove {name}", "append": f"add {shown} to {name}"}
        yield forms.get(action, f"remove {shown} from {name}").strip()


def _plain(value: Any) -> str:
    """Return a value on one line. Nothing is escaped, because a secret could not be found and hidden afterwards."""
    if isinstance(value, Mapping):
        return "{" + ", ".join(f"{key}: {_plain(item)}" for key, item in value.items()) + "}"
    if isinstance(value, list | tuple):
        return f"[{', '.join(map(_plain, value))}]"
    return "null" if value is None else str(value).lower() if isinstance(value, bool) else str(value)
