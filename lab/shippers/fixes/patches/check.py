"""Compares the objects of a patched input with the intended ones.

Two renderings may differ in ways that do not matter: the style of a config, the order of volumes,
or a hash that follows the config's text. Both sides are therefore first brought into a normal form.
A *place* is a path into the objects: `("DaemonSet", "logging", "agent", "spec", ...)`.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from lab.core.errors import Refused
from lab.logs.deployment import Object, ShipperInput, redact
from lab.logs.formats.text import section, sections
from lab.logs.formats.tree import KeyPath
from lab.logs.inputs.credentials import secret_values
from lab.logs.inputs.draft import Draft, identity, text_field
from lab.shippers.fixes.config import read_config
from lab.shippers.fixes.text.config_text import parse_config
from lab.shippers.fixes.text.trees import dotted

_HASHED_NAME = re.compile(r"(.+)-(?:[24-9bcdfghkmt]{10}|[0-9a-f]{8,64})")
"""Kustomize ends a generated name with ten such characters, and charts use a hexadecimal digest."""
_CHECKSUM_KEY = re.compile(r"(?i)checksum|hash|sha(?:1|256)")
_DIGEST = re.compile(r"(?:sha256:)?[0-9a-f]{8,128}")

_KEY_BY_UNORDERED_LIST = {"volumes": "name", "env": "name", "volumeMounts": "mountPath"}
_SAME_IF_EMPTY = (*_KEY_BY_UNORDERED_LIST, "annotations", "args", "securityContext")
"""To leave one of these fields out means the same as to leave it empty."""


@dataclass(frozen=True, slots=True)
class _Difference:
    """Holds a place, and the words for what is wrong there, such as "is missing"."""

    place: KeyPath
    problem: str

    def describe(self) -> str:
        kind, _namespace, name, *keys = self.place
        if keys:
            return f"In the {kind} {name}, {dotted(tuple(keys))} {self.problem}."
        return f"The {kind} {name} {self.problem}."


def differences(
    expected: Draft, actual: Draft, source: ShipperInput, generated: Collection[KeyPath] = ()
) -> list[str]:
    """Return a sentence for each place at which the objects differ. No sentence quotes a value.

    `expected` is the original input after `apply_edits`, and `actual` is the patched input. The
    places in `generated`, which come from `generated_places`, are ignored.
    """
    secrets = expected.secrets | actual.secrets | secret_values(expected) | secret_values(actual)
    try:
        expected_objects = _comparable_objects(expected, source)
        actual_objects = _comparable_objects(actual, source)
    except Refused as error:
        return [redact(f"The lab {error.failure}: {error.cause}.", secrets)]

    # An object with a generated name is missing under one name, and unexpected under another.
    renamed_kinds = {place[0] for place in generated if _is_whole_object(place)}

    sentences = []
    for difference in _compare(expected_objects, actual_objects):
        place = difference.place
        is_renamed = _is_whole_object(place) and place[0] in renamed_kinds
        if place not in generated and not is_renamed:
            sentences.append(redact(difference.describe(), secrets))
    return sentences


def generated_places(first: Draft, second: Draft, source: ShipperInput) -> set[KeyPath]:
    """Return where two renderings of the same input differ, as in a random password or a time."""
    first_objects = _comparable_objects(first, source)
    second_objects = _comparable_objects(second, source)
    return {difference.place for difference in _compare(first_objects, second_objects)}


def _is_whole_object(place: KeyPath) -> bool:
    return len(place) == 3  # The kind, the namespace and the name.


def _compare(expected: Any, actual: Any, place: KeyPath = ()) -> Iterator[_Difference]:
    if isinstance(expected, list) and isinstance(actual, list):
        expected = dict(enumerate(expected))
        actual = dict(enumerate(actual))

    if not (isinstance(expected, dict) and isinstance(actual, dict)):
        # In Python, True equals 1.
        if expected != actual or isinstance(expected, bool) != isinstance(actual, bool):
            yield _Difference(place, "has another value than intended")
        return

    for key in expected | actual:
        child_place = (*place, key) if place else key  # At the top, a key is an object's place.
        if key not in actual:
            yield _Difference(child_place, "is missing")
        elif key not in expected:
            yield _Difference(child_place, "is not intended")
        else:
            yield from _compare(expected[key], actual[key], child_place)


def _comparable_objects(draft: Draft, source: ShipperInput) -> dict[KeyPath, Object]:
    """Return the objects in their normal form and with parsed configs, by their places."""
    config = read_config(draft, source)
    key_by_file = config.container.keys()
    config_keys = {key_by_file[file.path] for file in config.files if file.path in key_by_file}
    stable_names = _names_without_hashes(draft)

    objects: dict[KeyPath, Object] = {}
    for item in draft.objects:
        kind, namespace, name = identity(item)
        normal = _normal_form(item, stable_names)

        is_beside_shipper = namespace in ("", config.container.namespace)
        for key in config_keys:
            if is_beside_shipper and key.kind == kind and key.name == name:
                text = item[text_field(kind)][key.key]
                with suppress(Refused):  # A script, or another file that is no config, stays text.
                    normal[text_field(kind)][key.key] = _parse(config.program, text) or text

        objects[kind, namespace, stable_names.get(name, name)] = normal
    return objects


def _names_without_hashes(draft: Draft) -> dict[str, str]:
    """Return "agent-HASH" for a name like "agent-5b8d9", unless two names have the same stem."""
    stem_by_name = {}
    for item in draft.objects:
        if item["kind"] in ("ConfigMap", "Secret"):
            name = item["metadata"]["name"]
            if match := _HASHED_NAME.fullmatch(name):
                stem_by_name[name] = match[1]

    counts = Counter(stem_by_name.values())
    return {name: f"{stem}-HASH" for name, stem in stem_by_name.items() if counts[stem] == 1}


def _parse(program: str, text: str) -> dict[str, Any]:
    tree = parse_config(program, text)
    if program == "fluent-bit":
        # Fluent Bit ignores the letter case, and a patch may write an input's key in upper case.
        for settings in sections(section(tree, "pipeline").get("inputs")):
            other_spellings = [key for key in settings if key.lower() not in settings]
            for key in other_spellings:
                settings[key.lower()] = settings.pop(key)
    return tree


def _normal_form(tree: Any, stable_names: dict[str, str]) -> Any:
    """Return a copy of a part of an object, without anything that does not count."""
    if isinstance(tree, str):
        return stable_names.get(tree, tree)
    if isinstance(tree, list):
        return [_normal_form(item, stable_names) for item in tree]
    if not isinstance(tree, dict):
        return tree
    fields = {key: _normal_form(value, stable_names) for key, value in tree.items()}

    if isinstance(fields.get("annotations"), dict):
        fields["annotations"] = _without_checksums(fields["annotations"])
    for field, key in _KEY_BY_UNORDERED_LIST.items():
        if isinstance(fields.get(field), list):
            fields[field] = _by_key(fields[field], key)

    # The container gets the command and the arguments as one list.
    command = fields.get("command")
    if command and isinstance(command, list) and isinstance(fields.get("args"), list):
        fields["command"] = command + fields.pop("args")

    for field in _SAME_IF_EMPTY:
        if fields.get(field) in ({}, []):
            del fields[field]
    return fields


def _without_checksums(annotations: Object) -> Object:
    return {key: text for key, text in annotations.items() if not _is_checksum(key, str(text))}


def _is_checksum(key: str, text: str) -> bool:
    return bool(_CHECKSUM_KEY.search(key) and _DIGEST.fullmatch(text.strip()))


def _by_key(entries: list[Any], key: str) -> Object | list[Any]:
    """Turn a list into a mapping by the entries' names, if each entry has one."""
    if not all(isinstance(entry, dict) and key in entry for entry in entries):
        return entries

    # Of two entries with the same name, the later one wins. A "+" keeps them apart and in order.
    by_name = {}
    seen: Counter[str] = Counter()
    for entry in entries:
        name = str(entry[key])
        by_name[name + "+" * seen[name]] = entry
        seen[name] += 1
    return by_name
