"""Proposes how a chart may express an edit of the shipper's config.

Charts build a config in different ways, so there are several kinds of proposal:

1. The values have the config as a mapping, which the lab recognizes by its shared scalars.
2. The chart merges a map hook into the config (see `hooks`).
3. A text value, or a file of the user's, has the config's lines (see `transfer`).
4. A template writes the setting, but takes values for it (see `template_proposals`).

A *proposal* is a guess at a change of the values or of a file, and a *hook* is a value that adds
settings to the config. Proposals are made lazily, because finding the hooks renders the chart.
"""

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
from lab.shippers.fixes.charts.layers import FileChange, Proposal, ReleaseValues, ValueChange
from lab.shippers.fixes.charts.template_proposals import (
    printed_value_proposals,
    text_hook_proposals,
)
from lab.shippers.fixes.charts.transfer import COMPUTED_BY_TEMPLATES, Source, Transfer, transfer
from lab.shippers.fixes.charts.tree_search import (
    as_texts,
    count_shared_scalars,
    existing_depth,
    has_path,
    walk,
)
from lab.shippers.fixes.text.trees import value_at

_SHARED_SCALARS_MIN = 2
"""One equal setting does not show that a part of the values is a part of the config."""
_SIMILAR_TEXTS_MAX = 3
"""A chart may have nearly the same config more than once, as for a DaemonSet and a Deployment."""


@dataclass(frozen=True, slots=True)
class _Counterpart:
    """Says that the first `depth` keys of an edit's path lead to the chart's value at `root`.

    If the config's `receivers` come from the value `config.receivers`, the depth is 0 and the root
    is `("config",)`.
    """

    depth: int
    root: KeyPath


