"""Explains each error in an experiment in one sentence: line, field, given value, allowed values."""

import difflib
import json
from collections.abc import Iterable, Mapping
from typing import Any

from pydantic import ValidationError
from ruamel.yaml.comments import CommentedMap

from lab.core.units import unit_of_name
from lab.experiments.fields import KIND_FIELD_BY_LIST, Location, all_fields, allowed_values_at, schema_at
from lab.faults.table import FAULTS, OPERATOR_ACTIONS


def explain_errors(error: ValidationError, written: Mapping[str, Any], tree: CommentedMap, changed: Mapping[Location, str]) -> list[str]:
    """Return one sentence for each error.

    Args:
        error: from the validation of the experiment.
        written: the fields as text.
        tree: the same fields with their line numbers.
        changed: the fields that `--set` changed, with its argument.
    """
    return [_describe_error(detail, written, tree, changed) for detail in error.errors(include_url=False)]


def _describe_error(detail: Any, written: Mapping[str, Any], tree: CommentedMap, changed: Mapping[Location, str]) -> str:
    message = str(detail["msg"]).removeprefix("Value error, ")
    location, kind = _file_location(detail["loc"], str(detail["type"]))
    location = location or tuple(int(key) if key.isdecimal() else key for key in message.split(" ", 1)[0].split("."))
    set_by = [text for keys, text in changed.items() if keys == location[: len(keys)]]
    if detail["type"] == "extra_forbidden":
        set_by += [text for keys, text in changed.items() if location == keys[: len(location)]]
    where = f"--set {set_by[0]}" if set_by else f"line {_line_number(tree, location)}"
    field = ".".join(str(key) for key in location)
    if detail["type"] == "extra_forbidden":
        names = sorted(schema_at(location[:-1], kind).get("properties", {}))
        message = f"unknown field{_suggest_field(str(location[-1]), names)}; allowed: {', '.join(names)}"
    elif detail["type"] == "missing" and field == "expected":
        message = "the field is missing; add `expected: {verdict: held}`, or limits"
    elif detail["type"] in {"missing", "union_tag_not_found"}:
        message = f"the field is missing{_allowed_values_hint(location, kind)}"
    elif detail["type"] != "value_error":
        given = _value_as_written(written, location)
        return f"{where}: {field} is {given}{_converted_value_hint(detail, given, location)}{_allowed_values_hint(location, kind)}"
    return f"{where}: {message}" if message.startswith(field) else f"{where}: {field}: {message}"


def _suggest_field(name: str, names: list[str]) -> str:
    """Suggest the closest field that is allowed there, or else a field of that name elsewhere."""
    near = next(iter(difflib.get_close_matches(name.casefold(), names, 1)), "")
    near = near or next((field.path for field in all_fields() if field.path.rpartition(".")[2] == name.casefold()), "")
    return f", did you mean {near}?" if near else ""


def _value_as_written(written: Any, location: Location) -> str:
    """Return the value as written in the file."""
    for key in location:
        try:
            written = written[key]
        except (LookupError, TypeError):
            return "not there"
    if isinstance(written, str):
        short = written if len(written) <= 60 else f"{written[:57]}..."
        return short if short.isprintable() and short and " " not in short else json.dumps(short, ensure_ascii=False)
    return "empty" if written is None else "a group of fields" if isinstance(written, Mapping) else "a list"


def _converted_value_hint(detail: Any, given: str, location: Location) -> str:
    """Explain a value with a unit that is out of bounds, because `1h30m` does not show that it is more than 3600."""
    unit = unit_of_name(str(location[-1]))
    is_above = {"less_than": True, "greater_than": False}.get(detail["type"].removesuffix("_equal"))
    if unit is None or is_above is None or given[-1:].isdigit():
        return ""
    too_small, too_large = ("too short", "too long") if unit.quantity == "time" else ("too small", "too large")
    converted = f"{detail['input']:g} {unit.name}".rstrip()
    return f" ({converted}, {too_large if is_above else too_small})"


def _line_number(tree: Any, location: Location) -> int:
    """Return the 1-based line of the deepest part of `location` that is in the file."""
    line = 1
    branch = tree
    for key in location:
        try:
            line = (branch.lc.key(key)[0] if isinstance(branch, CommentedMap) else branch.lc.item(key)[0]) + 1
            branch = branch[key]
        except (KeyError, IndexError, TypeError, AttributeError):
            break
    return line


def _file_location(location: Location, wrong: str) -> tuple[Location, str]:
    """Return the location in the file, and the type of the fault there; pydantic reports the type as an extra level of the path."""
    kind = str(location[2]) if len(location) > 2 and location[0] in KIND_FIELD_BY_LIST else ""
    place = (*location[:2], *location[3:]) if kind else location
    return ((*place, KIND_FIELD_BY_LIST[str(place[0])]) if wrong.startswith("union_tag") else place), kind


def _allowed_values_hint(location: Location, fault: str = "") -> str:
    kinds: Mapping[Location, Iterable[str]] = {("fault",): FAULTS, ("action",): OPERATOR_ACTIONS}
    words = ", ".join(kinds.get(location[-1:], ())) or allowed_values_at(location, fault)
    description = schema_at(location).get("description")
    explained = f" ({description})" if words.startswith("text that matches") and description else ""
    return f"; allowed: {words}{explained}" if words else ""
