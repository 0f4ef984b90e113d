"""Writes a change of a chart's values into the right one of the user's values files."""

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Self

from lab.logs.formats.tree import KeyPath
from lab.shippers.fixes.changes import Changes, NotExpressible, read_exact
from lab.shippers.fixes.charts.chart_values import ChartValues
from lab.shippers.fixes.charts.overrides import Override
from lab.shippers.fixes.charts.text_hooks import TextHook
from lab.shippers.fixes.charts.tree_search import dotted, has_path
from lab.shippers.fixes.text.trees import Action, edit_tree, value_at
from lab.shippers.fixes.text.yaml_text import edit_yaml, parse_yaml


@dataclass(frozen=True, slots=True)
class Layer:
    """Locates one set of values. Later layers override earlier ones.

    Args:
        label: its name in messages.
        file: the file that has it, or None if the lab cannot change it.
        document: the number of its YAML document in the file.
        path: its place in the document.
        is_text: whether the place has the values as a text, and not as a mapping.
        content: the values, if there is no file.
        is_secret: whether its content must not be copied into another layer.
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
    """Changes the values that a chart's templates see, with an action of `ConfigEdit`.

    `repeats_template` says that it names a part of the config that only a template creates, and that other values may turn off.
    """

    action: Action
    path: KeyPath
    value: Any = field(default=None, repr=False)
    repeats_template: bool = False


@dataclass(frozen=True, slots=True)
class FileChange:
    """Replaces the text of a file."""

    file: Path
    text: str = field(repr=False)


Way = Sequence[ValueChange | FileChange]
"""This is one way in which a chart may express an edit. Only a rendering shows whether it does."""


@dataclass(frozen=True, slots=True, repr=False)
class Values:
    """Holds the values of a release while they are edited.

    Args:
        chart: the chart before any change.
        layers: the user's values.
        settings: Helm's options for single values, each with its `KEY=VALUE`.
        files: the user's other files that may have the config or the pod, such as the templates of their own chart.
        effective: the values that the templates see after the changes so far.
        changes: the changes so far.
        overrides: returns the values that the chart merges into the config. It may render the chart.
        text_hooks: returns the text values that it prints into the config. It may render it too.
        only_overrides: whether the config may be edited only through those.
        repeating_files: the files that have got a change with `repeats_template`.
    """

    chart: ChartValues
    layers: Sequence[Layer]
    settings: Sequence[tuple[str, str]]
    files: Sequence[Path]
    effective: dict[str, Any]
    changes: Changes = field(default_factory=dict)
    overrides: Callable[[], Sequence[Override]] = list
    text_hooks: Callable[[], Sequence[TextHook]] = list
    only_overrides: bool = False
    repeating_files: frozenset[Path] = frozenset()

    def text_of(self, file: Path) -> str:
        """Return the text of a file after the changes so far."""
        return self.changes[file] if file in self.changes else read_exact(file) if file.exists() else ""

    def written(self, path: KeyPath) -> Any:
        """Return a value as the user wrote it, or else the chart's default. Flux's variables are not filled in."""
        found = (value_at(self._content(layer), path) for layer in reversed(self.layers))
        return next((value for value in found if value is not None), value_at(self.effective, path))

    def is_users(self, path: KeyPath) -> bool:
        """Return whether the user's values have something at this path."""
        return any(value_at(self._content(layer), path) for layer in self.layers)

    def after(self, way: Way) -> Self:
        """Return the values after some changes.

        Raises:
            NotExpressible: an option or a layer that the lab cannot change has the last word on one of the values.
        """
        values = self
        for change in way:
            values = values._with_text(change.file, change.text) if isinstance(change, FileChange) else values._with_value(change)
        return values

    def without_file(self, file: Path) -> Self:
        """Return the values with a file that the lab must not change."""
        layers = [Layer(layer.label, content=self._content(layer)) if layer.file == file else layer for layer in self.layers]
        return replace(self, layers=layers)

    def _with_text(self, file: Path, text: str) -> Self:
        return replace(self, changes=self.changes | {file: text})

    def _with_value(self, change: ValueChange) -> Self:
        action, path = change.action, change.path
        whole = next((path[:index] for index, key in enumerate(path) if isinstance(key, int)), path)  # Helm does not merge lists.
        for option, key in _set_keys(self.settings):
            if key[: len(whole)] == whole[: len(key)]:
                raise NotExpressible(f"{option} sets {dotted(key)}, which overrides every values file; move it into one")
        defining = [layer for layer in self.layers if has_path(self._content(layer), whole)]
        values = replace(self, effective=edit_tree(self.effective, action, path, change.value))
        if action == "remove" and whole == path:
            if not defining:
                raise NotExpressible(f"the chart itself sets {dotted(path)}")
            for layer in defining:
                values = values._write(layer, change)
            return values
        layer = self._target(defining, whole)
        if change.repeats_template and layer.file:
            values = replace(values, repeating_files=self.repeating_files | {layer.file})
        if value_at(self._content(layer), whole) is not None or (action == "set" and whole == path):
            return values._write(layer, change)
        current, default = value_at(self.effective, whole), value_at(self.chart.defaults, whole)
        copy = edit_tree(default if default == current else current, action, path[len(whole) :], change.value)
        return values._write(layer, ValueChange("set", whole, copy))

    def _target(self, defining: Sequence[Layer], path: KeyPath) -> Layer:
        """Return the last layer that defines a value, or else the last one that is in use."""
        if defining and (defining[-1].file or defining[-1].is_secret):
            return defining[-1]
        later = self.layers[self.layers.index(defining[-1]) :] if defining else self.layers
        writable = [layer for layer in later if layer.file]
        if not writable:
            raise NotExpressible(f"the lab found no file in which it can set {dotted(path)}")
        return ([layer for layer in writable if self._content(layer)] or writable)[-1]

    def _content(self, layer: Layer) -> Any:
        if layer.file is None:
            return layer.content
        content = value_at(parse_yaml(self.text_of(layer.file), layer.document), layer.path)
        return parse_yaml(content) if layer.is_text else content

    def _write(self, layer: Layer, change: ValueChange) -> Self:
        if layer.file is None:
            raise NotExpressible(f"{dotted(change.path)} comes from {layer.label}, which the lab cannot change")
        text = self.text_of(layer.file)
        action, path, value = change.action, (*layer.path, *change.path), change.value
        if layer.is_text:
            inner = value_at(parse_yaml(text, layer.document), layer.path)
            action, path, value = "set", layer.path, edit_yaml(inner, action, change.path, value)
        return self._with_text(layer.file, edit_yaml(text, action, path, value, document=layer.document))


def _set_keys(settings: Sequence[tuple[str, str]]) -> Iterator[tuple[str, KeyPath]]:
    """Yield the option and the path of each value that Helm's options set. A path ends at its first list."""
    for option, entry in settings:
        for assignment in [entry] if option == "--set-file" else re.split(r"(?<!\\),", entry):
            name, equals, _ = assignment.partition("=")
            if equals:
                yield option, tuple(key.replace("\\.", ".") for key in re.split(r"(?<!\\)\.", name.partition("[")[0]))
