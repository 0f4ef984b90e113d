"""Compares the objects of a patched input with the intended ones."""

import contextlib
import re
from collections.abc import Collection, Iterator
from typing import Any

from lab.core.errors import Refused
from lab.logs.deployment import Object, ShipperInput, redact
from lab.logs.formats.text import section, sections
from lab.logs.formats.tree import KeyPath
from lab.logs.inputs.credentials import secret_values
from lab.logs.inputs.draft import Draft, identity, text_field
from lab.shippers.fixes.config import ShipperConfig, read_config
from lab.shippers.fixes.text.config_text import parse_config

_HASHED_NAME = re.compile(r"(.+)-(?:[24-9bcdfghkmt]{10}|[0-9a-f]{8,64})")
"""Kustomize ends a generated name with ten of these characters, and charts use the start of a hexadecimal digest."""
_CHECKSUM_KEY = re.compile(r"(?i)checksum|hash|sha(?:1|256)")
_DIGEST = re.compile(r"(?:sha256:)?[0-9a-f]{8,128}")
_UNORDERED_LISTS = {"volumes": "name", "env": "name", "volumeMounts": "mountPath"}
_SAME_IF_EMPTY = (*_UNORDERED_LISTS, "annotations", "args", "securityContext")
_OBJECT_PARTS = 3
"""A place starts with an object's kind, namespace and name."""


def differences(expected: Draft, actual: Draft, source: ShipperInput, generated: Collection[KeyPath] = ()) -> list[str]:
    """Return a sentence for each place at which the objects differ from the expected ones. No sentence quotes a value.

    Args:
        expected: the original input after `apply_edits`.
        actual: the patched input.
        source: the user's options.
        generated: the places to ignore, from `generated_places`.
    """
    secrets = expected.secrets | actual.secrets | secret_values(expected) | secret_values(actual)
    try:
        trees = [_comparable(draft, read_config(draft, source)) for draft in (expected, actual)]
    except Refused as error:
        return [redact(f"The lab {error.failure}: {error.cause}.", secrets)]
    renamed_kinds = {place[0] for place in generated if len(place) == _OBJECT_PARTS}
    return [
        redact(_sentence(place, state), secrets)
        for place, state in _compare(trees[0], trees[1])
        if place not in generated and not (len(place) == _OBJECT_PARTS and place[0] in renamed_kinds)
    ]


def generated_places(first: Draft, second: Draft, source: ShipperInput) -> set[KeyPath]:
    """Return the places at which two renderings of the same input differ, such as random passwords and times."""
    trees = [_comparable(draft, read_config(draft, source)) for draft in (first, second)]
    return {place for place, _ in _compare(trees[0], trees[1])}


def _comparable(draft: Draft, config: ShipperConfig) -> dict[KeyPath, Object]:
    """Return the objects by kind, namespace and name, with parsed configs and without anything that does not count."""
    names = [item["metadata"]["name"] for item in draft.objects if item["kind"] in ("ConfigMap", "Secret")]
    stems = {name: match[1] for name in names if (match := _HASHED_NAME.fullmatch(name))}
    stems = {name: f"{stem}-HASH" for name, stem in stems.items() if [*stems.values()].count(stem) == 1}
    keys = config.container.keys()
    config_keys = {keys[file.path] for file in config.files if file.path in keys}
    objects: dict[KeyPath, Object] = {}
    for item in draft.objects:
        kind, namespace, name = identity(item)
        plain = _normalised(item, stems)
        for key in (key for key in config_keys if (key.kind, key.name) == (kind, name) and namespace in ("", config.container.namespace)):
            with contextlib.suppress(Refused):  # A script or another file that is no config compares as text.
                text = item[text_field(kind)][key.key]
                tree = parse_config(config.program, text)
                plain[text_field(kind)][key.key] = (_with_lower_case_keys(tree) if config.program == "fluent-bit" else tree) or text
        objects[kind, namespace, stems.get(name, name)] = plain
    return objects


def _with_lower_case_keys(tree: dict[str, Any]) -> dict[str, Any]:
    """Return a config of Fluent Bit with the settings of its inputs in one letter case, which it ignores."""
    for plugin in sections(section(tree, "pipeline").get("inputs")):
        for key in [key for key in plugin if key.lower() not in plugin]:
            plugin[key.lower()] = plugin.pop(key)
    return tree


def _normalised(tree: Any, stems: dict[str, str]) -> Any:
    if isinstance(tree, list):
        return [_normalised(item, stems) for item in tree]
    if not isinstance(tree, dict):
        return stems.get(tree, tree) if isinstance(tree, str) else tree
    plain = {key: _normalised(value, stems) for key, value in tree.items()}
    if isinstance(annotations := plain.get("annotations"), dict):
        checksums = [key for key, text in annotations.items() if _CHECKSUM_KEY.search(key) and _DIGEST.fullmatch(str(text).strip())]
        plain["annotations"] = {key: text for key, text in annotations.items() if key not in checksums}
    for field, key in _UNORDERED_LISTS.items():
        entries = plain.get(field)
        if isinstance(entries, list) and all(isinstance(entry, dict) and key in entry for entry in entries):
            names = [str(entry[key]) for entry in entries]
            # Of two entries with the same name, the later one wins, so their order counts.
            plain[field] = {name + "+" * names[:index].count(name): entries[index] for index, name in enumerate(names)}
    if plain.get("command") and isinstance(plain["command"], list) and isinstance(plain.get("args"), list):
        plain["command"] += plain.pop("args")
    return {key: value for key, value in plain.items() if not (key in _SAME_IF_EMPTY and value in ({}, []))}


def _compare(expected: Any, actual: Any, place: KeyPath = ()) -> Iterator[tuple[KeyPath, str]]:
    if isinstance(expected, list) and isinstance(actual, list):
        expected, actual = dict(enumerate(expected)), dict(enumerate(actual))
    elif isinstance(expected, list) or isinstance(actual, list):
        yield place, "has another value than intended"
        return
    if isinstance(expected, dict) and isinstance(actual, dict):
        for key in {**expected, **actual}:
            below = (*place, key) if place else key
            if key in expected and key in actual:
                yield from _compare(expected[key], actual[key], below)
            else:
                yield below, "is missing" if key in expected else "is not intended"
    elif expected != actual or isinstance(expected, bool) != isinstance(actual, bool):
        yield place, "has another value than intended"


def _sentence(place: KeyPath, state: str) -> str:
    kind, _, name, *keys = place
    path = "".join(f"[{key}]" if isinstance(key, int) else f".{key}" for key in keys).removeprefix(".")
    return f"In the {kind} {name}, {path} {state}." if keys else f"The {kind} {name} {state}."
