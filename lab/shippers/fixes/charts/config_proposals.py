"""Proposes changes of a chart's values or files that may produce one edit of the shipper's config.

Suppose that the setting `service.flush` must become 1. Depending on how the chart builds its
config, one of these changes does that. The caller finds out which by rendering the chart.

- The value `config` holds the config as a mapping, its *counterpart*: set `config.service.flush`.
- The chart merges a mapping `extra`, a *map hook*, into the config: set `extra.service.flush`.
- The chart has a value for this one setting, such as "flushSeconds": set that.
- A multi-line value or a template has the line `flush: 5`: edit that line.
- The chart prints a text value, a *text hook*, into the section `service`: add the line there.

Proposals are made lazily, because finding the hooks renders the chart.
"""

import contextlib
import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any, Self

from lab.core.errors import Refused
from lab.deployments.formats.tree import ConfigEdit, KeyPath
from lab.shippers.fixes.changes import NotExpressible
from lab.shippers.fixes.charts.counterparts import Counterpart, find_counterpart, follow_path
from lab.shippers.fixes.charts.layers import Proposal, ReleaseValues, ValueChange
from lab.shippers.fixes.charts.template_proposals import (
    printed_value_proposals,
    text_hook_proposals,
)
from lab.shippers.fixes.charts.transfer import transfer_proposals
from lab.shippers.fixes.charts.tree_search import existing_depth, has_path, normalized, walk
from lab.shippers.fixes.text.config_text import edit_config, parse_config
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

    @classmethod
    def for_edit(cls, program: str, edit: ConfigEdit, old_text: str) -> Self:
        new_text = edit_config(program, old_text, [edit])
        old_tree = parse_config(program, old_text)
        return cls(program, edit, old_text, new_text, old_tree, parse_config(program, new_text))

    def proposals(self, values: ReleaseValues) -> Iterator[Proposal]:
        if values.only_map_hooks:
            yield from self._map_hook_proposals(values)
            return

        # Decide the order by the original values. Earlier edits may have put settings into a map
        # hook, which then resembles the config and could be mistaken for its counterpart.
        original_values = values.chart.effective
        if find_counterpart(self.old_tree, self.edit.path, original_values):
            yield from self._counterpart_proposals(values)
            yield from self._map_hook_proposals(values)
        else:
            yield from self._map_hook_proposals(values)
            yield from self._counterpart_proposals(values)

        # This raises if no text has the lines to edit. The remaining kinds may still work.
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
        for target in self._targets(root, values):
            is_in_values = value_at(values.effective, target.value_path) is not None
            has_setting = is_in_values and not self._stops_at_list(target)
            if self.edit.action == "set" and not has_setting and not values.only_map_hooks:
                for path in self._dedicated_values(root.value_path, values.effective):
                    yield [ValueChange("set", path, self._new_value())]

            yield from self._value_proposals(
                target,
                is_in_values=is_in_values,
                recreates_section=self._recreates_section(root, target, values),
            )

    def _targets(self, root: Counterpart, values: ReleaseValues) -> Iterator[Counterpart]:
        """Yield the setting's value, and another if the chart renames `filelog` to `file_log`."""
        follow = partial(follow_path, root, self.old_tree, self.edit.path, values)
        target = follow(prefers_old_names=False)
        yield target

        under_old_names = follow(prefers_old_names=True)
        if under_old_names != target:
            yield under_old_names

    def _stops_at_list(self, target: Counterpart) -> bool:
        """Return whether the setting is in an item of a list, and the values lack that item."""
        return target.config_path != self.edit.path

    def _recreates_section(
        self, root: Counterpart, target: Counterpart, values: ReleaseValues
    ) -> bool:
        """Return whether the target lies in a section of the config that only a template writes.

        If the config has `exporters.kafka` and the values have only `exporters`, the path
        `exporters.kafka.timeout` exists to a depth of 2 in the config, and of 1 in the values.
        """
        if values.chart.is_for_subchart(target.value_path):
            return False
        config_depth = existing_depth(self.old_tree, target.config_path) - len(root.config_path)
        values_depth = existing_depth(values.effective, target.value_path) - len(root.value_path)
        return config_depth > max(values_depth, 0)

    def _value_proposals(
        self, target: Counterpart, *, is_in_values: bool, recreates_section: bool
    ) -> Iterator[Proposal]:
        """Yield the ways to change the value of the setting, or of a list that contains it."""
        action = self.edit.action
        change = partial(ValueChange, path=target.value_path, recreates_section=recreates_section)
        same_edit = change(action, value=self._new_value())
        # If the templates create a list or add to it, the values must replace all of it.
        whole_list = change("set", value=value_at(self.new_tree, target.config_path))

        if self._stops_at_list(target):
            if action in ("append", "drop") or not is_in_values:
                yield [whole_list]
            return

        match action:
            case "set":
                yield [same_edit]
                yield from self._upper_case_proposals(target.value_path, is_in_values=is_in_values)
            case "remove":
                yield [same_edit]
                yield [change("set", value=None)]  # In Helm, null deletes a chart's default.
            case "drop" if not is_in_values:  # The values have no list to drop the item from.
                yield [whole_list]
            case "append" | "drop":
                yield [same_edit]
                yield [whole_list]

    def _upper_case_proposals(self, path: KeyPath, *, is_in_values: bool) -> Iterator[Proposal]:
        """Propose the key `DB` for a chart that leaves out `db`. Fluent Bit accepts both."""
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
        old_value = normalized(value_at(self.old_tree, self.edit.path))
        words = _words_of(self.edit.path[-1])
        for path, value in walk(effective):
            is_text_or_number = isinstance(value, str | int | float) and not isinstance(value, bool)
            if not is_text_or_number or path[: len(root)] == root:
                continue
            if normalized(value) == old_value and _words_of(path[-1]) & words:
                yield path


def _words_of(key: str | int) -> set[str]:
    """Return `{"max", "log", "size"}` for both "max_log_size" and "maxLogSize"."""
    return {word.lower() for word in re.findall(r"[A-Za-z][a-z]+", str(key))}
