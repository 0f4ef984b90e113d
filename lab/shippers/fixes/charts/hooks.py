"""Finds a chart's *hooks*: the values through which a user can add settings to the config.

A *map hook* is a mapping that the chart merges into the config, such as `agent.config`. A *text
hook* is a text that it prints into one section, such as "extraOutputs". Hooks are usually empty and
can have any name, so the lab puts a different marker into each candidate and renders the chart. If
`--set agent.config.labmarker0=x` adds the key "labmarker0" to the config, that value is a hook.

If the rendering fails or loses a setting, some candidate cannot take its marker. The candidates are
then halved, and each half is tried in the same way.
"""

import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from lab.core.errors import Refused
from lab.deployments.formats.tree import KeyPath
from lab.shippers.fixes.changes import NotExpressible
from lab.shippers.fixes.charts.chart_values import ChartValues
from lab.shippers.fixes.charts.tree_search import count_scalars, count_shared_scalars, walk
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.text.config_text import parse_config
from lab.shippers.fixes.text.trees import dotted, value_at

_FOR_KUBERNETES = re.compile(
    r"(?i).*(?:annotations|labels|resources|selector|affinity|context|probe|strategy|lifecycle"
    r"|dnsconfig)"
)
"""Values with these names go into the objects. A marker in them would often fail the chart's
schema, and cost further renderings."""

_ACTION = re.compile(r"\{\{(.*?)\}\}", re.DOTALL)
_PASSES_TEXT_ON = re.compile(r"\b(?:n?indent|with|tpl|include|template)\b|:=")
"""An action such as `{{ .Values.extra | nindent 4 }}` may print a value on another line."""
_LAST_KEY = re.compile(r'[."](\w+)(?![\w.])')
"""This matches the last key of `.Values.output.extra`, and a key that `index` gets in quotes."""

_PathByMarker = dict[str, KeyPath]


@dataclass(frozen=True, slots=True)
class Hook:
    """Says that the chart's value at `value_path` adds settings at `config_path` in `file`."""

    value_path: KeyPath
    file: str
    config_path: KeyPath

    def covers(self, file: str, path: KeyPath) -> bool:
        """Return whether a setting of a config file is at or below this hook's place."""
        return file == self.file and path[: len(self.config_path)] == self.config_path


def find_map_hooks(
    chart: ChartValues,
    config: ShipperConfig,
    render_with_set_options: Callable[[list[str]], ShipperConfig],
) -> list[Hook]:
    """Return the map hooks, deepest first."""

    def render_marker_keys(paths: _PathByMarker) -> ShipperConfig:
        entries = [f"{dotted(path)}.{marker}=x" for marker, path in paths.items()]
        return render_with_set_options(entries)

    return _MarkerSearch(_parse_files(config), render_marker_keys).run(_map_candidates(chart))


def find_text_hooks(
    chart: ChartValues,
    config: ShipperConfig,
    render_with_texts: Callable[[dict[KeyPath, str]], ShipperConfig],
) -> list[Hook]:
    """Return the text hooks, deepest first."""

    def render_marker_lines(paths: _PathByMarker) -> ShipperConfig:
        texts = {path: _with_marker(chart, path, marker) for marker, path in paths.items()}
        return render_with_texts(texts)

    # In Fluent Bit's classic syntax, the colon of the marker's line becomes a part of the key.
    search = _MarkerSearch(_parse_files(config), render_marker_lines, key_suffix=":")
    return search.run(_text_candidates(chart, config))


def _with_marker(chart: ChartValues, path: KeyPath, marker: str) -> str:
    """Append the line `labmarker0: x`, which is a setting both in YAML and in a classic config."""
    old_text = value_at(chart.effective, path) or ""
    return "\n".join([*old_text.splitlines(), f"{marker}: x"])


def _parse_files(config: ShipperConfig) -> dict[str, Any]:
    return {file.path: parse_config(config.program, file.text) for file in config.files}


