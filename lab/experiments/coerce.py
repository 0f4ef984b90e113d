"""Turns the text of each value into the type that its field has in the schema, where the text has only one meaning.

The experiment's models convert nothing. So `"50"`, `50.0`, `Held`, `yes`, `5m` and `5 %` are converted here, and `1.10` stays text in a
field for text. A value that does not fit stays as it was written, and the models refuse it.
"""

import math
from collections.abc import Mapping
from typing import Any

from lab.core.units import Unit, unit_of_name
from lab.experiments.fields import Schema, experiment_schema, fault_schema, plain_type, resolve_ref

_BOOLEAN_WORDS = {"true": True, "yes": True, "on": True, "false": False, "no": False, "off": False}


def coerce_to_field_types(tree: Mapping[str, Any]) -> dict[str, Any]:
    """Convert an experiment in which all scalars are text.

    An empty group or list counts as missing, because people comment out everything below `faults:`.
    """
    return dict(coerce_value(tree, experiment_schema()))


def coerce_value(value: Any, part: Schema, name: str = "") -> Any:
    """Convert a value, or a group or list of values, by its part of the schema. `name` is the field's, and gives its unit."""
    schema = resolve_ref(next((entry for entry in part["anyOf"] if entry.get("type") != "null"), part) if "anyOf" in part else part)
    if isinstance(value, Mapping):
        parts = schema.get("properties", {})
        groups = {key for key in parts if resolve_ref(parts[key]).get("type") in ("object", "array")}
        return {
            key: coerce_value(below, parts.get(key, {}), str(key)) for key, below in value.items() if below is not None or key not in groups
        }
    if isinstance(value, list):
        items = resolve_ref(schema.get("items", {}))
        return [coerce_value(entry, fault_schema(_fault_kind(entry)) if "oneOf" in items else items) for entry in value]
    return _coerce_scalar(value, schema, unit_of_name(name)) if isinstance(value, str) else value


def _coerce_scalar(text: str, schema: Schema, unit: Unit | None) -> Any:
    if "enum" in schema or "const" in schema:
        return _match_choice(text, schema.get("enum", [schema.get("const")]))
    kind = plain_type(schema)
    if kind == "boolean":
        return _BOOLEAN_WORDS.get(text.strip().casefold(), text)
    number = _parse_finite_number(text)
    if number is None and unit:
        number = unit.parse(text)
    if kind == "integer" and number is not None and number.is_integer():
        return int(text) if text.strip().isdecimal() else int(number)  # A float would keep only 15 digits.
    return number if kind == "number" and number is not None else text


def _match_choice(text: str, choices: list[Any]) -> Any:
    """Return the choice that `text` names, ignoring letter case. `true` means `on`, because YAML 1.1 programs write it that way."""
    word = text.strip().casefold()
    if "on" in choices:
        word = {"true": "on", "false": "off"}.get(word, word)
    return next((choice for choice in choices if str(choice).casefold() == word), text)


def _parse_finite_number(text: str) -> float | None:
    try:
        number = float(text)
    except ValueError:
        return None
    return number if math.isfinite(number) else None


def _fault_kind(fault: Any) -> str:
    return str(fault.get("fault", fault.get("action"))).strip().casefold() if isinstance(fault, Mapping) else ""
