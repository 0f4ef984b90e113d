"""Describes each field of an experiment: allowed values, default, purpose.

The descriptions come from the published schema, so that errors, completion, documentation and editors agree.
"""

import functools
import json
import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.core.formatting import unwrap
from lab.core.units import Unit, unit_of_name
from lab.experiments.experiment import Experiment
from lab.experiments.links import LINK_MODULES

Location = tuple[int | str, ...]
"""A location is the path of a field, such as `("faults", 0, "heal_at_s")`."""
Schema = Mapping[str, Any]
KIND_FIELD_BY_LIST = {"faults": "fault", "runbook": "action"}
"""In these lists, one field of each entry names its kind, which decides on its other fields."""
_NUMBER_WORDS = {"integer": "a whole number", "number": "a number"}


@dataclass(frozen=True, slots=True)
class FieldDoc:
    """Describes one field of an experiment.

    Args:
        path: as in `--set`, such as `workload.pods`; without a file, the number of a fault is `N`.
        allowed: allowed values, in words.
        default: default value as YAML; empty if the field is required.
        choices: all values, if there are few; otherwise empty.
        description: purpose of the field.
    """

    path: str
    allowed: str
    default: str
    choices: tuple[str, ...]
    description: str


def all_fields(faults: Sequence[str] = ()) -> list[FieldDoc]:
    """Return every field in the order of the schema, with those of each fault in `faults` under its number."""
    return list(_fields_under((), experiment_schema(), faults))


def fault_fields(fault: str) -> list[FieldDoc]:
    """Return the fields of one kind of fault, under the number `N`."""
    return list(_fields_under(("faults", "N"), fault_schema(fault), ()))


def action_fields(action: str) -> list[FieldDoc]:
    """Return the fields of one kind of action in a runbook, under the number `N`."""
    return [field for field in _fields_under(("runbook", "N"), fault_schema(action), ()) if field.path != "runbook.N.action"]


def remedy_fields() -> list[FieldDoc]:
    """Return the fields of a remedy, under the number `N`; there is only one kind."""
    return list(_fields_under(("remedies", "N"), schema_at(("remedies", 0)), ()))


def limit_fields() -> list[FieldDoc]:
    """Return the fields of a limit, under the number `N`."""
    return list(_fields_under(("limits", "N"), schema_at(("limits", 0)), ()))


def allowed_values_at(location: Location, fault: str = "") -> str:
    """Return the allowed values in words, or "" if there is no such field.

    Args:
        location: path of the field.
        fault: the kind of fault, for a location within `faults`.
    """
    node = schema_at(location, fault)
    return describe_allowed(node, str(location[-1]) if location else "") if node else ""


def is_text_field(location: Location) -> bool:
    """Return whether the field accepts any text."""
    return allowed_values_at(location).startswith("text")


def describe_allowed(schema: Schema, name: str = "") -> str:
    """Describe a schema in words: `a whole number, 1 to 110`. `name` is the field's, and gives its unit."""
    if "enum" in schema or "const" in schema:
        return _join_with_or([as_yaml(value) for value in schema.get("enum", [schema.get("const")])])
    if "anyOf" in schema:
        return ", or ".join(describe_allowed(resolve_ref(part), name) for part in schema["anyOf"])
    kind = plain_type(schema)
    if kind in _NUMBER_WORDS:
        return _describe_number(schema, unit_of_name(name))
    if kind == "array":
        items = resolve_ref(schema["items"])
        if "oneOf" in items:
            key = items["discriminator"]["propertyName"]
            return f"a list of {key}s, each after a dash: - {key}: {'pause-broker' if key == 'fault' else 'add-app-cpu'}"
        return f"a list{', each with' if 'properties' in items else ' of'} {describe_allowed(items)}"
    plain = {
        "boolean": "true or false",
        "null": "null",
        "string": f"text that matches {schema['pattern']}" if "pattern" in schema else "text",
    }
    return plain.get(kind) or f"the fields {', '.join(schema.get('properties', {})) or 'of a fault, such as fault: pause-broker'}"


def _fields_under(location: Location, node: Schema, faults: Sequence[str]) -> Iterator[FieldDoc]:
    for name, raw in node.get("properties", {}).items():
        part = resolve_ref(raw)
        if "properties" in part:
            yield from _fields_under((*location, name), part, faults)
            continue
        yield _describe_field(".".join(map(str, (*location, name))), name, node)
        if name == "faults":
            for number, kind in enumerate(faults):
                yield from _fields_under((*location, name, number), fault_schema(kind), ())


