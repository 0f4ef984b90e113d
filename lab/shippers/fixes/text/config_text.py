"""Parses and edits the config file of a shipper, in the syntax that the file has."""

from collections.abc import Sequence
from typing import Any

from lab.logs.formats.fluent_bit import FLUENT_BIT, snake_case
from lab.logs.formats.text import TextFile, listed, yaml_tree
from lab.logs.formats.tree import ConfigEdit, KeyPath
from lab.shippers.fixes.text.classic_text import as_text, edit_classic, is_classic, parse_classic, says
from lab.shippers.fixes.text.line_ends import to_unix
from lab.shippers.fixes.text.trees import has_key, plain, value_at
from lab.shippers.fixes.text.yaml_text import edit_yaml, parse_yaml


def parse_config(program: str, text: str) -> dict[str, Any]:
    """Return the tree that the path of a `ConfigEdit` walks. All values of Fluent Bit are texts.

    The tree is empty if the file is no mapping. `parse_yaml` reads the files of Filebeat that are a list of inputs.

    Raises:
        Refused: the text is not valid YAML.
    """
    parse = parse_yaml if program != FLUENT_BIT.name else parse_classic if is_classic(text) else _texts
    tree = parse(text)
    return tree if isinstance(tree, dict) else {}


def edit_config(program: str, text: str, edits: Sequence[ConfigEdit]) -> str:
    """Return a file's text after these edits. The caller selects the edits that belong to this file.

    Raises:
        Refused: an edit does not fit the file, or would change another setting too.
    """
    for edit in edits:
        if program != FLUENT_BIT.name:
            text = edit_yaml(text, edit.action, edit.path, edit.value)
        elif is_classic(text) and (parse_classic(text) or not edit.file.endswith((".yaml", ".yml"))):
            text = edit_classic(text, edit.action, edit.path, edit.value)
        else:
            text = _edit_fluent_bit_yaml(text, edit)
    return text


def _texts(text: str) -> Any:
    return plain(yaml_tree(TextFile("", "the config", to_unix(text))))


def _edit_fluent_bit_yaml(text: str, edit: ConfigEdit) -> str:
    texts, value = _texts(text), plain(edit.value)
    path: KeyPath = ()
    for key in edit.path:
        path = (*path, _spelling(value_at(texts, path), key))
    old_texts, old = value_at(texts, path), value_at(parse_yaml(text), path)
    if edit.action in ("set", "remove"):
        return edit_yaml(text, edit.action, path, _respelt(value, old_texts, old))
    # A single value counts as a list with one item, like a key that appears once in the classic syntax.
    others = [item for item, item_texts in zip(listed(old), listed(old_texts), strict=True) if not _means(item_texts, value)]
    is_present = len(others) < len(listed(old))
    if is_present == (edit.action == "append"):
        return text
    if edit.action == "append":
        return edit_yaml(text, "set", path, [*listed(old if isinstance(old, list) else old_texts), _respelt(value, None, None)])
    return edit_yaml(text, "set" if isinstance(old, list) else "remove", path, others)


def _spelling(tree: Any, key: str | int) -> str | int:
    """Return a key as a mapping spells it. Fluent Bit accepts any letter case, and camel case in place of underscores."""
    if isinstance(key, int) or not isinstance(tree, dict) or key in tree:
        return key
    return next((name for name in reversed(tree) if name.lower() == key.lower() or snake_case(name) == snake_case(key)), key)


def _means(texts: Any, value: Any) -> bool:
    """Return whether Fluent Bit reads this value from the parsed texts."""
    if isinstance(value, dict):
        keys = {_spelling(texts, key): item for key, item in value.items()}
        return isinstance(texts, dict) and texts.keys() == keys.keys() and all(_means(texts[key], item) for key, item in keys.items())
    if isinstance(value, list):
        return isinstance(texts, list) and len(texts) == len(value) and all(map(_means, texts, value))
    return says(texts, value) if isinstance(texts, str) else texts is None and value is None


def _respelt(value: Any, texts: Any, old: Any) -> Any:
    """Return a value in which the parts that are already there are as in the file. `texts` and `old` are its two parsed forms."""
    if _means(texts, value):
        return old
    if isinstance(value, dict):
        keys = {_spelling(texts, key): item for key, item in value.items()}
        return {key: _respelt(item, value_at(texts, (key,)), value_at(old, (key,))) for key, item in keys.items()}
    if isinstance(value, list):
        places = [next((at for at, found in enumerate(listed(texts)) if _means(found, item)), index) for index, item in enumerate(value)]
        pairs = [(texts[place], old[place]) if has_key(texts, place) else (None, None) for place in places]
        return [_respelt(item, *pair) for item, pair in zip(value, pairs, strict=True)]
    return as_text(value) if isinstance(value, bool) or (value is not None and value == old) else value
