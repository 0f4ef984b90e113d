"""Builds the JSON Schema of an experiment, and looks up the part that describes a field.

Pydantic generates the schema from the models. Editors, error messages, the conversion of values
and the manual all read that one schema, so they agree on what a field allows.

Faults and the steps of a runbook come in *kinds*, such as `pause-broker`, each with its own fields.
Looking up one of those fields therefore also needs the kind.
"""

import functools
from collections.abc import Mapping
from typing import Any

from lab.core.formatting import unwrap
from lab.core.units import unit_of_name
from lab.experiments.experiment import Experiment
from lab.experiments.links import LINK_MODULES
from lab.experiments.locations import Location

Schema = Mapping[str, Any]
"""A JSON Schema or any part of one, such as `{"type": "integer", "minimum": 1}`."""

KIND_FIELD_BY_LIST = {"faults": "fault", "runbook": "action"}
"""The lists whose entries come in kinds, and the field of an entry that names its kind."""

NUMBER_TYPES = ("integer", "number")


@functools.cache
def experiment_schema() -> Schema:
    """Return the schema of an experiment, with what pydantic cannot tell from the models."""
    schema = Experiment.model_json_schema()
    models = schema["$defs"]

    # The models get the numbers of the links only when they validate a file.
    hypothesis_links = schema["properties"]["hypothesis_links"]
    expected_links = models["Expected"]["properties"]["links"]
    for link_list in (hypothesis_links, expected_links):
        link_list["items"] = {"enum": list(LINK_MODULES), "type": "integer"}

    for model in (schema, *models.values()):
        add_units(model)
        if "description" in model:
            model["description"] = unwrap(model["description"])

    # Only a file without limits needs `expected`.
    schema["required"].remove("expected")
    schema["if"] = {"required": ["limits"], "properties": {"limits": {"minItems": 1}}}
    schema["else"] = {"required": ["expected"]}
    return schema


def add_units(model: Schema) -> None:
    """Change a model's schema so that a number such as `wait_s` may also be text such as `5m`."""
    for name, field in model.get("properties", {}).items():
        unit = unit_of_name(name)
        if unit is None:
            continue

        for alternative in field.get("anyOf", [field]):
            json_type = plain_type(alternative)
            if json_type in NUMBER_TYPES:
                alternative.update(type=[json_type, "string"], pattern=unit.pattern)


def schema_at(location: Location, kind: str = "") -> Schema:
    """Return the schema of a field, which is empty if there is no such field.

    `kind` is only needed for a location within a fault or a runbook's step.
    """
    schema = experiment_schema()
    for key in location:
        if isinstance(key, int):
            schema = resolve_ref(schema.get("items", {}))
        else:
            schema = resolve_ref(schema.get("properties", {}).get(key, {}))

        if "oneOf" in schema:
            schema = schema_of_kind(kind)
    return schema


def schema_of_kind(kind: str) -> Schema:
    """Return the schema of a kind of fault or action. An unknown kind has no fields."""
    for list_name in KIND_FIELD_BY_LIST:
        entry_schema = experiment_schema()["properties"][list_name]["items"]
        references_by_kind = entry_schema["discriminator"]["mapping"]
        if kind in references_by_kind:
            return resolve_ref({"$ref": references_by_kind[kind]})
    return {"properties": {}}


def resolve_ref(schema: Schema) -> Schema:
    """Return a schema with its `$ref` resolved. Keys next to the reference take precedence."""
    if "$ref" not in schema:
        return schema

    _, _, model_name = schema["$ref"].rpartition("/")
    resolved = {**experiment_schema()["$defs"][model_name], **schema}
    del resolved["$ref"]
    return resolved


def plain_type(schema: Schema) -> str:
    """Return the JSON type of a converted value, which is a number even if it had a unit."""
    json_type = schema.get("type", "")
    if isinstance(json_type, list):  # `add_units` puts the number's type first.
        return str(json_type[0])
    return str(json_type)


def choices_of(schema: Schema) -> list[Any]:
    """Return the values of a field that allows only a few, and otherwise an empty list."""
    if "enum" in schema:
        return list(schema["enum"])
    if "const" in schema:
        return [schema["const"]]
    return []
