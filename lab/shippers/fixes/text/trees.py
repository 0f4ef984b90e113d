"""Reads, compares and edits *trees*: the nested dicts, lists and scalars of a parsed file.

A *path* leads into a tree by keys and list indexes, such as `("pipeline", "inputs", 0, "db")`.
"""

from collections.abc import Mapping
from typing import Any, Literal

from lab.core.errors import Refused
from lab.deployments.formats.tree import KeyPath

Action = Literal["set", "remove", "append", "drop"]
"""`set` and `remove` concern the key at a path, and `append` and `drop` an item of its list."""


def dotted(path: KeyPath) -> str:
    """Return a path as Helm's --set writes it, such as `pipeline.inputs[0].db`."""
    parts = [f"[{key}]" if isinstance(key, int) else f".{key}" for key in path]
    return "".join(parts).removeprefix(".")


def cannot_change(path: KeyPath, cause: str, advice: str = "make this change by hand") -> Refused:
    """Return the error for an edit that is not possible."""
    name = dotted(path) or "the document"
    return Refused(f"change {name}", cause, advice)


def plain_copy(value: Any) -> Any:
    """Return a copy that consists only of dicts, lists and built-in scalars, without subclasses."""
    if isinstance(value, Mapping):
        return {str(key): plain_copy(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [plain_copy(item) for item in value]
    return str(value) if isinstance(value, str) else value


def are_equal(left: Any, right: Any) -> bool:
    """Compare two trees. Unlike in Python, `true` differs from 1, and NaN equals itself."""
    if isinstance(left, dict) and isinstance(right, dict):
        return left.keys() == right.keys() and all(are_equal(left[key], right[key]) for key in left)
    if isinstance(left, list) and isinstance(right, list):
        return len(left) == len(right) and all(map(are_equal, left, right))
    return repr(left) == repr(right)


def has_key(tree: Any, key: str | int) -> bool:
    """Return whether a tree is a mapping with this key, or a list with this index."""
    if isinstance(key, int):
        return isinstance(tree, list) and 0 <= key < len(tree)
    return isinstance(tree, dict) and key in tree


def value_at(tree: Any, path: KeyPath) -> Any:
    """Return the value at a path, or None if the path leads nowhere."""
    for key in path:
        if not has_key(tree, key):
            return None
        tree = tree[key]
    return tree


def edit_tree(tree: Any, action: Action, path: KeyPath, value: Any = None) -> Any:
    """Return the tree after an edit. The given tree is not changed, but may share parts with it.

    For the tree `{"a": [1]}` and the path `("a",)`, the actions give:

        set 2       {"a": 2}
        remove      {}
        append 2    {"a": [1, 2]}
        append 1    {"a": [1]}
        drop 1      {"a": []}

    Raises:
        Refused: the path leads through a value of another type, or beyond the end of a list.
    """
    value = plain_copy(value)
    if action == "set":
        return _with_value(tree, path, value)
    if action == "remove":
        return _without_key(tree, path)

    old_value = value_at(tree, path)
    if not isinstance(old_value, list | None):
        raise cannot_change(path, "it is not a list", "write it as a list")
    items = old_value or []
    is_listed = any(are_equal(item, value) for item in items)

    if action == "append" and not is_listed:
        return _with_value(tree, path, [*items, value])
    if action == "drop" and is_listed:
        return _with_value(tree, path, [item for item in items if not are_equal(item, value)])
    return tree


def _without_key(tree: Any, path: KeyPath) -> Any:
    parent = value_at(tree, path[:-1])
    if not path or not has_key(parent, path[-1]):
        return tree

    new_parent = parent.copy()
    del new_parent[path[-1]]
    return _with_value(tree, path[:-1], new_parent)


def _with_value(subtree: Any, path: KeyPath, value: Any, depth: int = 0) -> Any:
    """Return the part of a tree at `path[:depth]`, with the value at the rest of the path.

    Missing parents are created, and the index just past the end of a list appends to it.
    """
    if depth == len(path):
        return value
    key = path[depth]
    child = _with_value(value_at(subtree, (key,)), path, value, depth + 1)

    if isinstance(key, str):
        if not isinstance(subtree, dict | None):
            raise cannot_change(path, f"the value that should hold `{key}` is not a mapping")
        return {**(subtree or {}), key: child}

    items = [] if subtree is None else subtree
    if not isinstance(items, list) or not 0 <= key <= len(items):
        raise cannot_change(path, f"there is no list with an item at index {key}")
    return [*items[:key], child, *items[key + 1 :]]
