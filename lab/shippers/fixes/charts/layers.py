"""Writes a change of a chart's values into the right one of the user's files.

A release gets its values in *layers*, such as values files or the `values` of a HelmRelease. A
later layer overrides an earlier one, and Helm's --set overrides them all. With
`-f base.yaml -f prod.yaml`, a change therefore goes into prod.yaml if both define the value.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import takewhile
from pathlib import Path
from typing import Any, Self

from lab.deployments.formats.tree import KeyPath
from lab.shippers.fixes.changes import Changes, NotExpressible, read_exact
from lab.shippers.fixes.charts.chart_values import ChartValues
from lab.shippers.fixes.charts.hooks import Hook
from lab.shippers.fixes.charts.tree_search import has_path
from lab.shippers.fixes.text.trees import Action, dotted, edit_tree, value_at
from lab.shippers.fixes.text.yaml_text import edit_yaml, parse_yaml


@dataclass(frozen=True, slots=True)
class Layer:
    """Locates one set of values in a file, or holds values that the lab cannot change.

    A writable layer has a `file`. A read-only layer has none, and has `content` instead.

    Args:
        document: the index of the values' YAML document in the file.
        path: their place in that document.
        is_text: whether they are written there as a string, and not as a mapping.
        is_secret: whether read-only values must not be copied into another layer.
    """

    label: str
    file: Path | None = None
    document: int = 0
    path: KeyPath = ()
    is_text: bool = False
    content: Any = field(default=None, repr=False)
    is_secret: bool = False


@dataclass(frozen=True, slots=True)
class ValueChange:
    """Changes one of the values that a chart's templates see, such as `set config.flush` to 1.

    `recreates_section` marks a path into a section of the config that only a template writes. If
    it writes `exporters.kafka` only when `kafka.enabled` is true, a new value
    `config.exporters.kafka.timeout` creates that exporter even when `kafka.enabled` is false.
    """

    action: Action
    path: KeyPath
    value: Any = field(default=None, repr=False)
    recreates_section: bool = False

    @property
    def outer_path(self) -> KeyPath:
        """Return the part of the path along which Helm merges layers: `a.b` of `a.b[0].c`."""
        return tuple(takewhile(lambda key: not isinstance(key, int), self.path))

    @property
    def path_in_list(self) -> KeyPath:
        """Return the rest of the path: `[0].c` of `a.b[0].c`."""
        return self.path[len(self.outer_path) :]


@dataclass(frozen=True, slots=True)
class FileChange:
    """Replaces the text of a file, such as a template of the user's own chart."""

    file: Path
    text: str = field(repr=False)


Proposal = Sequence[ValueChange | FileChange]
"""These changes together may express one edit. Only a rendering shows whether they do."""


