"""Applies overrides, the `a.b=value` of each `--set`, to the parsed tree of an experiment.

The tree is not validated yet, and its scalars are still text. So this module refuses only an
override that it cannot place or parse. A wrong value is reported later, by the validation.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Any

from ruamel.yaml.comments import CommentedMap, CommentedSeq

from lab.core.errors import Refused
from lab.core.redaction import redact_argument
from lab.experiments.coerce import coerce_to_field_types
from lab.experiments.dependents import (
    BACKLOG,
    OUTAGE,
    dependent_changes,
    ends_time_lapse,
    outage_needed_s,
)
from lab.experiments.fields import allowed_values_at, is_text_field
from lab.experiments.locations import DEPLOYMENT, Location, parse_location
from lab.experiments.yaml_source import (
    PARSER_ERRORS,
    refuse_excessive_aliases,
    scalars_as_text_parser,
    to_plain_data,
)

_SET_ADVICE = "write it as --set workload.pods=40"


@dataclass(frozen=True, slots=True)
class AppliedOverrides:
    """Describes what the overrides did to a tree.

    Args:
        changed: the override that changed each location, directly or as a dependent field.
        dropped_backlog_s: the backlog of a time-lapse that was turned off as a side effect, or 0.
    """

    changed: dict[Location, str]
    dropped_backlog_s: float = 0


def apply_overrides(tree: CommentedMap, overrides: Sequence[str]) -> AppliedOverrides:
    """Apply each `a.b=value` to `tree`, in place and in order.

    Some fields depend on others (`lab.experiments.dependents`). For example, `outage_s=90` also
    moves the heal of a fault that ended with the outage. An override that changes Kafka's outage
    also turns the time-lapse off, unless `workload.backlog_s` is set too.

    Raises:
        Refused: an override is not FIELD=VALUE, or there is no such field.
    """
    changed: dict[Location, str] = {}
    set_by_user: set[Location] = set()
    original = _typed_fields(tree)
    current = original

    for override in overrides:
        location = _apply_override(tree, override)

        # A dependent field keeps a value that the user gave it. But if the same field is set a
        # second time, as when `--vary` comes after `--set`, its dependents follow again.
        is_set_again = location in set_by_user
        for dependent, value in dependent_changes(current, _typed_fields(tree)).items():
            if is_set_again or dependent not in set_by_user:
                list_name, index, field = dependent
                tree[list_name][index][field] = f"{value:.12g}"
                changed[dependent] = override

        set_by_user.add(location)
        changed[location] = override
        current = _typed_fields(tree)

    if not ends_time_lapse(original, current, set_by_user):
        return AppliedOverrides(changed)

    tree["workload"]["backlog_s"] = "0"
    changed[BACKLOG] = overrides[-1]

    # In real time, the outage phase must last until the last fault is healed.
    outage_s = outage_needed_s(current)
    if outage_s and OUTAGE not in set_by_user:
        tree["outage_s"] = f"{outage_s:.12g}"
        changed[OUTAGE] = overrides[-1]

    backlog_s = current["workload"]["backlog_s"]
    if not isinstance(backlog_s, int | float):  # The values are not validated yet.
        return AppliedOverrides(changed)
    return AppliedOverrides(changed, dropped_backlog_s=backlog_s)


def _typed_fields(tree: CommentedMap) -> dict[str, Any]:
    return coerce_to_field_types(to_plain_data(tree))


def _apply_override(tree: CommentedMap, override: str) -> Location:
    """Set one `a.b=value` in the tree, and return its location."""
    field, equals, text = override.partition("=")
    location = parse_location(field)
    if not equals or not field.strip():
        cause = f"it is not FIELD=VALUE{_allowed_values_hint(location)}"
        raise Refused(_use(override), cause, _SET_ADVICE)

    # Both the override and the file may use the short form of a deployment.
    if location == DEPLOYMENT and not text.lstrip().startswith("{"):
        location = (*location, "path")
    if location[:-1] == DEPLOYMENT:
        _expand_short_deployment(tree)

    value = _parse_value(text, location, override)

    # Walk down to the field, and create the groups that the file has left out.
    branch: Any = tree
    for key, next_key in pairwise(location):
        if isinstance(branch, CommentedMap) and branch.get(key) is None:
            branch[key] = CommentedSeq() if isinstance(next_key, int) else CommentedMap()
        branch = _require_child(branch, key, override)

    # A group can get a new field, but a list cannot get a new item.
    if not isinstance(branch, CommentedMap):
        _require_child(branch, location[-1], override)
    branch[location[-1]] = value
    return location


def _expand_short_deployment(tree: CommentedMap) -> None:
    workload = tree.get("workload")
    if isinstance(workload, dict) and isinstance(workload.get("deployment"), str):
        workload["deployment"] = CommentedMap(path=workload["deployment"])


def _parse_value(text: str, location: Location, override: str) -> Any:
    """Parse the value of an override as YAML."""
    stripped = text.strip()

    # Unquoted text is taken literally, because YAML would misread its colons and hashes.
    if is_text_field(location) and not stripped.startswith(("'", '"')):
        return stripped

    problem = "the value is missing"
    if stripped:
        try:
            refuse_excessive_aliases(text, f"{_use(override):.70}")
            return scalars_as_text_parser().load(text)
        except PARSER_ERRORS:
            if is_text_field(location):  # Only the first word of the text is in quotes.
                return stripped
            shown = redact_argument(override).partition("=")[2]
            problem = f"{shown:.60} is not YAML"

    field, _, _ = override.partition("=")
    cause = f"{field}: {problem}{_allowed_values_hint(location)}"
    raise Refused(_use(override), cause, _SET_ADVICE)


def _require_child(branch: Any, key: int | str, override: str) -> Any:
    """Return `branch[key]`, or refuse the override if the branch has no such field or item."""
    if isinstance(branch, CommentedMap) and key in branch:
        return branch[key]

    if isinstance(branch, CommentedSeq):
        if isinstance(key, int) and key < len(branch):
            return branch[key]
        cause = f"there is no {key}: the list has length {len(branch)}, counted from 0"
    else:
        cause = f"there is no {key}: {redact_argument(repr(branch)):.60} has no fields"
    raise Refused(_use(override), cause, "lab experiments fields lists every field")


def _use(override: str) -> str:
    """Return what an error says was tried."""
    return f"use --set {redact_argument(override)}"


def _allowed_values_hint(location: Location) -> str:
    allowed = allowed_values_at(location)
    return f"; allowed: {allowed}" if allowed else ""
