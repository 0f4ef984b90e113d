"""Describes the fields of an experiment: their allowed values, defaults and purposes.

Error messages, `lab experiments fields`, the shell's completion and the manual get words from here,
and editors get the published schema. All of them come from `lab.experiments.schema`, so they agree.
"""

import copy
import json
import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from lab.core.units import Unit, unit_of_name
from lab.experiments.locations import Location, format_location
from lab.experiments.schema import (
    NUMBER_TYPES,
    Schema,
    choices_of,
    experiment_schema,
    plain_type,
    resolve_ref,
    schema_at,
    schema_of_kind,
)

ANY_INDEX = "N"
"""This stands for the index of an entry in a list, as in `faults.N.heal_at_s`."""

EXTENDS_DESCRIPTION = (
    "name or path of the experiment from which this file inherits every field that it leaves out"
)


@dataclass(frozen=True, slots=True)
class FieldDoc:
    """Describes one field of an experiment.

    Args:
        path: the field as in `--set`, such as `workload.pods` or `faults.N.heal_at_s`.
        allowed: the allowed values in words, such as `a whole number, 1 to 5000`.
        default: the default value as YAML, or "" if the field is required.
        choices: all allowed values if there are only a few, and otherwise none.
        description: the purpose of the field.
    """

    path: str
    allowed: str
    default: str
    choices: tuple[str, ...]
    description: str


def schema_text() -> str:
    """Return the published schema. A test checks that experiment.schema.json has this text."""
    schema = {"$schema": "https://json-schema.org/draft/2020-12/schema", **experiment_schema()}
    schema = copy.deepcopy(schema)

    # The loader resolves `extends`, so the model does not know it.
    extends = {"type": "string", "description": EXTENDS_DESCRIPTION}
    schema["properties"] = {"extends": extends, **schema["properties"]}

    # A file may leave to its parent what is otherwise required.
    complete = {key: schema.pop(key) for key in ("required", "if", "else")}
    complete["properties"] = {"expected": {"required": schema["$defs"]["Expected"].pop("required")}}
    schema.update({"if": {"required": ["extends"]}, "else": complete})
    return json.dumps(schema, indent=2) + "\n"


def all_fields(faults: Sequence[str] = ()) -> list[FieldDoc]:
    """Return every field in the order of the schema.

    With `faults=["pause-broker"]`, the fields of that fault are included, as `faults.0.*`.
    """
    return list(_fields_under((), experiment_schema(), faults))


def fault_fields(fault: str) -> list[FieldDoc]:
    """Return the fields of one kind of fault, as `faults.N.*`."""
    return list(_fields_under(("faults", ANY_INDEX), schema_of_kind(fault)))


def action_fields(action: str) -> list[FieldDoc]:
    """Return the fields of one kind of action, as `runbook.N.*`, except `action` itself."""
    fields = _fields_under(("runbook", ANY_INDEX), schema_of_kind(action))
    return [field for field in fields if field.path != f"runbook.{ANY_INDEX}.action"]


def limit_fields() -> list[FieldDoc]:
    """Return the fields of a limit, as `limits.N.*`."""
    return list(_fields_under(("limits", ANY_INDEX), schema_at(("limits", 0))))


def _fields_under(
    location: Location, group: Schema, fault_kinds: Sequence[str] = ()
) -> Iterator[FieldDoc]:
    """Yield the fields of the group at `location`, and those of the groups within that group."""
    for name, reference in group.get("properties", {}).items():
        schema = resolve_ref(reference)
        if "properties" in schema:
            yield from _fields_under((*location, name), schema, fault_kinds)
            continue

        is_required = name in group.get("required", ())
        yield FieldDoc(
            path=format_location((*location, name)),
            allowed=_describe_allowed(schema, name),
            default="" if is_required else _describe_default(schema),
            choices=_written_choices(schema),
            description=schema.get("description", ""),
        )

        if name == "faults":
            for index, kind in enumerate(fault_kinds):
                yield from _fields_under((*location, name, index), schema_of_kind(kind))


def _describe_default(schema: Schema) -> str:
    # "x-default-from" names the field that gives the default. A list's default comes from a
    # factory, which the schema does not show.
    return schema.get("x-default-from") or as_yaml(schema.get("default", []))