@dataclass(frozen=True, slots=True, repr=False)
class ConfigProposer:
    """Makes the proposals for one edit, given the rendered config before and after that edit."""

    program: str
    edit: ConfigEdit
    old_text: str
    new_text: str
    old_tree: dict[str, Any]
    new_tree: dict[str, Any]

    def proposals(self, values: ReleaseValues) -> Iterator[Proposal]:
        """Yield the proposals for this edit, beginning with the most likely one."""
        if values.only_map_hooks:
            yield from self._in_map_hooks(values)
            return

        # The original values decide the order, because a map that earlier edits have filled could
        # be taken for another part of the config.
        if self._find_counterpart(values.chart.effective):
            yield from self._in_similar_map(values)
            yield from self._in_map_hooks(values)
        else:
            yield from self._in_map_hooks(values)
            yield from self._in_similar_map(values)

        # These proposals end with an error once no remaining text has the config's lines.
        with contextlib.suppress(NotExpressible, Refused):
            yield from self._in_texts(values)

        yield from printed_value_proposals(self.program, self.edit, self.old_tree, values)
        yield from text_hook_proposals(self.program, self.edit, self.old_text, values)

    def _in_similar_map(self, values: ReleaseValues) -> Iterator[Proposal]:
        if counterpart := self._find_counterpart(values.effective):
            yield from self._in_map(counterpart, values)

    def _in_map_hooks(self, values: ReleaseValues) -> Iterator[Proposal]:
        for hook in values.map_hooks():
            if hook.covers(self.edit.file, self.edit.path):
                counterpart = _Counterpart(len(hook.config_path), hook.value_path)
                yield from self._in_map(counterpart, values)

    def _find_counterpart(self, effective: dict[str, Any]) -> _Counterpart | None:
        """Find a part of the config on the edit's path that is also in the values.

        The search goes from the whole config inwards, and stops at a counterpart that also has the
        path's next key. If none has that key, the outermost counterpart is the result.
        """
        path = self.edit.path
        outermost = None
        for depth in range(existing_depth(self.old_tree, path[:-1]) + 1):
            root = _most_similar_value(value_at(self.old_tree, path[:depth]), effective)
            if root is None:
                continue
            value = value_at(effective, root)
            if isinstance(value, list) or path[depth] in section(value):
                return _Counterpart(depth, root)
            outermost = outermost or _Counterpart(depth, root)
        return outermost

    def _in_map(self, counterpart: _Counterpart, values: ReleaseValues) -> Iterator[Proposal]:
        for prefers_old_names in (False, True):
            place = self._place_in_values(counterpart, values, prefers_old_names=prefers_old_names)
            yield from self._at_place(place, counterpart, values)

    def _place_in_values(
        self, counterpart: _Counterpart, values: ReleaseValues, *, prefers_old_names: bool
    ) -> KeyPath:
        """Translate the edit's path. The result ends early at a list that lacks the item."""
        place = counterpart.root
        for depth in range(counterpart.depth, len(self.edit.path)):
            key = self.edit.path[depth]
            parent = value_at(values.effective, place)
            rendered = value_at(self.old_tree, self.edit.path[: depth + 1])

            if isinstance(key, str):
                name = _key_in_values(
                    key, section(parent), rendered, values, prefers_old_names=prefers_old_names
                )
                place = (*place, name)
            elif (index := _most_similar_index(rendered, parent, key)) is not None:
                place = (*place, index)
            else:
                break
        return place

    def _at_place(
        self, place: KeyPath, counterpart: _Counterpart, values: ReleaseValues
    ) -> Iterator[Proposal]:
        """Yield the changes of the value at `place` that may make the edit."""
        action = self.edit.action
        value = self._new_value()
        config_path = self.edit.path[: counterpart.depth + len(place) - len(counterpart.root)]
        is_whole_path = config_path == self.edit.path
        is_in_values = value_at(values.effective, place) is not None

        # What the config has below the counterpart, and the values lack, comes from a template.
        rendered_keys = existing_depth(self.old_tree, config_path) - counterpart.depth
        written_keys = existing_depth(values.effective, place) - len(counterpart.root)
        repeats = rendered_keys > max(written_keys, 0) and not values.chart.is_for_subchart(place)

        if action == "set" and not (is_whole_path and is_in_values) and not values.only_map_hooks:
            for path in self._dedicated_values(counterpart.root, values.effective):
                yield [ValueChange("set", path, value)]

        if is_whole_path and (action != "drop" or is_in_values):
            yield [ValueChange(action, place, value, repeats)]

        if action in ("append", "drop") or not (is_whole_path or is_in_values):
            # The templates make this list, or add to it, so the values get the whole list.
            yield [ValueChange("set", place, value_at(self.new_tree, config_path), repeats)]
        elif is_whole_path and action == "remove":
            yield [ValueChange("set", place, None, repeats)]  # Null deletes a chart's default.
        elif is_whole_path and self.program == "fluent-bit" and isinstance(place[-1], str):
            # A chart may leave out a key such as `db` unless a switch is on. It does not know the
            # key in upper case, which Fluent Bit accepts too.
            proposal = [ValueChange("set", (*place[:-1], place[-1].upper()), value)]
            if is_in_values:
                proposal.append(ValueChange("remove", place))
            yield proposal

    def _new_value(self) -> Any:
        """Return the edit's value as the edited config has it: Fluent Bit's gets `on` for true."""
        edit = self.edit
        may_be_respelt = edit.action == "set" and isinstance(edit.value, bool | dict | list)
        if may_be_respelt and has_path(self.new_tree, edit.path):
            return value_at(self.new_tree, edit.path)
        return edit.value

    def _dedicated_values(self, root: KeyPath, effective: dict[str, Any]) -> Iterator[KeyPath]:
        """Yield the values outside `root` through which the chart may control the edited setting.

        Such a value equals the setting today, and shares a word with its name, as
        `maxRecombineLogSize` does with `max_log_size`.
        """
        old_value = as_texts(value_at(self.old_tree, self.edit.path))
        words = _words_of(self.edit.path[-1])
        for path, value in walk(effective):
            is_text_or_number = isinstance(value, str | int | float) and not isinstance(value, bool)
            if not is_text_or_number or path[: len(root)] == root:
                continue
            if as_texts(value) == old_value and _words_of(path[-1]) & words:
                yield path

    def _in_texts(self, values: ReleaseValues) -> Iterator[Proposal]:
        """Yield changes of the values with several lines, and of the user's files."""
        sources: dict[Source, str] = {}
        for path, value in walk(values.effective):
            if isinstance(value, str) and "\n" in value.strip():
                sources[path] = str(values.as_written(path))
        for file in values.files:
            sources[file] = values.text_of(file)

        for _ in range(_SIMILAR_TEXTS_MAX):
            through_values = transfer(self.old_text, self.new_text, sources, through_values=True)
            yield _proposal_of(through_values, values)
            in_texts = transfer(self.old_text, self.new_text, sources, through_values=False)
            yield _proposal_of(in_texts, values)

            # Neither worked, so these texts are not the ones from which the config comes.
            for source in in_texts.texts:
                del sources[source]