@dataclass(frozen=True, slots=True, repr=False)
class _MarkerSearch:
    """Finds hooks by putting a marker into each candidate, and looking for it in the config.

    Args:
        original: the tree of each config file, without markers.
        render: renders the chart with a marker in each of the given values.
        key_suffix: what may follow a marker in a key of the rendered config.
    """

    original: dict[str, Any]
    render: Callable[[_PathByMarker], ShipperConfig]
    key_suffix: str = ""

    def run(self, candidates: Sequence[KeyPath]) -> list[Hook]:
        hooks = self._probe(candidates) if candidates else []
        return sorted(hooks, key=lambda hook: -len(hook.config_path))

    def _probe(self, candidates: Sequence[KeyPath]) -> list[Hook]:
        paths = {f"labmarker{number}": path for number, path in enumerate(candidates)}
        with suppress(Refused, NotExpressible):
            marked = _parse_files(self.render(paths))
            if self._keeps_all_settings(marked):
                return self._hooks_in(marked, paths)

        if len(candidates) == 1:
            return []

        middle = len(candidates) // 2
        return self._probe(candidates[:middle]) + self._probe(candidates[middle:])

    def _keeps_all_settings(self, marked: dict[str, Any]) -> bool:
        return count_shared_scalars(self.original, marked) == count_scalars(self.original)

    def _hooks_in(self, marked: dict[str, Any], paths: _PathByMarker) -> list[Hook]:
        hooks = []
        for file, tree in marked.items():
            for path, _ in walk(tree):
                marker = str(path[-1]).removesuffix(self.key_suffix) if path else ""
                if marker in paths:
                    hooks.append(Hook(paths[marker], file, path[:-1]))
        return hooks


def _map_candidates(chart: ChartValues) -> list[KeyPath]:
    """Return the maps that are empty now or by default, and unset values named like a config."""
    paths = []
    for tree in (chart.effective, chart.defaults):
        paths += [path for path, value in walk(tree) if value == {}]
    for path in chart.references():
        has_default = value_at(chart.defaults, path) is not None
        if not has_default and re.search(r"(?i)config|override", str(path[-1])):
            paths.append(path)
    return [path for path in dict.fromkeys(paths) if _can_take_marker_key(chart, path)]


def _can_take_marker_key(chart: ChartValues, path: KeyPath) -> bool:
    if not path or _FOR_KUBERNETES.fullmatch(str(path[-1])):
        return False
    has_plain_keys = all(isinstance(key, str) and re.fullmatch(r"[\w/-]+", key) for key in path)
    return has_plain_keys and isinstance(value_at(chart.effective, path), dict | None)


def _text_candidates(chart: ChartValues, config: ShipperConfig) -> list[KeyPath]:
    """Return the values that the templates may print into the config as whole lines."""
    effective_paths = [path for path, _ in walk(chart.effective)]
    all_paths = dict.fromkeys([*chart.references(), *effective_paths, *_relative_references(chart)])
    printed_names = _printed_names(chart.templates)

    config_lines = {line.strip() for file in config.files for line in file.lines()}

    candidates = []
    for path in all_paths:
        is_printed = bool(path) and path[-1] in printed_names
        if not is_printed or not _can_be_set(chart, path):
            continue
        if _is_unset_or_in_config(value_at(chart.effective, path), config_lines):
            candidates.append(path)
    return candidates


def _is_unset_or_in_config(value: Any, config_lines: set[str]) -> bool:
    if value is None or value == "":
        return True
    lines = value.splitlines() if isinstance(value, str) else []
    return any(line.strip() in config_lines for line in lines)


def _printed_names(templates: str) -> set[str]:
    """Return the last keys of the values that the templates may print as lines of their own.

    The lines `{{ .Values.extra }}` and `outputs: {{ .Values.extra | nindent 4 }}` give "extra".
    The lines `Port {{ .Values.port }}` and `{{ if .Values.tls }}` give nothing.
    """
    names = set()
    for action in _ACTION.finditer(templates):
        code = action[1]
        line_start = templates.rfind("\n", 0, action.start()) + 1
        starts_line = not templates[line_start : action.start()].strip()
        is_condition = re.match(r"-?\s*(?:else )?if\b", code)
        if _PASSES_TEXT_ON.search(code) or (starts_line and not is_condition):
            names.update(_LAST_KEY.findall(code))
    return names


def _relative_references(chart: ChartValues) -> list[KeyPath]:
    """Guess the values that a template reaches in two steps, by trying all combinations.

    For example, `{{ with .Values.output }}{{ .extra }}` gives `("output", "extra")`.
    """
    names = []
    for action in _ACTION.findall(chart.templates):
        if ".Values." not in action:
            names += _LAST_KEY.findall(action)

    parents = [path for path in chart.references() if value_at(chart.effective, path)]
    # Helm's own fields, such as `.Release.Name`, start with a capital letter.
    keys = [name for name in dict.fromkeys(names) if name[0].islower()]
    return [(*path, key) for path in parents for key in keys]


def _can_be_set(chart: ChartValues, path: KeyPath) -> bool:
    """Return whether only maps or unset values lead to a value."""
    parents = [value_at(chart.effective, path[:length]) for length in range(len(path))]
    return all(isinstance(parent, dict | None) for parent in parents)
