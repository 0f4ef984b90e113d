"""Searches and compares trees of plain mappings and lists."""

from collections.abc import Iterator
from typing import Any

from lab.logs.formats.tree import KeyPath
from lab.shippers.fixes.text.trees import has_key, value_at


def has_path(tree: Any, path: KeyPath) -> bool:
    """Return whether a tree has a value at this path, even if it is null."""
    return has_key(value_at(tree, path[:-1]), path[-1])


def existing_part(tree: Any, path: KeyPath) -> KeyPath:
    """Return the longest start of a path that leads to a value other than null."""
    return next((path[:length] for length in range(len(path), 0, -1) if value_at(tree, path[:length]) is not None), ())


def nodes(tree: Any, path: KeyPath = ()) -> Iterator[tuple[KeyPath, Any]]:
    """Yield the path and the value of a tree and of everything in it, parents first."""
    yield path, tree
    for key, value in tree.items() if isinstance(tree, dict) else enumerate(tree) if isinstance(tree, list) else ():
        yield from nodes(value, (*path, key))


def as_texts(tree: Any) -> Any:
    """Return a tree in which keys and scalars are lower-case texts, because charts and parsers change their types."""
    if isinstance(tree, dict):
        return {str(key).lower(): as_texts(value) for key, value in tree.items()}
    return [as_texts(item) for item in tree] if isinstance(tree, list) else str(tree).lower()


def shared_scalars(one: Any, other: Any) -> int:
    """Return how many scalars two trees have in common. An item of a list may be at any index."""
    if isinstance(one, dict) and isinstance(other, dict):
        return sum(shared_scalars(value, other[key]) for key, value in one.items() if key in other)
    if isinstance(one, list) and isinstance(other, list):
        return sum(max((shared_scalars(item, each) for each in other), default=0) for item in one)
    return int(as_texts(one) == as_texts(other))


def dotted(path: KeyPath) -> str:
    """Return a path as Helm's --set writes it."""
    return "".join(f"[{key}]" if isinstance(key, int) else f".{key}" for key in path).removeprefix(".")
