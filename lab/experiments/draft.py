"""Builds the fields of an experiment from *layers*: its parents, its own file, and the overrides.

All layers follow the same rules, so a field in a file means what it means after `--set`:

- A value that a layer writes stays. It leaves the inherited list `adaptable`, which has the values
  that the lab may change. A layer that writes that list itself gets exactly its own list.
- An inherited value may follow a written one (`lab.experiments.dependents`).
- The order of a layer's values changes nothing.
"""

import copy
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import pairwise
from typing import Any

from lab.core.errors import Refused
from lab.core.redaction import redact_argument
from lab.experiments import dependents
from lab.experiments.coerce import coerce_to_field_types, coerce_value
from lab.experiments.dependents import BACKLOG, OUTAGE
from lab.experiments.locations import (
    DEPLOYMENT,
    Location,
    find_origin,
    is_within,
    overlaps,
    parse_location,
)
from lab.experiments.schema import schema_at

_ADAPTABLE = ("adaptable",)


@dataclass(frozen=True, slots=True)
class Assignment:
    """Holds one written value, and its origin for messages: `line 12` or `--set outage_s=90`."""

    location: Location
    value: Any
    origin: str


@dataclass(slots=True)
class Draft:
    """Holds an experiment that is not validated yet.

    Args:
        fields: plain dicts and lists, whose scalars are still text.
        origins: where each group, list and value was written.
        fixed: the locations that must not adapt, because a layer after the list has written them.
        dropped_backlog_s: the backlog of a time-lapse that was turned off as a side effect.
        time_at_phase_end: the written time that keeps the time-lapse from adapting, if any.
    """

    fields: dict[str, Any] = field(default_factory=dict)
    origins: dict[Location, str] = field(default_factory=dict)
    fixed: set[Location] = field(default_factory=set)
    dropped_backlog_s: float | None = None
    time_at_phase_end: Location | None = None

    @property
    def typed_fields(self) -> dict[str, Any]:
        return coerce_to_field_types(self.fields)

    @property
    def adaptable(self) -> list[str]:
        """Return the paths of the values that may still adapt."""
        listed = coerce_value(self.fields.get("adaptable"), schema_at(_ADAPTABLE))
        if not isinstance(listed, list):
            return []
        return [path for path in listed if not overlaps(parse_location(str(path)), self.fixed)]

    def with_layer(self, layer: Sequence[Assignment]) -> "Draft":
        """Return the draft with these values, and with what follows from them.

        A group or list is written before the values in it. Of two values for one field, the last
        one counts.

        Raises:
            Refused: a value belongs to a group or an item that does not exist.
        """
        fields = copy.deepcopy(self.fields)
        draft = replace(self, fields=fields, origins=dict(self.origins), fixed=set(self.fixed))
        if not layer:
            return draft

        for assignment in sorted(layer, key=lambda assignment: len(assignment.location)):
            draft._write(assignment)

        written = {assignment.location for assignment in layer}
        draft.fixed |= written
        draft._follow(self.typed_fields, written)

        if overlaps(_ADAPTABLE, written):
            draft.fixed = set()
            draft.time_at_phase_end = None
        return draft

    def _write(self, assignment: Assignment) -> None:
        location = assignment.location

        # Walk down to the field, and create the groups that are still missing.
        branch: Any = self.fields
        for depth, (key, next_key) in enumerate(pairwise(location), start=1):
            if isinstance(branch, dict) and branch.get(key) is None:
                branch[key] = [] if isinstance(next_key, int) else {}
                self.origins[location[:depth]] = assignment.origin
            if location[:depth] == DEPLOYMENT and isinstance(branch, dict):
                branch[key] = _long_deployment(branch[key])
            branch = _require_child(branch, key, assignment.origin)

        # A group can get a new field, but a list cannot get a new item.
        if not isinstance(branch, dict):
            _require_child(branch, location[-1], assignment.origin)
        branch[location[-1]] = copy.deepcopy(assignment.value)

        if location in self.origins:
            replaced = [inner for inner in self.origins if is_within(inner, location)]
            for inner in replaced:
                del self.origins[inner]
        self.origins[location] = assignment.origin

    def _follow(self, before: Mapping[str, Any], written: set[Location]) -> None:
        """Let the inherited values follow those that the last layer has written."""
        for location, value in dependents.dependent_changes(before, self.typed_fields).items():
            if not overlaps(location, written):
                cause = next(cause for cause in dependents.CAUSES if overlaps(cause, written))
                origin = find_origin(cause, self.origins)
                self._write(Assignment(location, f"{value:.12g}", origin))

        if overlaps(BACKLOG, written):
            self.dropped_backlog_s = None
        if "workload.backlog_s" not in self.adaptable:
            return

        after = self.typed_fields
        if dependents.ends_time_lapse(before, after, written):
            self._end_time_lapse(after)
            return

        # A pause of another length would move the times at the ends of the phases.
        for location, _ in dependents.times_at_phase_ends(after, phases_of=after):
            if overlaps(location, written):
                self.fixed.add(OUTAGE)
                self.time_at_phase_end = location

    def _end_time_lapse(self, typed_fields: Mapping[str, Any]) -> None:
        self.dropped_backlog_s = typed_fields["workload"]["backlog_s"]
        self.fields["workload"]["backlog_s"] = "0"
        self.fixed.add(BACKLOG)

        # In real time, the outage phase must last until the last fault is healed.
        outage_s = dependents.outage_needed_s(typed_fields)
        if outage_s and "outage_s" in self.adaptable:
            self.fields["outage_s"] = f"{outage_s:.12g}"


def file_assignments(
    group: Mapping[str, Any], origins: Mapping[Location, str], parent: Location = ()
) -> Iterator[Assignment]:
    """Yield the values of a file that extends another. Groups are merged, but lists are not."""
    for name, written in group.items():
        location = (*parent, name)
        value = _long_deployment(written) if location == DEPLOYMENT else written

        # Another verdict is another expectation, which the parent's links would not fit.
        is_new_expectation = name == "expected" and isinstance(value, dict) and "verdict" in value
        is_group = "properties" in schema_at(location) and isinstance(value, dict | None)
        if is_group and not is_new_expectation:
            yield from file_assignments(value or {}, origins, location)
        else:
            yield Assignment(location, value, find_origin(location, origins))


def _long_deployment(deployment: Any) -> Any:
    return {"path": deployment} if isinstance(deployment, str) else deployment


def _require_child(branch: Any, key: int | str, origin: str) -> Any:
    """Return `branch[key]`, or refuse the value if the branch has no such field or item."""
    if isinstance(branch, dict) and key in branch:
        return branch[key]

    if isinstance(branch, list):
        if isinstance(key, int) and key < len(branch):
            return branch[key]
        cause = f"there is no {key}: the list has length {len(branch)}, counted from 0"
    else:
        cause = f"there is no {key}: {redact_argument(repr(branch)):.60} has no fields"
    raise Refused(f"use {origin}", cause, "lab experiments fields lists every field")
