"""Turns pydantic's validation errors into one sentence each, for the author of an experiment.

A sentence says where the value was written, names the field, and gives the allowed values:

    line 12: workload.pods is 0; allowed: a whole number, 1 to 5000
"""

import difflib
import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from pydantic import ValidationError
from pydantic_core import ErrorDetails

from lab.core.redaction import redact_argument
from lab.core.units import unit_of_name
from lab.experiments.fields import all_fields, allowed_values_at
from lab.experiments.locations import Location, find_origin, format_location, parse_location
from lab.experiments.schema import KIND_FIELD_BY_LIST, schema_at
from lab.faults.table import FAULTS, OPERATOR_ACTIONS

PROBLEM_SEPARATOR = "\n         "
"""This aligns each sentence with the first one, which follows "  cause: " in an error message."""
SHOWN_CHARACTERS_MAX = 60
"""A longer value is cut off in a message."""


@dataclass(frozen=True, slots=True)
class _Problem:
    """Holds one of pydantic's errors in the terms of the experiment's file.

    Args:
        error_type: pydantic's name for the error, such as `extra_forbidden`.
        message: pydantic's message, or that of one of the lab's validators.
        value: the converted value that was refused.
        location: where the field is in the file.
        kind: the kind of fault or action that has the field, such as `pause-broker`, or "".
    """

    error_type: str
    message: str
    value: Any
    location: Location
    kind: str


def explain_errors(
    error: ValidationError, written: Mapping[str, Any], origins: Mapping[Location, str]
) -> list[str]:
    """Return one sentence for each error of a validation.

    Args:
        error: the result of validating an experiment or a runbook.
        written: the fields as text, before their conversion.
        origins: where each value was written, such as `line 12` or `--set workload.pods=0`.
    """
    sentences = []
    for details in error.errors(include_url=False):
        problem = _to_problem(details)
        origin = find_origin(problem.location, origins)
        sentences.append(f"{origin}: {_describe_problem(problem, written)}")
    return sentences


def _to_problem(details: ErrorDetails) -> _Problem:
    error_type = details["type"]
    message = details["msg"].removeprefix("Value error, ")
    location = details["loc"]

    # Pydantic reports the kind as an extra level: ("faults", 0, "pause-broker", "heal_at_s").
    kind = ""
    if len(location) > 2 and location[0] in KIND_FIELD_BY_LIST:
        kind = str(location[2])
        location = (*location[:2], *location[3:])

    # An unknown or missing kind is reported for the whole entry, not for the field that names it.
    if error_type.startswith("union_tag"):
        location = (*location, KIND_FIELD_BY_LIST[str(location[0])])

    # A check of the whole experiment has no location, but its message begins with a field.
    if not location:
        first_word, _, _ = message.partition(" ")
        location = parse_location(first_word)

    return _Problem(error_type, message, details["input"], location, kind)


def _describe_problem(problem: _Problem, written: Mapping[str, Any]) -> str:
    field = format_location(problem.location)

    if problem.error_type == "extra_forbidden":
        message = _describe_unknown_field(problem)
    elif problem.error_type == "missing" and field == "expected":
        message = "the field is missing; add `expected: {verdict: held}`, or limits"
    elif problem.error_type in ("missing", "union_tag_not_found"):
        message = f"the field is missing{_allowed_values_hint(problem)}"
    elif problem.error_type == "value_error":  # The lab's own validators write whole sentences.
        message = problem.message
    else:
        given = redact_argument(_describe_written_value(written, problem.location))
        if "set_values" in problem.location:  # Its values can be passwords.
            return f"{field} is not a list of NAME=VALUE, such as [replicas=1]"
        hints = _converted_value_hint(problem, given) + _allowed_values_hint(problem)
        message = f"{field} is {given}{hints}"

    return message if message.startswith(field) else f"{field}: {message}"


def _describe_unknown_field(problem: _Problem) -> str:
    group_schema = schema_at(problem.location[:-1], problem.kind)
    loader_fields = ["extends"] if len(problem.location) == 1 else []
    known_names = sorted([*group_schema.get("properties", {}), *loader_fields])
    allowed = ", ".join(known_names)

    suggestion = _suggest_field(str(problem.location[-1]).casefold(), known_names)
    if suggestion:
        return f"unknown field, did you mean {suggestion}?; allowed: {allowed}"
    return f"unknown field; allowed: {allowed}"


def _suggest_field(name: str, known_names: list[str]) -> str | None:
    """Return the most similar of the known names, or else a field of this name in another group."""
    similar_names = difflib.get_close_matches(name, known_names, n=1)
    if similar_names:
        return similar_names[0]

    for field in all_fields():
        _, _, field_name = field.path.rpartition(".")
        if field_name == name:
            return field.path
    return None


def _describe_written_value(written: Mapping[str, Any], location: Location) -> str:
    """Return the value at `location` as the user wrote it, or words for one that is not text."""
    value: Any = written
    for key in location:
        try:
            value = value[key]
        except (LookupError, TypeError):
            return "not there"

    if value is None:
        return "empty"
    if isinstance(value, Mapping):
        return "a group of fields"
    if not isinstance(value, str):
        return "a list"

    if len(value) > SHOWN_CHARACTERS_MAX:
        value = value[: SHOWN_CHARACTERS_MAX - len("...")] + "..."
    needs_quotes = not value or " " in value or not value.isprintable()
    return json.dumps(value, ensure_ascii=False) if needs_quotes else value


def _converted_value_hint(problem: _Problem, given: str) -> str:
    """Return a hint such as ` (5400 seconds, too long)` for a value with a unit, or "".

    Without the hint, a reader would not see that `1h30m` is above a bound of 3600.
    """
    unit = unit_of_name(str(problem.location[-1]))
    is_plain_number = given[-1:].isdigit()
    if unit is None or is_plain_number:
        return ""

    is_time = unit.quantity == "time"
    if problem.error_type in ("less_than", "less_than_equal"):
        judgement = "too long" if is_time else "too large"
    elif problem.error_type in ("greater_than", "greater_than_equal"):
        judgement = "too short" if is_time else "too small"
    else:
        return ""

    converted = f"{problem.value:g} {unit.name}".rstrip()  # A share has no unit's name.
    return f" ({converted}, {judgement})"


def _allowed_values_hint(problem: _Problem) -> str:
    name = problem.location[-1]
    if name == "fault":
        allowed = ", ".join(FAULTS)
    elif name == "action":
        allowed = ", ".join(OPERATOR_ACTIONS)
    else:
        allowed = allowed_values_at(problem.location, problem.kind)
    if not allowed:
        return ""

    # The field's description says in words what its regular expression allows.
    description = schema_at(problem.location).get("description")
    if allowed.startswith("text that matches") and description:
        return f"; allowed: {allowed} ({description})"
    return f"; allowed: {allowed}"