def _most_similar_value(part: Any, effective: dict[str, Any]) -> KeyPath | None:
    """Return the smallest of the values that share the most scalars with a part of the config."""
    scores = {}
    for path, value in walk(effective):
        if isinstance(value, dict | list) and isinstance(part, type(value)):
            scores[path] = (count_shared_scalars(part, value), -len(str(value)))
    if not scores:
        return None

    best = max(scores, key=lambda path: scores[path])
    shared_scalars, _ = scores[best]
    return best if shared_scalars >= _SHARED_SCALARS_MIN else None


def _most_similar_index(rendered_item: Any, items: Any, rendered_index: int) -> int | None:
    """Return which item of a list in the values became an item of the config, if any did."""
    if not isinstance(items, list) or not items:
        return None
    shared_scalars, _, best_index = max(
        (count_shared_scalars(rendered_item, item), index == rendered_index, index)
        for index, item in enumerate(items)
    )
    return best_index if shared_scalars else None


def _key_in_values(
    key: str,
    siblings: dict[str, Any],
    rendered: Any,
    values: ReleaseValues,
    *,
    prefers_old_names: bool,
) -> str:
    """Return a key of the config as the values must spell it."""
    # A chart may rename a component after it has merged the values, as `filelog` to `file_log`.
    if isinstance(rendered, dict) and (prefers_old_names or key not in siblings):
        component_type, slash, name = key.partition("/")
        old_key = component_type.replace("_", "") + slash + name
        as_key_of_line = rf"(?m)^\s*{re.escape(old_key)}:"
        if old_key in siblings or re.search(as_key_of_line, values.chart.templates):
            return old_key

    if key in siblings:
        return key
    return next((sibling for sibling in siblings if sibling.lower() == key.lower()), key)


def _words_of(key: str | int) -> set[str]:
    return {word.lower() for word in re.findall(r"[A-Za-z][a-z]+", str(key))}


def _proposal_of(result: Transfer, values: ReleaseValues) -> Proposal:
    proposal: list[ValueChange | FileChange] = []
    for source, text in result.texts.items():
        if isinstance(source, Path):
            proposal.append(FileChange(source, text))
        else:
            proposal.append(ValueChange("set", source, text))

    for (source, path), text in result.printed_values.items():
        # Helm prints a larger number with an exponent, so that stays a text.
        is_small_number = re.fullmatch(r"0|[1-9][0-9]{0,5}", text)
        value = int(text) if is_small_number else text
        proposal.append(ValueChange("set", _full_path(source, path, values.effective), value))

    if not proposal:
        raise NotExpressible(COMPUTED_BY_TEMPLATES)
    return proposal


def _full_path(source: Source, path: KeyPath, effective: dict[str, Any]) -> KeyPath:
    """Resolve a `.Values` path in a text value. In a subchart, it starts at that chart's values."""
    if isinstance(source, Path):
        return path
    for depth in reversed(range(len(source))):
        if has_path(effective, source[:depth] + path):
            return source[:depth] + path
    return path