def _describe_field(path: str, name: str, owner: Schema) -> FieldDoc:
    part = resolve_ref(owner["properties"][name])
    default = "" if name in owner.get("required", ()) else part.get("x-default-from") or as_yaml(part.get("default", []))
    choices = [as_yaml(value) for value in part.get("enum", [])] or (["true", "false"] if part.get("type") == "boolean" else [])
    return FieldDoc(path, describe_allowed(part, name), default, tuple(choices), part.get("description", ""))


def schema_at(location: Location, fault: str = "") -> Schema:
    """Return the schema of a field, which is empty if there is no such field. The arguments are those of `allowed_values_at`."""
    node = experiment_schema()
    for key in location:
        node = resolve_ref(node.get("items", {}) if isinstance(key, int) else node.get("properties", {}).get(key, {}))
        node = fault_schema(fault) if "oneOf" in node else node
    return node


@functools.cache
def experiment_schema() -> Schema:
    """Return the schema of an experiment, with the numbers of the links and the units of the fields."""
    schema = Experiment.model_json_schema()
    for owner, name in ((schema, "hypothesis_links"), (schema["$defs"]["Expected"], "links")):
        owner["properties"][name]["items"] = {"enum": list(LINK_MODULES), "type": "integer"}
    for model in (schema, *schema["$defs"].values()):
        add_units(model)
        if "description" in model:
            model["description"] = unwrap(model["description"])
    schema["required"].remove("expected")
    schema |= {"if": {"required": ["limits"], "properties": {"limits": {"minItems": 1}}}, "else": {"required": ["expected"]}}
    return schema


def add_units(model: Schema) -> None:
    """Change the schema of a model so that each number whose name ends with a unit may also be text, such as `100 ms`."""
    for name, field in model.get("properties", {}).items():
        unit = unit_of_name(name)
        for option in field.get("anyOf", [field]):
            if unit and plain_type(option) in _NUMBER_WORDS:
                option.update(type=[plain_type(option), "string"], pattern=unit.pattern)


def plain_type(schema: Schema) -> str:
    """Return the JSON type of a value after its conversion, which is a number even if it may be written with a unit."""
    kind = schema.get("type", "")
    return str(kind[0] if isinstance(kind, list) else kind)


def schema_text() -> str:
    """Return the published JSON Schema, `lab/experiments/experiment.schema.json`; a test checks that the file is up to date."""
    return json.dumps({"$schema": "https://json-schema.org/draft/2020-12/schema", **experiment_schema()}, indent=2) + "\n"


def fault_schema(kind: str) -> Schema:
    """Return the schema of this kind of fault or action; without fields if it is unknown."""
    mappings = (experiment_schema()["properties"][name]["items"]["discriminator"]["mapping"] for name in KIND_FIELD_BY_LIST)
    reference = next((mapping[kind] for mapping in mappings if kind in mapping), None)
    return {"properties": {}} if reference is None else resolve_ref({"$ref": reference})


def resolve_ref(part: Schema) -> Schema:
    """Return `part` with its `$ref` resolved; keys next to the reference take precedence."""
    if "$ref" not in part:
        return part
    named: Schema = experiment_schema()["$defs"][part["$ref"].rpartition("/")[2]]
    return {**named, **{key: value for key, value in part.items() if key != "$ref"}}


def _describe_number(schema: Schema, unit: Unit | None) -> str:
    """Describe a number with its bounds, and with up to two examples of its unit that are within them."""
    words, bounds = _NUMBER_WORDS[plain_type(schema)], _describe_bounds(schema)
    if unit is None:
        return f"{words}{bounds}"
    least, most = schema.get("minimum", 0), schema.get("maximum", math.inf)
    examples = [text for text in unit.examples if least <= (unit.parse(text) or 0) <= most] or unit.examples
    counted = f"{words} of {unit.name}" if unit.name else words
    return f"{counted}{bounds}, or a {unit.quantity} such as {_join_with_or(examples[:2])}"


def _describe_bounds(schema: Schema) -> str:
    least, most = schema.get("minimum"), schema.get("maximum")
    if least is not None and most is not None:
        return f", {least:g} to {most:g}"
    more = f", more than {schema['exclusiveMinimum']:g}" if "exclusiveMinimum" in schema else ""
    return more + (f", at most {most:g}" if most is not None else "") + (f", at least {least:g}" if least is not None else "")


def _join_with_or(words: Sequence[str]) -> str:
    return " or ".join([", ".join(words[:-1]), words[-1]]) if len(words) > 1 else "".join(words)


def as_yaml(value: object) -> str:
    """Return the value as written after `--set field=`: JSON, but plain words without quotes."""
    return value if isinstance(value, str) and value else json.dumps(value)
