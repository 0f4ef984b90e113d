"""Finds the text values that a chart prints into a section of the config, such as extraOutputs.

Such a value is often empty, or only a comment in the defaults, and its name can be anything. The
lab therefore adds a marker to each candidate, and looks for the markers in the rendered config.
"""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from lab.core.errors import Refused
from lab.logs.formats.tree import KeyPath
from lab.shippers.fixes.changes import NotExpressible
from lab.shippers.fixes.charts.chart_values import ChartValues
from lab.shippers.fixes.charts.tree_search import nodes, shared_scalars
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.text.config_text import parse_config
from lab.shippers.fixes.text.trees import value_at

_ACTION = re.compile(r"\{\{(.*?)\}\}", re.DOTALL)
_PASSES_TEXT_ON = re.compile(r"\b(?:n?indent|with|tpl|include|template)\b|:=")
_FIELD = re.compile(r'[."](\w+)(?![\w.])')
"""This matches the last key of `.Values.output.extra`, and a key that `index` gets in quotes."""

RenderTexts = Callable[[dict[KeyPath, str]], ShipperConfig]
"""This renders the chart with other texts in some of its values."""


@dataclass(frozen=True, slots=True)
class TextHook:
    """Says that the lines of the chart's value at `value` are settings at `place` in `file`."""

    value: KeyPath
    file: str
    place: KeyPath


def find_text_hooks(
    chart: ChartValues,
    config: ShipperConfig,
    render: RenderTexts,
) -> list[TextHook]:
    """Return the text values that add settings to the config, the most specific first."""
    original = _parse_files(config)

    def probe(candidates: Sequence[KeyPath]) -> list[TextHook]:
        by_marker = {f"labmarker{number}": path for number, path in enumerate(candidates)}
        texts = {path: _with_marker(chart, path, marker) for marker, path in by_marker.items()}
        try:
            marked = _parse_files(render(texts))
        except (Refused, NotExpressible):
            marked = {}

        if shared_scalars(original, marked) == shared_scalars(original, original):
            return _marked_hooks(marked, by_marker)
        if len(candidates) == 1:
            return []

        # One of these values takes no text, cannot be changed, or replaces a part of the config.
        middle = len(candidates) // 2
        return probe(candidates[:middle]) + probe(candidates[middle:])

    candidates = _candidates(chart, config)
    if not candidates:
        return []
    return sorted(probe(candidates), key=lambda hook: -len(hook.place))


def _parse_files(config: ShipperConfig) -> dict[str, Any]:
    return {file.path: parse_config(config.program, file.text) for file in config.files}


def _with_marker(chart: ChartValues, path: KeyPath, marker: str) -> str:
    """Return a value's text with one more line, which is a setting in YAML and in classic files."""
    old_lines = (value_at(chart.effective, path) or "").splitlines()
    return "\n".join([*old_lines, f"{marker}: x"])


def _marked_hooks(files: dict[str, Any], by_marker: dict[str, KeyPath]) -> list[TextHook]:
    hooks = []
    for file, tree in files.items():
        for path, _ in nodes(tree):
            # In Fluent Bit's classic format, the colon is a part of the key.
            marker = str(path[-1]).removesuffix(":") if path else ""
            if marker in by_marker:
                hooks.append(TextHook(by_marker[marker], file, path[:-1]))
    return hooks


def _candidates(chart: ChartValues, config: ShipperConfig) -> list[KeyPath]:
    """Return the values that may be printed as whole lines, and are unset or have such lines."""
    config_lines = {line.strip() for file in config.files for line in file.lines()}
    printed_names = _printed_names(chart.templates)
    written = [path for path, _ in nodes(chart.effective)]

    candidates = []
    for path in dict.fromkeys([*chart.references(), *written, *_relative_references(chart)]):
        if not path or path[-1] not in printed_names or not _can_be_set(chart, path):
            continue
        value = value_at(chart.effective, path)
        is_unset = value is None or value == ""
        lines = value.splitlines() if isinstance(value, str) else []
        if is_unset or any(line.strip() in config_lines for line in lines):
            candidates.append(path)
    return candidates


def _printed_names(templates: str) -> set[str]:
    """Return the last keys of the values that the templates may print as lines of their own."""
    names = set()
    for action in _ACTION.finditer(templates):
        line_start = templates.rfind("\n", 0, action.start()) + 1
        starts_line = not templates[line_start : action.start()].strip()
        is_condition = re.match(r"-?\s*(?:else )?if\b", action[1])
        if _PASSES_TEXT_ON.search(action[1]) or (starts_line and not is_condition):
            names.update(_FIELD.findall(action[1]))
    return names


def _relative_references(chart: ChartValues) -> list[KeyPath]:
    """Return the values that a template may reach through a map, as in `with .Values.output`."""
    names = []
    for action in _ACTION.findall(chart.templates):
        if ".Values." not in action:
            names += _FIELD.findall(action)

    maps = [path for path in chart.references() if value_at(chart.effective, path)]
    # Helm's own fields, such as `.Release.Name`, start with a capital letter.
    keys = [name for name in dict.fromkeys(names) if name[0].islower()]
    return [(*path, key) for path in maps for key in keys]


def _can_be_set(chart: ChartValues, path: KeyPath) -> bool:
    """Return whether only maps or unset values lead to a value."""
    parents = [value_at(chart.effective, path[:length]) for length in range(len(path))]
    return all(isinstance(parent, dict | None) for parent in parents)
