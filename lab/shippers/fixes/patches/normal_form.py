"""Brings Kubernetes objects into a form in which only the differences that matter remain.

Two renderings may differ in the style of the shipper's config, in the order of volumes, or in a
hash that follows the config's text. In the normal form, the config is parsed, such lists are
mappings by name, and such hashes are gone.
"""

import re
from collections import Counter
from contextlib import suppress
from typing import Any

from lab.core.errors import Refused
from lab.deployments.formats.text import section, sections
from lab.deployments.inputs.objects.draft import Draft, identity, text_field
from lab.experiments.shipper import ShipperInput
from lab.logs.pod_specs import Object
from lab.shippers.fixes.config import read_config
from lab.shippers.fixes.text.config_text import parse_config

_HASHED_NAME = re.compile(r"(.+)-(?:[24-9bcdfghkmt]{10}|[0-9a-f]{8,64})")
"""Kustomize ends a generated name with ten such characters, and charts use a hexadecimal digest."""
_CHECKSUM_KEY = re.compile(r"(?i)checksum|hash|sha(?:1|256)")
_DIGEST = re.compile(r"(?:sha256:)?[0-9a-f]{8,128}")
_KEY_BY_UNORDERED_LIST = {"volumes": "name", "env": "name", "volumeMounts": "mountPath"}
_SAME_IF_EMPTY = (*_KEY_BY_UNORDERED_LIST, "annotations", "args", "securityContext")
"""To leave one of these fields out means the same as to leave it empty."""


def normal_objects(draft: Draft, source: ShipperInput) -> dict[tuple[str, str, str], Object]:
    """Return the rendered objects in their normal form, by their kind, namespace and name."""
    config = read_config(draft, source)
    mounted = config.container.keys_by_path()
    config_entries = {mounted[file.path] for file in config.files if file.path in mounted}
    stable_names = _names_without_hashes(draft)

    objects = {}
    for item in draft.objects:
        kind, namespace, name = identity(item)
        normal = _normal_form(item, stable_names)
        if namespace in ("", config.container.namespace):
            keys = [
                entry.key for entry in config_entries if (entry.kind, entry.name) == (kind, name)
            ]
            _parse_config_entries(item, normal, keys, config.program)
        objects[kind, namespace, stable_names.get(name, name)] = normal
    return objects


def _parse_config_entries(item: Object, normal: Object, keys: list[str], program: str) -> None:
    """Put parsed configs into an object's normal form. A script or the like stays a text."""
    for key in keys:
        field = text_field(item["kind"])
        text = item[field][key]
        with suppress(Refused):
            tree = parse_config(program, text)
            if program == "fluent-bit":
                _lowercase_input_keys(tree)
            normal[field][key] = tree or text


def _names_without_hashes(draft: Draft) -> dict[str, str]:
    """Return "agent-HASH" for "agent-5b8d9f7c", unless two names have the same stem."""
    stem_by_name = {}
    for item in draft.objects:
        if item["kind"] in ("ConfigMap", "Secret"):
            name = item["metadata"]["name"]
            if match := _HASHED_NAME.fullmatch(name):
                stem_by_name[name] = match[1]

    counts = Counter(stem_by_name.values())
    return {name: f"{stem}-HASH" for name, stem in stem_by_name.items() if counts[stem] == 1}


def _normal_form(tree: Any, stable_names: dict[str, str]) -> Any:
    if isinstance(tree, str):
        return stable_names.get(tree, tree)
    if isinstance(tree, list):
        return [_normal_form(item, stable_names) for item in tree]
    if not isinstance(tree, dict):
        return tree
    fields = {key: _normal_form(value, stable_names) for key, value in tree.items()}
    return _normalize_fields(fields)


def _normalize_fields(fields: Object) -> Object:
    """Normalize a mapping at any depth, since a pod's place differs between kinds of workload."""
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
    """Return whether an annotation is like `checksum/config: 9f86d081`."""
    return bool(_CHECKSUM_KEY.search(key) and _DIGEST.fullmatch(text.strip()))


def _by_key(entries: list[Any], key: str) -> Object | list[Any]:
    """Turn `[{"name": "a"}]` into `{"a": {"name": "a"}}`, if each entry has the key."""
    if not all(isinstance(entry, dict) and key in entry for entry in entries):
        return entries

    # The order of entries with the same name matters, so they become "a", "a+", "a++".
    by_name = {}
    seen: Counter[str] = Counter()
    for entry in entries:
        name = str(entry[key])
        by_name[name + "+" * seen[name]] = entry
        seen[name] += 1
    return by_name


def _lowercase_input_keys(tree: dict[str, Any]) -> None:
    """Turn "DB" into "db", unless an input has both. Fluent Bit ignores the letter case."""
    for settings in sections(section(tree, "pipeline").get("inputs")):
        other_spellings = [key for key in settings if key.lower() not in settings]
        for key in other_spellings:
            settings[key.lower()] = settings.pop(key)
