"""Proposes changes of a Helm chart that may produce one change of the shipper's pod.

Most charts have a value for each field of the pod, which the lab recognizes by its name: a new
entry of `volumes` probably belongs into `extraVolumes`. If the chart is the user's own, its
DaemonSet template can be edited too. The caller tests each proposal by rendering the chart.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import islice
from typing import Any, NamedTuple

from lab.deployments.formats.tree import KeyPath
from lab.shippers.fixes.charts.layers import FileChange, Proposal, ReleaseValues, ValueChange
from lab.shippers.fixes.charts.template_text import edit_templated_object
from lab.shippers.fixes.charts.tree_search import has_no_index, walk
from lab.shippers.fixes.objects import PodFieldChange
from lab.shippers.fixes.text.trees import dotted, value_at
from lab.shippers.fixes.text.yaml_text import edit_yaml

_NAME_PATTERN_BY_FIELD = {
    "volumes": r".*volumes",
    "volumeMounts": r".*mounts",
    "args": r".*(?:args|arguments)|command",
    "command": r".*(?:args|arguments)|command",
    "env": r".*(?:envs?|envvars|environment)",
    "securityContext": r"(?!pod).*securitycontext",  # "podSecurityContext" is another field.
}
"""Charts give names like these, here in lower case, to their values for a field of the pod."""
_OTHER_CONTAINER_OR_WORKLOAD = re.compile(r"(?i)init|sidecar|reload|test|deployment|statefulset")
_VALUE_PROPOSALS_MAX = 4  # Each proposal costs a rendering.


class _Drawbacks(NamedTuple):
    """Holds what speaks against a value. As a sort key, earlier fields weigh more."""

    is_for_other_container: bool  # Such as "initContainer.volumeMounts".
    is_unset: bool  # It is null, or only a template names it.
    is_not_for_additions: bool  # Such as `volumes`, as opposed to `extraVolumes`.
    is_command: bool  # `command`, as opposed to `args`.
    is_not_set_by_user: bool
    has_items: bool  # Helm replaces lists, so the patch may have to repeat these.
    depth: int


@dataclass(frozen=True, slots=True, repr=False)
class PodProposer:
    """Makes the proposals for one change. Without `may_use_values`, it edits only templates."""

    change: PodFieldChange
    may_use_values: bool

    def proposals(self, values: ReleaseValues) -> Iterator[Proposal]:
        if self.may_use_values:
            yield from islice(self._value_proposals(values), _VALUE_PROPOSALS_MAX)
        yield from self._template_proposals(values)

    def _value_proposals(self, values: ReleaseValues) -> Iterator[Proposal]:
        field = next((str(key) for key in self.change.path if key in _NAME_PATTERN_BY_FIELD), None)
        if field is None:
            return
        for path in _values_for_field(field, values):
            if change := self._change_of_value(field, path, value_at(values.effective, path)):
                yield [change]

    def _change_of_value(self, field: str, path: KeyPath, current: Any) -> ValueChange | None:
        """Make the pod's change in the value at `path`, unless that value has another type."""
        change = self.change
        is_map_of_variables = field == "env" and isinstance(current, dict)
        if is_map_of_variables and set(change.value) == {"name", "value"}:
            # The chart takes `env: {NAME: value}` in place of a list of entries.
            return ValueChange("set", (*path, change.value["name"]), change.value["value"])

        field_type = dict if field == "securityContext" else list
        if current is not None and not isinstance(current, field_type):
            return None
        keys_in_field = change.path[change.path.index(field) + 1 :]  # Such as `("runAsUser",)`.
        return ValueChange(change.action, path + keys_in_field, change.value)

    def _template_proposals(self, values: ReleaseValues) -> Iterator[Proposal]:
        for file in values.files:
            if "templates" not in file.parts:
                continue
            template = values.text_of(file)
            if re.search(r"(?m)^kind:\W+DaemonSet", template):
                edited = edit_templated_object(template, "DaemonSet", self._edit_daemon_set)
                yield [FileChange(file, edited)]

    def _edit_daemon_set(self, text: str) -> str:
        return edit_yaml(text, self.change.action, self.change.path, self.change.value)


def _values_for_field(field: str, values: ReleaseValues) -> list[KeyPath]:
    """Return the values whose name fits a field of the pod, the most likely first."""
    set_paths = [path for path, _ in walk(values.effective)]
    paths = []
    for path in dict.fromkeys([*set_paths, *values.chart.references()]):
        name = str(path[-1]).lower() if path else ""
        if has_no_index(path) and re.fullmatch(_NAME_PATTERN_BY_FIELD[field], name):
            paths.append(path)
    return sorted(paths, key=lambda path: _drawbacks(path, values))


def _drawbacks(path: KeyPath, values: ReleaseValues) -> _Drawbacks:
    name = str(path[-1]).lower()
    current = value_at(values.effective, path)
    return _Drawbacks(
        is_for_other_container=bool(_OTHER_CONTAINER_OR_WORKLOAD.search(dotted(path))),
        is_unset=current is None,
        is_not_for_additions=not name.startswith(("extra", "additional", "container")),
        is_command=name == "command",
        is_not_set_by_user=not values.is_set_by_user(path),
        has_items=isinstance(current, list) and bool(current),
        depth=len(path),
    )
