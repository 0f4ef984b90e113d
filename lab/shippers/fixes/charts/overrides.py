"""Finds the values that a chart merges into the shipper's config, such as an `agent.config` that is empty by default.

Such a value has nothing in common with the config. The lab therefore puts a marker into it, and looks for that in the rendered config.
"""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from lab.core.errors import Refused
from lab.logs.formats.tree import KeyPath
from lab.shippers.fixes.charts.chart_values import ChartValues
from lab.shippers.fixes.charts.tree_search import dotted, nodes, shared_scalars
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.text.config_text import parse_config
from lab.shippers.fixes.text.trees import value_at

_MARKER = "labmarker"
_FOR_KUBERNETES = re.compile(r"(?i).*(?:annotations|labels|resources|selector|affinity|context|probe|strategy|lifecycle|dnsconfig)")
"""Values with these names go into the objects. A marker in them would often fail the chart's schema, and cost further renderings."""


@dataclass(frozen=True, slots=True)
class Override:
    """Says that the keys of the chart's value at `value` appear below `place` in the config file `file`."""

    value: KeyPath
    file: str
    place: KeyPath


def find_overrides(chart: ChartValues, config: ShipperConfig, render: Callable[[list[str]], ShipperConfig]) -> list[Override]:
    """Return the values that add to the config, the most specific first. `render` takes further entries of Helm's --set."""
    before = _trees(config)

    def probe(paths: Sequence[KeyPath]) -> list[Override]:
        by_marker = {f"{_MARKER}{number}": path for number, path in enumerate(paths)}
        try:
            after = _trees(render([f"{dotted(path)}.{marker}=x" for marker, path in by_marker.items()]))
        except Refused:
            after = {}
        if shared_scalars(before, after) == shared_scalars(before, before):
            marked = [path for path, _ in nodes(after) if path and path[-1] in by_marker]
            return [Override(by_marker[str(path[-1])], str(path[0]), path[1:-1]) for path in marked]
        middle = len(paths) // 2  # One of these values does not take the marker, or replaces a part of the config.
        return [*probe(paths[:middle]), *probe(paths[middle:])] if middle else []

    candidates = _candidates(chart)
    return sorted(probe(candidates), key=lambda override: -len(override.place)) if candidates else []


def _trees(config: ShipperConfig) -> dict[str, Any]:
    return {file.path: parse_config(config.program, file.text) for file in config.files}


def _candidates(chart: ChartValues) -> list[KeyPath]:
    """Return the values that are an empty map now or by default, and those without a default whose name suggests one."""
    empty = [path for tree in (chart.effective, chart.defaults) for path, value in nodes(tree) if value == {}]
    unset = [
        path for path in chart.references() if value_at(chart.defaults, path) is None and re.search(r"(?i)config|override", str(path[-1]))
    ]
    return [
        path
        for path in dict.fromkeys([*empty, *unset])
        if path
        and all(isinstance(key, str) and re.fullmatch(r"[\w/-]+", key) for key in path)
        and isinstance(value_at(chart.effective, path), dict | None)
        and not _FOR_KUBERNETES.fullmatch(str(path[-1]))
    ]
