"""Lists the ways in which a chart may express an edit of the config: in a map of the values, in a text value, or in a file."""

import contextlib
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lab.core.errors import Refused
from lab.logs.formats.text import section
from lab.logs.formats.tree import ConfigEdit, KeyPath
from lab.shippers.fixes.changes import NotExpressible
from lab.shippers.fixes.charts.layers import FileChange, ValueChange, Values, Way
from lab.shippers.fixes.charts.template_text import Source, Transfer, transfer
from lab.shippers.fixes.charts.template_ways import printed_value_ways, text_hook_ways
from lab.shippers.fixes.charts.tree_search import as_texts, existing_part, has_path, nodes, shared_scalars
from lab.shippers.fixes.text.config_text import parse_config
from lab.shippers.fixes.text.trees import value_at

_SCALARS_MIN = 2
"""One equal setting does not show that a part of the values is a part of the config."""
_SIMILAR_TEXTS_MAX = 3
"""A chart may have nearly the same config more than once, such as for a DaemonSet and for a Deployment."""


@dataclass(frozen=True, slots=True, repr=False)
class ConfigChange:
    """Holds an edit with the text of the rendered config before and after it."""

    program: str
    edit: ConfigEdit
    before: str
    after: str

    def ways(self, values: Values) -> Iterator[Way]:
        """Yield the ways, beginning with the most likely one."""
        tree = parse_config(self.program, self.before)
        similar, merged = self._similar_ways(tree, values), self._override_ways(tree, values)
        if values.only_overrides:
            yield from merged
            return
        # Without the first test, a map that earlier edits have filled could be taken for another part of the config.
        for ways in (similar, merged) if _root(tree, self.edit.path, values.chart.effective) else (merged, similar):
            yield from ways
        # These ways end with an error if no text of the values or the user's files has the lines.
        with contextlib.suppress(NotExpressible, Refused):
            yield from self._text_ways(values)
        yield from printed_value_ways(self.program, self.edit, tree, values)
        yield from text_hook_ways(self.program, self.edit, self.before, values)

    def _similar_ways(self, tree: Any, values: Values) -> Iterator[Way]:
        if root := _root(tree, self.edit.path, values.effective):
            yield from self._tree_ways(tree, *root, values)

    def _override_ways(self, tree: Any, values: Values) -> Iterator[Way]:
        for override in values.overrides():
            if (override.file, override.place) == (self.edit.file, self.edit.path[: len(override.place)]):
                yield from self._tree_ways(tree, len(override.place), override.value, values)

    def _tree_ways(self, tree: Any, depth: int, root: KeyPath, values: Values) -> Iterator[Way]:
        action, path, value = self.edit.action, self.edit.path, self.edit.value
        intended = parse_config(self.program, self.after)
        if action == "set" and isinstance(value, bool | dict | list) and has_path(intended, path):
            value = value_at(intended, path)  # A config of Fluent Bit gets `on` for true.
        for prefers_old_names in (False, True):
            place = _place(tree, path, depth, root, values, prefers_old_names=prefers_old_names)
            reached = path[: depth + len(place) - len(root)]
            in_values = value_at(values.effective, place) is not None
            rendered_keys, written_keys = len(existing_part(tree, reached)) - depth, len(existing_part(values.effective, place)) - len(root)
            repeats = rendered_keys > max(written_keys, 0) and not values.chart.is_for_subchart(place)
            if action == "set" and (reached != path or not in_values) and not values.only_overrides:
                yield from ([ValueChange("set", own, value)] for own in _own_values(path, value_at(tree, path), root, values.effective))
            if reached == path and (action != "drop" or in_values):
                yield [ValueChange(action, place, value, repeats)]
            if action in ("append", "drop") or (reached != path and not in_values):
                yield [ValueChange("set", place, value_at(intended, reached), repeats)]  # The templates make this list, or add to it.
            elif reached == path and action == "remove":
                yield [ValueChange("set", place, None, repeats)]  # This deletes a default of the chart.
            elif reached == path and self.program == "fluent-bit" and isinstance(key := place[-1], str):
                # A chart may leave out a key such as `db` unless a switch is on, and Fluent Bit ignores the case of keys.
                hidden = [ValueChange("remove", place)] if in_values else []
                yield [ValueChange("set", (*place[:-1], key.upper()), value), *hidden]

    def _text_ways(self, values: Values) -> Iterator[Way]:
        texts = [path for path, value in nodes(values.effective) if isinstance(value, str) and "\n" in value.strip()]
        sources: dict[Source, str] = {path: str(values.written(path)) for path in texts}
        sources |= {file: values.text_of(file) for file in values.files}
        for _ in range(_SIMILAR_TEXTS_MAX):
            yield _as_way(transfer(self.before, self.after, sources, through_values=True), values)
            in_text = transfer(self.before, self.after, sources, through_values=False)
            yield _as_way(in_text, values)
            sources = {source: text for source, text in sources.items() if source not in in_text.texts}