@dataclass(frozen=True, slots=True, repr=False)
class ReleaseValues:
    """Holds a release's values during the search. `apply` returns a new state, and writes no file.

    Args:
        chart: the chart before any change.
        layers: the user's values, from the weakest to the strongest.
        set_options: Helm's options for single values, such as `("--set", "a.b=1")`.
        files: the user's other files that may have the config or the pod, such as templates.
        effective: the values that the templates see after the changes so far.
        changes: the new text of each file that has been changed so far.
        map_hooks: finds the mappings that the chart merges into the config, which takes renderings.
        text_hooks: finds the texts that the chart prints into the config, likewise.
        only_map_hooks: whether the config may be edited only through map hooks.
        files_recreating_sections: the files that have got a change with `recreates_section`.
    """

    chart: ChartValues
    layers: Sequence[Layer]
    set_options: Sequence[tuple[str, str]]
    files: Sequence[Path]
    effective: dict[str, Any]
    changes: Changes = field(default_factory=dict)
    map_hooks: Callable[[], Sequence[Hook]] = lambda: ()
    text_hooks: Callable[[], Sequence[Hook]] = lambda: ()
    only_map_hooks: bool = False
    files_recreating_sections: frozenset[Path] = frozenset()

    def text_of(self, file: Path) -> str:
        """Return the text of a file after the changes so far."""
        if file in self.changes:
            return self.changes[file]
        return read_exact(file) if file.exists() else ""

    def as_written(self, path: KeyPath) -> Any:
        """Return a value as the user wrote it, with any variables of Flux, or else the default."""
        for layer in reversed(self.layers):
            value = value_at(self._content(layer), path)
            if value is not None:
                return value
        return value_at(self.effective, path)

    def is_set_by_user(self, path: KeyPath) -> bool:
        """Return whether one of the layers has a value at this path that is not empty."""
        return any(value_at(self._content(layer), path) for layer in self.layers)

    def apply(self, proposal: Proposal) -> Self:
        """Return the values after a proposal's changes.

        Raises:
            NotExpressible: a value comes from an option or a layer that the lab cannot change.
        """
        values = self
        for change in proposal:
            if isinstance(change, FileChange):
                values = values._with_text(change.file, change.text)
            else:
                values = values._with_value(change)
        return values

    def with_read_only(self, file: Path) -> Self:
        """Return the same values, with the layers in this file made read-only."""
        layers = [
            Layer(layer.label, content=self._content(layer)) if layer.file == file else layer
            for layer in self.layers
        ]
        return replace(self, layers=layers)

    def _with_text(self, file: Path, text: str) -> Self:
        return replace(self, changes=self.changes | {file: text})

    def _with_value(self, change: ValueChange) -> Self:
        self._check_set_options(change.outer_path)
        defining = [
            layer for layer in self.layers if has_path(self._content(layer), change.outer_path)
        ]
        effective = edit_tree(self.effective, change.action, change.path, change.value)

        # Helm merges mappings, so a key is gone only when no layer has it any more.
        if change.action == "remove" and not change.path_in_list:
            changed = self._remove_from(defining, change)
        else:
            changed = self._change_in(self._layer_to_change(defining, change.outer_path), change)
        return replace(changed, effective=effective)

    def _remove_from(self, layers: Sequence[Layer], removal: ValueChange) -> Self:
        if not layers:
            raise NotExpressible(f"the chart itself sets {dotted(removal.path)}")
        values = self
        for layer in layers:
            values = values._write(layer, removal)
        return values

    def _change_in(self, layer: Layer, change: ValueChange) -> Self:
        # Helm replaces lists, so a layer with only the new item would drop the existing ones.
        is_list_edit = change.action != "set" or bool(change.path_in_list)
        if is_list_edit and value_at(self._content(layer), change.outer_path) is None:
            old_list = self._in_written_order(change.outer_path)
            new_list = edit_tree(old_list, change.action, change.path_in_list, change.value)
            change = replace(change, action="set", path=change.outer_path, value=new_list)

        changed = self._write(layer, change)
        if change.recreates_section and layer.file:
            files = self.files_recreating_sections | {layer.file}
            return replace(changed, files_recreating_sections=files)
        return changed

    def _in_written_order(self, path: KeyPath) -> Any:
        """Return a value. Helm has sorted its keys, so an equal default is returned instead."""
        current = value_at(self.effective, path)
        default = value_at(self.chart.defaults, path)
        return default if default == current else current

    def _check_set_options(self, path: KeyPath) -> None:
        """Refuse a path if an option sets the same value, or one above or below it."""
        for option, entry in self.set_options:
            for set_path in _paths_set_by(option, entry):
                if set_path[: len(path)] == path[: len(set_path)]:
                    raise NotExpressible(
                        f"{option} sets {dotted(set_path)}, which overrides every values file; "
                        "move it into one"
                    )

    def _layer_to_change(self, defining: Sequence[Layer], path: KeyPath) -> Layer:
        """Choose the layer for a value, given the layers that define it today.

        The last defining layer is best. If that is read-only, or there is none, the choice is the
        last writable layer that overrides it, preferably one that already has values.
        """
        candidates = self.layers
        if defining:
            last = defining[-1]
            # A secret layer has no file. `_write` then refuses, so that no secret is copied.
            if last.file or last.is_secret:
                return last
            candidates = self.layers[self.layers.index(last) :]

        writable = [layer for layer in candidates if layer.file]
        if not writable:
            raise NotExpressible(f"the lab found no file in which it can set {dotted(path)}")
        in_use = [layer for layer in writable if self._content(layer)]
        return in_use[-1] if in_use else writable[-1]

    def _content(self, layer: Layer) -> Any:
        if layer.file is None:
            return layer.content
        content = value_at(parse_yaml(self.text_of(layer.file), layer.document), layer.path)
        return parse_yaml(content) if layer.is_text else content

    def _write(self, layer: Layer, change: ValueChange) -> Self:
        if layer.file is None:
            name = dotted(change.path)
            raise NotExpressible(f"{name} comes from {layer.label}, which the lab cannot change")

        text = self.text_of(layer.file)
        if layer.is_text:
            old_values = value_at(parse_yaml(text, layer.document), layer.path)
            new_values = edit_yaml(old_values, change.action, change.path, change.value)
            text = edit_yaml(text, "set", layer.path, new_values, document=layer.document)
        else:
            path = layer.path + change.path
            text = edit_yaml(text, change.action, path, change.value, document=layer.document)
        return self._with_text(layer.file, text)


def _paths_set_by(option: str, entry: str) -> Iterator[KeyPath]:
    """Yield each path up to its first list: `("a", "b")` and `("c",)` for `a.b=1,c[0].d=2`."""
    # A backslash escapes a comma or a dot.
    assignments = [entry] if option == "--set-file" else re.split(r"(?<!\\),", entry)
    for assignment in assignments:
        name, equals, _ = assignment.partition("=")
        if equals:
            keys = re.split(r"(?<!\\)\.", name.partition("[")[0])
            yield tuple(key.replace("\\.", ".") for key in keys)
