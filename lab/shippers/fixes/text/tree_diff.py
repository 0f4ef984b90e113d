"""Finds what differs between two trees or two lists of lines, so that an editor changes only that.

Mappings are compared key by key. Lists of the same length are compared item by item, and other
lists are first aligned like the lines of a diff.
"""

import difflib
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Literal

from lab.deployments.formats.tree import KeyPath
from lab.shippers.fixes.text.trees import are_equal


@dataclass(frozen=True, slots=True)
class TreeStep:
    """Changes one entry of a mapping or a list. `insert` adds an item before that index."""

    action: Literal["set", "insert", "remove"]
    path: KeyPath
    value: Any = None


@dataclass(frozen=True, slots=True)
class ChangedRange:
    """Says that the items in the slice `old` of one list became those in `new` of the other."""

    old: slice
    new: slice


def steps_between(old: Any, new: Any, path: KeyPath = ()) -> Iterator[TreeStep]:
    """Yield the steps that turn one tree into another, and leave their common parts alone.

    From `{"a": 1, "b": [2]}` to `{"b": [2, 3]}`, they are `insert b[1] 3` and `remove a`. If the
    old mapping or list is empty, it is replaced as a whole, since it has no layout to keep.
    """
    if isinstance(old, dict) and isinstance(new, dict) and old:
        yield from _mapping_steps(old, new, path)
    elif isinstance(old, list) and isinstance(new, list) and old:
        yield from _list_steps(old, new, path)
    elif not are_equal(old, new):
        yield TreeStep("set", path, new)


def _mapping_steps(old: dict[str, Any], new: dict[str, Any], path: KeyPath) -> Iterator[TreeStep]:
    for key, value in new.items():
        if key in old:
            yield from steps_between(old[key], value, (*path, key))
        else:
            yield TreeStep("set", (*path, key), value)

    for key in old:
        if key not in new:
            yield TreeStep("remove", (*path, key))


def _list_steps(old: list[Any], new: list[Any], path: KeyPath) -> Iterator[TreeStep]:
    if len(old) == len(new):
        changes = [ChangedRange(old=slice(0, len(old)), new=slice(0, len(new)))]
    else:  # The matcher needs items that can be hashed, so it gets them as texts.
        changes = changed_ranges([repr(item) for item in old], [repr(item) for item in new])

    # Going backwards keeps the indexes of the earlier items valid.
    for change in reversed(changes):
        old_indexes = range(change.old.start, change.old.stop)
        new_items = new[change.new]
        paired_count = min(len(old_indexes), len(new_items))
        added_items = new_items[paired_count:]
        removed_indexes = old_indexes[paired_count:]

        for index, item in zip(old_indexes, new_items, strict=False):
            yield from steps_between(old[index], item, (*path, index))
        for index, item in enumerate(added_items, start=change.old.stop):
            yield TreeStep("insert", (*path, index), item)
        for index in reversed(removed_indexes):
            yield TreeStep("remove", (*path, index))


def changed_ranges(old: list[str], new: list[str]) -> list[ChangedRange]:
    """Return the parts in which two lists of lines differ, from the first to the last.

    Between the lines `a b c` and `a x y c`, the part `old[1:2]` became `new[1:3]`.
    """
    # The matcher is slow on many equal lines, so it does not get the common head and tail.
    head = _common_prefix_length(old, new)
    tail = _common_prefix_length(old[head:][::-1], new[head:][::-1])
    old_middle = old[head : len(old) - tail]
    new_middle = new[head : len(new) - tail]

    opcodes = difflib.SequenceMatcher(None, old_middle, new_middle).get_opcodes()
    return [
        ChangedRange(slice(head + start, head + end), slice(head + new_start, head + new_end))
        for tag, start, end, new_start, new_end in opcodes
        if tag != "equal"
    ]


def _common_prefix_length(left: list[str], right: list[str]) -> int:
    for index, (left_line, right_line) in enumerate(zip(left, right, strict=False)):
        if left_line != right_line:
            return index
    return min(len(left), len(right))