def _root(tree: Any, path: KeyPath, effective: dict[str, Any]) -> tuple[int, KeyPath] | None:
    """Return how many keys of a path lead to a part of the config that is also in the values, and where it is there."""
    found = []
    for depth in range(len(existing_part(tree, path[:-1])) + 1):
        part = value_at(tree, path[:depth])
        candidates = [(place, node) for place, node in nodes(effective) if isinstance(node, dict | list) and isinstance(part, type(node))]
        place, node = max(candidates, key=lambda each: (shared_scalars(part, each[1]), -len(str(each[1]))), default=((), None))
        if shared_scalars(part, node) >= _SCALARS_MIN:
            if isinstance(node, list) or path[depth] in section(node):
                return depth, place
            found.append((depth, place))
    return next(iter(found), None)


def _place(tree: Any, path: KeyPath, depth: int, root: KeyPath, values: Values, *, prefers_old_names: bool) -> KeyPath:
    """Return the path in the values for a path in the config. It ends early at a list in which the values lack the item."""
    place = root
    for length, key in enumerate(path[depth:], depth + 1):
        node, rendered = value_at(values.effective, place), value_at(tree, path[:length])
        if isinstance(key, str):
            place = (*place, _spelling(key, section(node), rendered, values, prefers_old_names=prefers_old_names))
            continue
        scores = [
            (shared_scalars(rendered, item), index == key, index) for index, item in enumerate(node if isinstance(node, list) else ())
        ]
        if not scores or not max(scores)[0]:
            break
        place = (*place, max(scores)[2])
    return place


def _spelling(key: str, siblings: dict[str, Any], rendered: Any, values: Values, *, prefers_old_names: bool) -> str:
    """Return a key as the values need it. A chart may rename a component, such as `filelog` to `file_log`, after it has merged them."""
    kind, slash, name = key.partition("/")
    old = kind.replace("_", "") + slash + name
    is_renamed = isinstance(rendered, dict) and (old in siblings or re.search(rf"(?m)^\s*{re.escape(old)}:", values.chart.templates))
    if is_renamed and (prefers_old_names or key not in siblings):
        return old
    return key if key in siblings else next((each for each in siblings if each.lower() == key.lower()), key)


def _own_values(path: KeyPath, old: Any, root: KeyPath, effective: dict[str, Any]) -> Iterator[KeyPath]:
    """Yield the values outside the config through which the chart may control a setting. They have its value and a word of its name."""
    for place, value in nodes(effective):
        is_equal = isinstance(value, str | int | float) and not isinstance(value, bool) and as_texts(value) == as_texts(old)
        if is_equal and place[: len(root)] != root and _words(place[-1]) & _words(path[-1]):
            yield place


def _words(key: str | int) -> set[str]:
    return {word.lower() for word in re.findall(r"[A-Za-z][a-z]+", str(key))}


def _as_way(result: Transfer, values: Values) -> Way:
    way: list[ValueChange | FileChange] = [
        FileChange(source, text) if isinstance(source, Path) else ValueChange("set", source, text) for source, text in result.texts.items()
    ]
    for (source, path), text in result.values.items():
        parents = [()] if isinstance(source, Path) else [source[:length] for length in reversed(range(len(source)))]  # For subcharts.
        place = next(((*parent, *path) for parent in parents if has_path(values.effective, (*parent, *path))), path)
        is_number = re.fullmatch(r"0|[1-9][0-9]{0,5}", text)  # Helm prints larger numbers with an exponent.
        way.append(ValueChange("set", place, int(text) if is_number else text))
    if not way:
        raise NotExpressible("the chart's templates compute a part of the config that must change")
    return way
