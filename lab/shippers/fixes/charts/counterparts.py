"""Finds the value of a chart from which a setting of the rendered config comes.

Many charts keep the config, or a part of it, as a mapping in their values. That mapping is the
part's *counterpart*, and is recognized by the scalars that the two share. If the value
`agent.config` is the counterpart of the whole config, the setting `exporters.kafka.topic` comes
from the value `agent.config.exporters.kafka.topic`.
"""

import re
from dataclasses import dataclass
from typing import Any

from lab.deployments.formats.text import section
from lab.deployments.formats.tree import KeyPath
from lab.shippers.fixes.charts.layers import ReleaseValues
from lab.shippers.fixes.charts.tree_search import count_shared_scalars, existing_depth, walk
from lab.shippers.fixes.text.trees import value_at

_SHARED_SCALARS_MIN = 2
"""A single equal setting could be a coincidence."""


@dataclass(frozen=True, slots=True)
class Counterpart:
    """Says that the part of the config at `config_path` comes from the value at `value_path`."""

    config_path: KeyPath
    value_path: KeyPath

    def child(self, config_key: str | int, value_key: str | int) -> "Counterpart":
        return Counterpart((*self.config_path, config_key), (*self.value_path, value_key))


def find_counterpart(config: Any, path: KeyPath, effective: dict[str, Any]) -> Counterpart | None:
    """Find the counterpart of one of the config's parts that contain the setting at `path`.

    The search goes from the whole config inwards. It stops at a mapping that also has the path's
    next key, or at a list, whose items are matched later by their content. If it finds neither,
    the outermost counterpart is the result.
    """
    outermost = None
    innermost_depth = existing_depth(config, path[:-1])
    for depth in range(innermost_depth + 1):
        value_path = _most_similar_value(value_at(config, path[:depth]), effective)
        if value_path is None:
            continue

        counterpart = Counterpart(path[:depth], value_path)
        value = value_at(effective, value_path)
        if isinstance(value, list) or path[depth] in section(value):
            return counterpart
        outermost = outermost or counterpart
    return outermost


def _most_similar_value(part: Any, effective: dict[str, Any]) -> KeyPath | None:
    """Return the smallest of the values that share the most scalars with a part of the config."""
    scores = {}
    for path, value in walk(effective):
        if isinstance(value, dict | list) and isinstance(part, type(value)):
            shared_scalars = count_shared_scalars(part, value)
            if shared_scalars >= _SHARED_SCALARS_MIN:
                text_length = len(str(value))
                scores[path] = (shared_scalars, -text_length)
    return max(scores, key=lambda path: scores[path], default=None)


def follow_path(
    start: Counterpart,
    config: Any,
    path: KeyPath,
    values: ReleaseValues,
    *,
    prefers_old_names: bool,
) -> Counterpart:
    """Descend from a counterpart to the setting at `path`, or to a list that lacks the next item.

    A chart may rename a component after it has merged the values, such as `filelog` to `file_log`.
    An old name that the chart knows is used where the values lack the new one. For values that
    have both, a caller can try the old one with `prefers_old_names`.
    """
    current = start
    for config_key in path[len(start.config_path) :]:
        values_parent = value_at(values.effective, current.value_path)
        config_child = value_at(config, (*current.config_path, config_key))

        value_key: str | int | None
        if isinstance(config_key, int):
            value_key = _most_similar_index(values_parent, config_child, rendered_index=config_key)
        else:
            siblings = section(values_parent)
            value_key = _spelling_in(siblings, config_key)
            is_component = isinstance(config_child, dict)
            if is_component and (prefers_old_names or config_key not in siblings):
                value_key = _old_name(config_key, siblings, values.chart.templates) or value_key

        if value_key is None:
            break
        current = current.child(config_key, value_key)
    return current


def _most_similar_index(items: Any, rendered_item: Any, rendered_index: int) -> int | None:
    """Return which item of a list in the values became an item of the config, if any did."""
    if not isinstance(items, list):
        return None
    shared_scalars = [count_shared_scalars(rendered_item, item) for item in items]
    most = max(shared_scalars, default=0)
    if most == 0:
        return None

    best = [index for index, count in enumerate(shared_scalars) if count == most]
    return rendered_index if rendered_index in best else best[-1]


def _old_name(component: str, siblings: dict[str, Any], templates: str) -> str | None:
    """Return `filelog/pods` for `file_log/pods`, if the values or the templates have that key."""
    component_type, slash, name = component.partition("/")
    old_name = component_type.replace("_", "") + slash + name
    if old_name in siblings or re.search(rf"(?m)^\s*{re.escape(old_name)}:", templates):
        return old_name
    return None


def _spelling_in(siblings: dict[str, Any], key: str) -> str:
    """Return a key in the letter case that the values use, such as `Flush` for `flush`."""
    if key in siblings:
        return key
    return next((sibling for sibling in siblings if sibling.lower() == key.lower()), key)
