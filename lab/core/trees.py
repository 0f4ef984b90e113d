"""Walks the nested dictionaries and lists that a YAML or JSON file holds."""

from collections.abc import Iterator
from typing import Any


def strings(tree: Any) -> Iterator[str]:
    """Yield all text values of a tree."""
    if isinstance(tree, str):
        yield tree
    elif isinstance(tree, dict | list):
        items = tree.values() if isinstance(tree, dict) else tree
        for item in items:
            yield from strings(item)
