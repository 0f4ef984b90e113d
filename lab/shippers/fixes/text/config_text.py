"""Parses and edits the config file of a shipper, in the syntax that the file has.

The Collector and Filebeat use plain YAML. Fluent Bit has its classic syntax, and a YAML form in
which a setting has many spellings. An edit of that form keeps the file's spelling: setting
`read_from_head` to True leaves the line `readFromHead: yes` as it is.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from lab.logs.formats.fluent_bit import FLUENT_BIT, snake_case
from lab.logs.formats.text import TextFile, listed
from lab.logs.formats.tree import ConfigEdit, KeyPath
from lab.logs.formats.yaml_files import yaml_tree
from lab.shippers.fixes.text.classic_sections import (
    is_classic,
    parse_classic,
    reads_as,
    scalar_text,
)
from lab.shippers.fixes.text.classic_text import edit_classic
from lab.shippers.fixes.text.line_ends import to_unix
from lab.shippers.fixes.text.trees import plain_copy, value_at
from lab.shippers.fixes.text.yaml_text import edit_yaml, parse_yaml


@dataclass(frozen=True, slots=True, repr=False)
class _Written:
    """Holds a part of Fluent Bit's YAML config in two readings. Both are None if it is missing.

    Args:
        texts: as Fluent Bit reads it, with every scalar a string: `{"flush": "5"}`.
        typed: as the YAML editor reads it: `{"flush": 5}`.
    """

    texts: Any = None
    typed: Any = None

    def child(self, key: str | int) -> "_Written":
        return _Written(value_at(self.texts, (key,)), value_at(self.typed, (key,)))


def parse_config(program: str, text: str) -> dict[str, Any]:
    """Return the tree that the path of a `ConfigEdit` walks. All scalars of Fluent Bit are texts.

    The tree is empty if the file is not a mapping. Use `parse_yaml` for the files of Filebeat that
    are a list of inputs.

    Raises:
        Refused: the text is not valid YAML.
    """
    if program != FLUENT_BIT.name:
        tree = parse_yaml(text)
    elif is_classic(text):
        tree = parse_classic(text)
    else:
        tree = _parse_as_texts(text)
    return tree if isinstance(tree, dict) else {}


def edit_config(program: str, text: str, edits: Sequence[ConfigEdit]) -> str:
    """Return a file's text after the edits. The caller selects the edits that belong to the file.

    Raises:
        Refused: an edit does not fit the file, or would change another setting too.
    """
    for edit in edits:
        if program != FLUENT_BIT.name:
            text = edit_yaml(text, edit.action, edit.path, edit.value)
        elif _needs_classic_editor(edit.file, text):
            text = edit_classic(text, edit.action, edit.path, edit.value)
        else:
            text = _edit_fluent_bit_yaml(text, edit)
    return text


def _needs_classic_editor(file_name: str, text: str) -> bool:
    if not is_classic(text):
        return False
    # An empty config does not show its syntax, so the file's name decides.
    is_empty = not parse_classic(text)
    return not (is_empty and file_name.endswith((".yaml", ".yml")))


def _parse_as_texts(text: str) -> Any:
    return plain_copy(yaml_tree(TextFile("", "the config", to_unix(text))))


def _edit_fluent_bit_yaml(text: str, edit: ConfigEdit) -> str:
    old = _Written(_parse_as_texts(text), parse_yaml(text))
    path: KeyPath = ()
    for key in edit.path:
        written_key = _key_as_written(old.texts, key)
        path = (*path, written_key)
        old = old.child(written_key)

    value = plain_copy(edit.value)
    if edit.action in ("set", "remove"):
        return edit_yaml(text, edit.action, path, _value_as_written(value, old))

    # A single value acts as a list of one item, like a key with one line in the classic syntax.
    is_list = isinstance(old.typed, list)
    old_items = zip(listed(old.typed), listed(old.texts), strict=True)
    other_items = [typed for typed, texts in old_items if not _has_meaning(texts, value)]
    is_listed = len(other_items) < len(listed(old.typed))

    if edit.action == "append" and not is_listed:
        items = old.typed if is_list else listed(old.texts)
        return edit_yaml(text, "set", path, [*items, _value_as_written(value, _Written())])
    if edit.action == "drop" and is_listed:
        return edit_yaml(text, "set" if is_list else "remove", path, other_items)
    return text


def _key_as_written(tree: Any, key: str | int) -> str | int:
    """Return a key as a mapping spells it, such as "readFromHead" for "read_from_head"."""
    if isinstance(key, int) or not isinstance(tree, dict) or key in tree:
        return key
    for name in reversed(tree):
        if name.lower() == key.lower() or snake_case(name) == snake_case(key):
            return str(name)
    return key


def _with_keys_as_written(texts: Any, mapping: dict[str, Any]) -> dict[str | int, Any]:
    return {_key_as_written(texts, key): item for key, item in mapping.items()}


def _has_meaning(texts: Any, value: Any) -> bool:
    """Return whether Fluent Bit reads a tree of texts as this value."""
    if isinstance(value, dict):
        wanted = _with_keys_as_written(texts, value)
        has_same_keys = isinstance(texts, dict) and texts.keys() == wanted.keys()
        return has_same_keys and all(_has_meaning(texts[key], wanted[key]) for key in wanted)
    if isinstance(value, list):
        has_same_length = isinstance(texts, list) and len(texts) == len(value)
        return has_same_length and all(map(_has_meaning, texts, value))
    if isinstance(texts, str):
        return reads_as(texts, value)
    return texts is None and value is None


def _value_as_written(value: Any, old: _Written) -> Any:
    """Return a new value in which the parts that the file already has keep their spelling."""
    if _has_meaning(old.texts, value):
        return old.typed

    if isinstance(value, dict):
        mapping = _with_keys_as_written(old.texts, value)
        return {key: _value_as_written(item, old.child(key)) for key, item in mapping.items()}
    if isinstance(value, list):
        return [
            _value_as_written(item, _old_item(old, item, index)) for index, item in enumerate(value)
        ]

    # If the file has `0x10`, the YAML editor sees no change in a new 16, but Fluent Bit does.
    differs_only_as_text = value is not None and value == old.typed
    if isinstance(value, bool) or differs_only_as_text:
        return scalar_text(value)
    return value


def _old_item(old_list: _Written, new_item: Any, new_index: int) -> _Written:
    """Return the old item with the same meaning as a new one, or else the one at its index."""
    for index, texts in enumerate(listed(old_list.texts)):
        if _has_meaning(texts, new_item):
            return old_list.child(index)
    return old_list.child(new_index)
