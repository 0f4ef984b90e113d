"""Applies an edit to plain mappings and lists, and finds the steps that turn one such tree into another."""

import difflib
from collections.abc import Iterator, Mapping
from typing import Any, Literal

from lab.core.errors import Refused
from lab.logs.formats.tree import KeyPath

Action = Literal["set", "remove", "append", "drop"]
"""`ConfigEdit` describes these."""
Step = tuple[Literal["set", "insert", "remove"], KeyPath, Any]


def cannot_change(path: KeyPath, cause: str, advice: str = "make this change by hand") -> Refused:
    """Return the error for an edit that is not possible."""
    name = "".join(f"[{key}]" if isinstance(key, int) else f".{key}" for key in path).removeprefix(".")
    return Refused(f"change {name or 'the document'}", cause, advice)


def plain(value: Any) -> Any:
    """Return a copy that consists of dicts, lists and built-in scalars."""
    if isinstance(value, Mapping):
        return {str(key): plain(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [plain(item) for item in value]
    return str(value) if isinstance(value, str) else value


def same(one: Any, other: Any) -> bool:
    """Return whether two trees are equal. Unlike in Python, `true` differs from 1, and NaN equals itself."""
    if isinstance(one, dict) and isinstance(other, dict):
        return one.keys() == other.keys() and all(same(item, other[key]) for key, item in one.items())
    if isinstance(one, list) and isinstance(other, list):
        return len(one) == len(other) and all(map(same, one, other))
    return repr(one) == repr(other)


def has_key(tree: Any, key: str | int) -> bool:
    """Return whether a mapping has this key, or a list this index."""
    return isinstance(tree, list) and 0 <= key < len(tree) if isinstance(key, int) else isinstance(tree, dict) and key in tree


def value_at(tree: Any, path: KeyPath) -> Any:
    """Return the value at a path, or None."""
    for key in path:
        tree = tree[key] if has_key(tree, key) else None
    return tree


def edit_tree(tree: Any, action: Action, path: KeyPath, value: Any = None) -> Any:
    """Return the tree after an edit. The given tree is not changed, and shares its unchanged parts with the result.

    Raises:
        Refused: the path leads through a value of another type, or beyond the end of a list.
    """
    value, old = plain(value), value_at(tree, path)
    if action == "set":
        return _with_value(tree, path, value)
    if action == "remove":
        if not path or not has_key(parent := value_at(tree, path[:-1]), path[-1]):
            return tree
        rest = parent.copy()
        del rest[path[-1]]
        return _with_value(tree, path[:-1], rest)
    if not isinstance(old, list | None):
        raise cannot_change(path, "it is not a list", "write it as a list")
    items = old or []
    others = [item for item in items if not same(item, value)]
    if action == "append":
        return _with_value(tree, path, [*items, value]) if len(others) == len(items) else tree
    return tree if len(others) == len(items) else _with_value(tree, path, others)


def _with_value(tree: Any, path: KeyPath, value: Any, depth: int = 0) -> Any:
    if depth == len(path):
        return value
    key = path[depth]
    item = _with_value(value_at(tree, (key,)), path, value, depth + 1)
    if isinstance(key, str):
        if not isinstance(tree, dict | None):
            raise cannot_change(path, f"the value that should hold `{key}` is not a mapping")
        return {**(tree or {}), key: item}
    items = [] if tree is None else tree
    if not isinstance(items, list) or not 0 <= key <= len(items):
        raise cannot_change(path, f"there is no list with an item at index {key}")
    return [*items[:key], item, *items[key + 1 :]]


def steps_between(old: Any, new: Any, path: KeyPath = ()) -> Iterator[Step]:
    """Yield the steps that turn a tree into another one, and leave their common parts alone."""
    if isinstance(old, dict) and isinstance(new, dict) and old:
        for key, item in new.items():
            if key in old:
                yield from steps_between(old[key], item, (*path, key))
            else:
                yield "set", (*path, key), item
        yield from (("remove", (*path, key), None) for key in old if key not in new)
    elif isinstance(old, list) and isinstance(new, list) and old:
        for start, end, new_start, new_end in reversed(_changed_ranges(old, new)):
            paired = min(end - start, new_end - new_start)
            for offset in range(paired):
                yield from steps_between(old[start + offset], new[new_start + offset], (*path, start + offset))
            yield from (("insert", (*path, start + offset), new[new_start + offset]) for offset in range(paired, new_end - new_start))
            yield from (("remove", (*path, index), None) for index in reversed(range(start + paired, end)))
    elif not same(old, new):
        yield "set", path, new


def _changed_ranges(old: list[Any], new: list[Any]) -> list[tuple[int, int, int, int]]:
    return [(0, len(old), 0, len(new))] if len(old) == len(new) else changed_ranges([*map(repr, old)], [*map(repr, new)])


def changed_ranges(old: list[str], new: list[str]) -> list[tuple[int, int, int, int]]:
    """Return the start and end in `old`, and the start and end in `new`, of each part that differs."""
    shortest = min(len(old), len(new))
    head = next((index for index in range(shortest) if old[index] != new[index]), shortest)
    tail = next((index for index in range(shortest - head) if old[-1 - index] != new[-1 - index]), shortest - head)
    # The matcher is slow on many equal lines, so it gets only the part between the first and the last difference.
    codes = difflib.SequenceMatcher(None, old[head : len(old) - tail], new[head : len(new) - tail]).get_opcodes()
    return [(head + start, head + end, head + first, head + last) for kind, start, end, first, last in codes if kind != "equal"]
