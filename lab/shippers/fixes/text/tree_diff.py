"""Finds what differs between two trees or two lists of lines, so that an editor changes only that.

Mappings are compared key by key. Lists of the same length are compared item by item, and other
lists are first aligned like the lines of a diff.
"""

import difflib
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Literal

from lab.logs.formats.tree import KeyPath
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
    """Yield the steps that turn one tree into another, and leave their common parts alone."""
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
    else:
        changes = changed_ranges([repr(item) for item in old], [repr(item) for item in new])

    # Going backwards keeps the indexes of the earlier items valid.
    for change in reversed(changes):
        new_items = new[change.new]
        for index, item in enumerate(new_items, change.old.start):
            if index < change.old.stop:
                yield from steps_between(old[index], item, (*path, index))
            else:
                yield TreeStep("insert", (*path, index), item)

        for index in reversed(range(change.old.start + len(new_items), change.old.stop)):
            yield TreeStep("remove", (*path, index))


def changed_ranges(old: list[str], new: list[str]) -> list[ChangedRange]:
    """Return the parts in which two lists of lines differ, from the first to the last."""
    # The matcher is slow on many equal lines, so it does not get the common head and tail.
    shorter_length = min(len(old), len(new))
    head = 0
    while head < shorter_length and old[head] == new[head]:
        head += 1
    tail = 0
    while head + tail < shorter_length and old[-1 - tail] == new[-1 - tail]:
        tail += 1

    old_middle = old[head : len(old) - tail]
    new_middle = new[head : len(new) - tail]
    opcodes = difflib.SequenceMatcher(None, old_middle, new_middle).get_opcodes()
    return [
        ChangedRange(slice(head + start, head + end), slice(head + new_start, head + new_end))
        for tag, start, end, new_start, new_end in opcodes
        if tag != "equal"
    ]
