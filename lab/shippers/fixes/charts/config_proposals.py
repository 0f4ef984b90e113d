"""Proposes changes of a chart's values or files that may produce one edit of the shipper's config.

A proposal is a guess, which the caller tests by rendering the chart. There are several kinds,
because charts build their config in different ways:

1. The values hold the config as a mapping, its *counterpart* (see `counterparts`).
2. The chart merges a mapping, usually an empty one, into the config: a *map hook* (see `hooks`).
3. A multi-line value or one of the user's files holds the config's text (see `transfer`).
4. A template writes the setting, but takes values for it (see `template_proposals`).

Proposals are made lazily, because finding the hooks renders the chart.
"""

import contextlib
import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from lab.core.errors import Refused
from lab.logs.formats.tree import ConfigEdit, KeyPath
from lab.shippers.fixes.changes import NotExpressible
from lab.shippers.fixes.charts.counterparts import Counterpart, find_counterpart, follow_path
from lab.shippers.fixes.charts.layers import Proposal, ReleaseValues, ValueChange
from lab.shippers.fixes.charts.template_proposals import (
    printed_value_proposals,
    text_hook_proposals,
)
from lab.shippers.fixes.charts.transfer import transfer_proposals
from lab.shippers.fixes.charts.tree_search import as_texts, existing_depth, has_path, walk
from lab.shippers.fixes.text.trees import value_at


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
            yield from self._map_hook_proposals(values)
            return

        # The original values decide the order, because a map that earlier edits have filled could
        # be taken for another part of the config.
        if find_counterpart(self.old_tree, self.edit.path, values.chart.effective):
            yield from self._counterpart_proposals(values)
            yield from self._map_hook_proposals(values)
        else:
            yield from self._map_hook_proposals(values)
            yield from self._counterpart_proposals(values)

        # These proposals end with an error once no remaining text has the config's lines.
        with contextlib.suppress(NotExpressible, Refused):
            yield from transfer_proposals(self.old_text, self.new_text, values)

        yield from printed_value_proposals(self.program, self.edit, self.old_tree, values)
        yield from text_hook_proposals(self.program, self.edit, self.old_text, values)

    def _counterpart_proposals(self, values: ReleaseValues) -> Iterator[Proposal]:
        if counterpart := find_counterpart(self.old_tree, self.edit.path, values.effective):
            yield from self._map_proposals(counterpart, values)

    def _map_hook_proposals(self, values: ReleaseValues) -> Iterator[Proposal]:
        for hook in values.map_hooks():
            if hook.covers(self.edit.file, self.edit.path):
                yield from self._map_proposals(
                    Counterpart(hook.config_path, hook.value_path), values
                )

    def _map_proposals(self, root: Counterpart, values: ReleaseValues) -> Iterator[Proposal]:
        """Yield the proposals for a config whose edited part comes from the mapping `root`."""
        path = self.edit.path
        for prefers_old_names in (False, True):  # The chart may rename `filelog` to `file_log`.
            target = follow_path(
                root, self.old_tree, path, values, prefers_old_names=prefers_old_names
            )
            is_in_values = value_at(values.effective, target.value_path) is not None

            has_setting = is_in_values and target.config_path == path
            if self.edit.action == "set" and not has_setting and not values.only_map_hooks:
                for dedicated in self._dedicated_values(root.value_path, values.effective):
                    yield [ValueChange("set", dedicated, self._new_value())]

            repeats = self._repeats_template(root, target, values)
            yield from self._value_proposals(target, is_in_values=is_in_values, repeats=repeats)

    def _repeats_template(
        self, root: Counterpart, target: Counterpart, values: ReleaseValues
    ) -> bool:
        """Return whether the path from `root` to `target` has keys that only a template creates."""
        rendered_keys = existing_depth(self.old_tree, target.config_path) - len(root.config_path)
        written_keys = existing_depth(values.effective, target.value_path) - len(root.value_path)
        is_for_subchart = values.chart.is_for_subchart(target.value_path)
        return rendered_keys > max(written_keys, 0) and not is_for_subchart

    def _value_proposals(
        self, target: Counterpart, *, is_in_values: bool, repeats: bool
    ) -> Iterator[Proposal]:
        """Yield the ways to change the value of the setting, or of a list that contains it."""
        action = self.edit.action
        path = target.value_path
        same_edit = ValueChange(action, path, self._new_value(), repeats)
        # If the templates create a list or add to it, the values must replace all of it.
        whole_list = ValueChange("set", path, value_at(self.new_tree, target.config_path), repeats)

        if target.config_path != self.edit.path:
            if action in ("append", "drop") or not is_in_values:
                yield [whole_list]
        elif action == "set":
            yield [same_edit]
            yield from self._upper_case_proposals(path, is_in_values=is_in_values)
        elif action == "remove":
            yield [same_edit]
            yield [ValueChange("set", path, None, repeats)]  # Null deletes a chart's default.
        else:
            if action == "append" or is_in_values:
                yield [same_edit]
            yield [whole_list]

    def _upper_case_proposals(self, path: KeyPath, *, is_in_values: bool) -> Iterator[Proposal]:
        """Propose "DB" for "db": a chart may filter that key out, and Fluent Bit accepts both."""
        if self.program == "fluent-bit" and isinstance(path[-1], str):
            proposal = [ValueChange("set", (*path[:-1], path[-1].upper()), self._new_value())]
            if is_in_values:
                proposal.append(ValueChange("remove", path))
            yield proposal

    def _new_value(self) -> Any:
        """Return the edit's value as the edited config spells it, such as `on` for True."""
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


def _words_of(key: str | int) -> set[str]:
    """Return `{"max", "log", "size"}` for both "max_log_size" and "maxLogSize"."""
    return {word.lower() for word in re.findall(r"[A-Za-z][a-z]+", str(key))}
