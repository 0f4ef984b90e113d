"""Converts the text of each value to the type that its field has in the schema.

The YAML parser keeps every scalar as text, and the experiment's models convert nothing. So `"50"`,
`50.0`, `Held`, `yes`, `5m` and `5 %` are converted here, while `1.10` stays text in a field for
text. A value that does not fit its field stays as it was written, and the models then refuse it.
"""

import math
from collections.abc import Mapping
from typing import Any

from lab.core.units import Unit, unit_of_name
from lab.experiments.schema import (
    Schema,
    choices_of,
    experiment_schema,
    plain_type,
    resolve_ref,
    schema_of_kind,
)

_BOOLEAN_WORDS = {"true": True, "yes": True, "on": True, "false": False, "no": False, "off": False}
_SWITCH_WORDS = {"true": "on", "false": "off"}
"""Programs that follow YAML 1.1 write the choices `on` and `off` as `true` and `false`."""


def coerce_to_field_types(tree: Mapping[str, Any]) -> dict[str, Any]:
    """Return a copy of an experiment whose scalars are all text, with each value converted."""
    return dict(coerce_value(tree, experiment_schema()))


def coerce_value(value: Any, schema: Schema, name: str = "") -> Any:
    """Convert a scalar, a group or a list by its schema.

    The field's `name` gives the unit: `5m` becomes 300 in a field whose name ends with `_s`.
    """
    schema = resolve_ref(_without_null(schema))

    if isinstance(value, Mapping):
        return _coerce_group(value, schema)
    if isinstance(value, list):
        return _coerce_list(value, schema)
    if isinstance(value, str):
        return _coerce_scalar(value, schema, unit_of_name(name))
    return value


def _without_null(schema: Schema) -> Schema:
    """Return the schema of `X` for that of an optional field, `X | None`."""
    alternatives: list[Schema] = schema.get("anyOf", [])
    for alternative in alternatives:
        if alternative.get("type") != "null":
            return alternative
    return schema


def _coerce_group(group: Mapping[str, Any], schema: Schema) -> dict[str, Any]:
    field_schemas = schema.get("properties", {})

    converted = {}
    for name, value in group.items():
        field_schema = field_schemas.get(name, {})
        # An empty group or list counts as missing, because people comment out everything below
        # a line such as `faults:`.
        if value is None and resolve_ref(field_schema).get("type") in ("object", "array"):
            continue
        converted[name] = coerce_value(value, field_schema, str(name))
    return converted


def _coerce_list(items: list[Any], schema: Schema) -> list[Any]:
    item_schema = resolve_ref(schema.get("items", {}))
    if "oneOf" in item_schema:  # Each kind of fault or action has its own fields.
        return [coerce_value(item, schema_of_kind(_kind_of(item))) for item in items]
    return [coerce_value(item, item_schema) for item in items]


def _kind_of(item: Any) -> str:
    """Return the kind that a fault or a runbook's step names, such as `pause-broker`."""
    if not isinstance(item, Mapping):
        return ""
    kind = item.get("fault", item.get("action"))
    return str(kind).strip().casefold()


def _coerce_scalar(text: str, schema: Schema, unit: Unit | None) -> Any:
    if choices := choices_of(schema):
        return _match_choice(text, choices)

    json_type = plain_type(schema)
    if json_type == "boolean":
        return _BOOLEAN_WORDS.get(text.strip().casefold(), text)

    number = _parse_finite_number(text)
    if number is None and unit:
        number = unit.parse(text)
    if number is None:
        return text

    if json_type == "number":
        return number
    if json_type == "integer" and number.is_integer():
        # Plain digits are parsed again, because a float keeps only 15 of them.
        return int(text) if text.strip().isdecimal() else int(number)
    return text


def _match_choice(text: str, choices: list[Any]) -> Any:
    """Return the choice that `text` names in any letter case, or `text` if it names none."""
    word = text.strip().casefold()
    if "on" in choices:
        word = _SWITCH_WORDS.get(word, word)

    for choice in choices:
        if str(choice).casefold() == word:
            return choice
    return text


def _parse_finite_number(text: str) -> float | None:
    try:
        number = float(text)
    except ValueError:
        return None
    return number if math.isfinite(number) else None
