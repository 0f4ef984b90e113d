"""Lists the ways in which a chart may express a change of the pod: in a value such as `extraVolumes`, or in its template."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from lab.logs.formats.tree import KeyPath
from lab.shippers.fixes.charts.layers import FileChange, ValueChange, Values, Way
from lab.shippers.fixes.charts.template_text import edit_object
from lab.shippers.fixes.charts.tree_search import dotted, nodes
from lab.shippers.fixes.text.trees import Action, value_at
from lab.shippers.fixes.text.yaml_text import edit_yaml

_NAMES = {
    "volumes": r".*volumes",
    "volumeMounts": r".*mounts",
    "args": r".*(?:args|arguments)|command",
    "command": r".*(?:args|arguments)|command",
    "env": r".*(?:envs?|envvars|environment)",
    "securityContext": r"(?!pod).*securitycontext",
}
"""Charts give names like these to the values for a field of the pod."""
_OTHER_CONTAINERS = re.compile(r"(?i)init|sidecar|reload|test|deployment|statefulset")
_CANDIDATES_MAX = 4


@dataclass(frozen=True, slots=True, repr=False)
class PodChange:
    """Holds one entry of `pod_changes`. Its path starts at the DaemonSet. `may_use_values` is false if it must hold for all values."""

    action: Action
    path: KeyPath
    value: Any
    may_use_values: bool = True

    def ways(self, values: Values) -> Iterator[Way]:
        """Yield the ways, beginning with the most likely one."""
        depth = next((index for index, key in enumerate(self.path) if key in _NAMES), None)
        if depth is not None and self.may_use_values:
            yield from self._value_ways(str(self.path[depth]), self.path[depth + 1 :], values)
        for file in values.files:
            if "templates" in file.parts and re.search(r"(?m)^kind:\W+DaemonSet", text := values.text_of(file)):
                yield [FileChange(file, edit_object(text, "DaemonSet", lambda plain: edit_yaml(plain, self.action, self.path, self.value)))]

    def _value_ways(self, field: str, rest: KeyPath, values: Values) -> Iterator[Way]:
        paths = dict.fromkeys([*(path for path, _ in nodes(values.effective)), *values.chart.references()])
        named = [path for path in paths if path and all(isinstance(key, str) for key in path) and _is_named(path, field)]
        ways = [way for path in sorted(named, key=lambda path: _rank(path, values)) if (way := self._way(field, path, rest, values))]
        yield from ways[:_CANDIDATES_MAX]

    def _way(self, field: str, path: KeyPath, rest: KeyPath, values: Values) -> Way:
        current = value_at(values.effective, path)
        if field == "env" and isinstance(current, dict) and set(self.value) == {"name", "value"}:
            return [ValueChange("set", (*path, self.value["name"]), self.value["value"])]
        if current is not None and not isinstance(current, dict if field == "securityContext" else list):
            return []
        return [ValueChange(self.action, (*path, *rest), self.value)]


def _is_named(path: KeyPath, field: str) -> bool:
    return bool(re.fullmatch(_NAMES[field], str(path[-1]).lower()))


def _rank(path: KeyPath, values: Values) -> tuple[bool | int, ...]:
    """Prefer what the chart defines for the shipper's container, what is meant for additions, and what the user already sets."""
    name, current = str(path[-1]).lower(), value_at(values.effective, path)
    return (
        bool(_OTHER_CONTAINERS.search(dotted(path))),
        current is None,
        not name.startswith(("extra", "additional", "container")),
        name == "command",
        not values.is_users(path),
        isinstance(current, list) and bool(current),
        len(path),
    )