def _written_choices(schema: Schema) -> tuple[str, ...]:
    if schema.get("type") == "boolean":
        return ("true", "false")
    return tuple(as_yaml(value) for value in schema.get("enum", []))


def allowed_values_at(location: Location, kind: str = "") -> str:
    """Return the allowed values of a field in words, or "" if there is no such field.

    `kind` is only needed for a location within a fault or a runbook's step.
    """
    schema = schema_at(location, kind)
    if not schema:
        return ""

    name = str(location[-1]) if location else ""
    return _describe_allowed(schema, name)


def is_text_field(location: Location) -> bool:
    """Return whether a field holds free text, rather than a number, a choice or a group."""
    return allowed_values_at(location).startswith("text")


def _describe_allowed(schema: Schema, name: str = "") -> str:
    """Describe a schema in words, such as `true or false`. The field's `name` gives the unit."""
    if choices := choices_of(schema):
        return _join_with_or([as_yaml(choice) for choice in choices])
    if "anyOf" in schema:
        alternatives = [resolve_ref(alternative) for alternative in schema["anyOf"]]
        return ", or ".join(_describe_allowed(alternative, name) for alternative in alternatives)

    json_type = plain_type(schema)
    if json_type in NUMBER_TYPES:
        return _describe_number(schema, unit_of_name(name))
    if json_type == "array":
        return _describe_list(resolve_ref(schema["items"]))
    return _describe_other_type(json_type, schema)


def _describe_other_type(json_type: str, schema: Schema) -> str:
    if json_type == "boolean":
        return "true or false"
    if json_type == "null":
        return "null"
    if json_type == "string":
        return f"text that matches {schema['pattern']}" if "pattern" in schema else "text"

    # The only group without fields is an entry of a list whose kind is not known.
    if not schema.get("properties"):
        return "the fields of a fault, such as fault: pause-broker"
    return f"the fields {', '.join(schema['properties'])}"


def _describe_list(item_schema: Schema) -> str:
    if "oneOf" in item_schema:
        if item_schema["discriminator"]["propertyName"] == "fault":
            return "a list of faults, each after a dash: - fault: pause-broker"
        return "a list of actions, each after a dash: - action: add-app-cpu"

    if "properties" in item_schema:
        return f"a list, each with {_describe_allowed(item_schema)}"
    return f"a list of {_describe_allowed(item_schema)}"


def _describe_number(schema: Schema, unit: Unit | None) -> str:
    """Return words such as `a number of seconds, 10 to 300, or a time such as 90s or 5m`."""
    noun = "a whole number" if plain_type(schema) == "integer" else "a number"
    bounds = _describe_bounds(schema)
    if unit is None:
        return f"{noun}{bounds}"

    if unit.name:
        noun = f"{noun} of {unit.name}"
    examples = _examples_within_bounds(unit, schema) or unit.examples
    return f"{noun}{bounds}, or a {unit.quantity} such as {_join_with_or(examples[:2])}"


def _examples_within_bounds(unit: Unit, schema: Schema) -> list[str]:
    minimum = schema.get("minimum", 0)
    maximum = schema.get("maximum", math.inf)

    examples = []
    for text in unit.examples:
        number = unit.parse(text) or 0
        if minimum <= number <= maximum:
            examples.append(text)
    return examples


def _describe_bounds(schema: Schema) -> str:
    """Return the bounds of a number after a comma, such as `, more than 0, at most 16`, or ""."""
    minimum = schema.get("minimum")
    maximum = schema.get("maximum")
    if minimum is not None and maximum is not None:
        return f", {minimum:g} to {maximum:g}"

    bounds = ""
    if "exclusiveMinimum" in schema:
        bounds += f", more than {schema['exclusiveMinimum']:g}"
    if maximum is not None:
        bounds += f", at most {maximum:g}"
    if minimum is not None:
        bounds += f", at least {minimum:g}"
    return bounds


def _join_with_or(words: Sequence[str]) -> str:
    if len(words) < 2:
        return "".join(words)
    return f"{', '.join(words[:-1])} or {words[-1]}"


def as_yaml(value: object) -> str:
    """Return a value as it is written after `--set field=`: as JSON, but text without quotes."""
    if isinstance(value, str) and value:
        return value
    return json.dumps(value)
