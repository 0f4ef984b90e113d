"""Edits Fluent Bit's YAML config, in which a setting has many spellings.

An edit keeps the file's spelling: setting `read_from_head` to True leaves the line
`readFromHead: yes` as it is.
"""

from dataclasses import dataclass
from typing import Any

from lab.deployments.formats.fluent_bit import snake_case
from lab.deployments.formats.text import TextFile, listed
from lab.deployments.formats.tree import ConfigEdit, KeyPath
from lab.deployments.formats.yaml_files import yaml_tree
from lab.shippers.fixes.text.classic_sections import reads_as, scalar_text
from lab.shippers.fixes.text.line_ends import to_unix
from lab.shippers.fixes.text.trees import plain_copy, value_at
from lab.shippers.fixes.text.yaml_text import edit_yaml, parse_yaml


@dataclass(frozen=True, slots=True, repr=False)
class _Written:
    """Holds a part of Fluent Bit's YAML config in two readings. Both are None if it is missing.

    Args:
        strings: as Fluent Bit reads it, with every scalar a string: `{"flush": "5"}`.
        typed: as the YAML editor reads it: `{"flush": 5}`.
    """

    strings: Any = None
    typed: Any = None

    def child(self, key: str | int) -> "_Written":
        return _Written(value_at(self.strings, (key,)), value_at(self.typed, (key,)))


def parse_as_strings(text: str) -> Any:
    """Parse a config as Fluent Bit does, with every scalar a string."""
    return plain_copy(yaml_tree(TextFile("", "the config", to_unix(text))))


def edit_fluent_bit_yaml(text: str, edit: ConfigEdit) -> str:
    """Return the config's text after one edit."""
    path, old = _resolve_path(text, edit.path)
    value = plain_copy(edit.value)
    match edit.action:
        case "set" | "remove":
            return edit_yaml(text, edit.action, path, _value_as_written(value, old))
        case "append":
            return _append(text, path, old, value)
        case "drop":
            return _drop(text, path, old, value)


def _resolve_path(text: str, path: KeyPath) -> tuple[KeyPath, _Written]:
    """Return a path as the file spells it, and what the file has there."""
    part = _Written(parse_as_strings(text), parse_yaml(text))
    written_path = []
    for key in path:
        written_key = _key_as_written(part.strings, key)
        written_path.append(written_key)
        part = part.child(written_key)
    return tuple(written_path), part


def _append(text: str, path: KeyPath, old: _Written, value: Any) -> str:
    """Add an item to a list. A single value acts as a list of one item."""
    if any(_reads_as_value(item, value) for item in listed(old.strings)):
        return text
    # A single value is written anew, and must still be the same string for Fluent Bit.
    items = old.typed if isinstance(old.typed, list) else listed(old.strings)
    return edit_yaml(text, "set", path, [*items, _value_as_written(value, _Written())])


def _drop(text: str, path: KeyPath, old: _Written, value: Any) -> str:
    """Delete an item from a list, or the key if that item is its single value."""
    if not any(_reads_as_value(item, value) for item in listed(old.strings)):
        return text
    if not isinstance(old.typed, list):
        return edit_yaml(text, "remove", path)

    items = zip(old.typed, old.strings, strict=True)
    kept_items = [typed for typed, strings in items if not _reads_as_value(strings, value)]
    return edit_yaml(text, "set", path, kept_items)


def _key_as_written(tree: Any, key: str | int) -> str | int:
    """Return a key as a mapping spells it, such as "readFromHead" for "read_from_head"."""
    if isinstance(key, int) or not isinstance(tree, dict) or key in tree:
        return key
    for name in reversed(tree):  # Of several spellings, the last one wins.
        if name.lower() == key.lower() or snake_case(name) == snake_case(key):
            return str(name)
    return key


def _with_keys_as_written(strings: Any, mapping: dict[str, Any]) -> dict[str | int, Any]:
    return {_key_as_written(strings, key): item for key, item in mapping.items()}


def _reads_as_value(strings: Any, value: Any) -> bool:
    """Return whether Fluent Bit reads a tree of strings as this value."""
    if isinstance(value, dict):
        wanted = _with_keys_as_written(strings, value)
        has_same_keys = isinstance(strings, dict) and strings.keys() == wanted.keys()
        return has_same_keys and all(_reads_as_value(strings[key], wanted[key]) for key in wanted)
    if isinstance(value, list):
        has_same_length = isinstance(strings, list) and len(strings) == len(value)
        return has_same_length and all(map(_reads_as_value, strings, value))
    if isinstance(strings, str):
        return reads_as(strings, value)
    return strings is None and value is None


def _value_as_written(value: Any, old: _Written) -> Any:
    """Return a new value in which the parts that the file already has keep their spelling."""
    if _reads_as_value(old.strings, value):
        return old.typed

    if isinstance(value, dict):
        mapping = _with_keys_as_written(old.strings, value)
        return {key: _value_as_written(item, old.child(key)) for key, item in mapping.items()}
    if isinstance(value, list):
        return [
            _value_as_written(item, _old_item(old, item, index)) for index, item in enumerate(value)
        ]

    if isinstance(value, bool):  # Fluent Bit's configs write `on` and `off`.
        return scalar_text(value)
    # To replace `0x10` by 16, write the string "16". The YAML editor would see no change in the
    # number, but Fluent Bit reads the two differently.
    if value is not None and value == old.typed:
        return scalar_text(value)
    return value


def _old_item(old_list: _Written, new_item: Any, new_index: int) -> _Written:
    """Return the old item with the same meaning as a new one, or else the one at its index."""
    for index, strings in enumerate(listed(old_list.strings)):
        if _reads_as_value(strings, new_item):
            return old_list.child(index)
    return old_list.child(new_index)
