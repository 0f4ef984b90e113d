"""Searches and compares trees of dicts and lists.

With these functions, the lab recognizes a part of the rendered config in a chart's values.
"""

from collections.abc import Iterator
from typing import Any

from lab.deployments.formats.tree import KeyPath
from lab.shippers.fixes.text.trees import has_key, value_at


def has_path(tree: Any, path: KeyPath) -> bool:
    """Return whether a tree has a value at this path, even if the value is null."""
    return has_key(value_at(tree, path[:-1]), path[-1])


def has_no_index(path: KeyPath) -> bool:
    """Return whether a path leads only through mappings."""
    return all(isinstance(key, str) for key in path)


def existing_depth(tree: Any, path: KeyPath) -> int:
    """Return how many keys of a path exist. Null counts as absent, unlike in `has_path`."""
    for depth in range(len(path), 0, -1):
        if value_at(tree, path[:depth]) is not None:
            return depth
    return 0


def walk(tree: Any, path: KeyPath = ()) -> Iterator[tuple[KeyPath, Any]]:
    """Yield the path and the value of a tree and of everything in it, parents first."""
    yield path, tree
    if isinstance(tree, dict):
        for key, value in tree.items():
            yield from walk(value, (*path, key))
    elif isinstance(tree, list):
        for index, item in enumerate(tree):
            yield from walk(item, (*path, index))


def normalized(tree: Any) -> Any:
    """Return a tree whose keys and scalars are lower-case texts.

    Charts and parsers change the types of values, so only this form can be compared. For example,
    `{"Daemon": False}` becomes `{"daemon": "false"}`.
    """
    if isinstance(tree, dict):
        return {str(key).lower(): normalized(value) for key, value in tree.items()}
    if isinstance(tree, list):
        return [normalized(item) for item in tree]
    return str(tree).lower()


def normalized_at(tree: Any, path: KeyPath) -> Any:
    """Return the part of `normalized(tree)` at a path, whose keys may have any letter case."""
    lower_path = tuple(key.lower() if isinstance(key, str) else key for key in path)
    return value_at(normalized(tree), lower_path)


def count_scalars(tree: Any) -> int:
    """Return the most that `count_shared_scalars` can give for this tree."""
    return count_shared_scalars(tree, tree)


def count_shared_scalars(left: Any, right: Any) -> int:
    """Return how many scalars two trees have at the same keys, ignoring the order of lists.

    For example, `{"a": 1, "b": [2, 3]}` and `{"a": "1", "b": [3]}` share two scalars. Keys must
    match in letter case, and one item on the right may match several on the left.
    """
    if isinstance(left, dict) and isinstance(right, dict):
        return sum(count_shared_scalars(left[key], right[key]) for key in left if key in right)

    if isinstance(left, list) and isinstance(right, list):
        total = 0
        for item in left:
            total += max((count_shared_scalars(item, other) for other in right), default=0)
        return total

    return int(normalized(left) == normalized(right))
