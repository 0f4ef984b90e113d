"""Reads the fields of a wrapper into a typed model, so that a malformed one gets an error that names the field."""

from typing import Any, Self

from pydantic import BaseModel, ConfigDict, ValidationError, model_validator
from pydantic.alias_generators import to_camel

from lab.core.errors import Refused
from lab.logs.inputs.shapes import first_problem


class Fields(BaseModel):
    """Declares the fields that the lab reads. Other fields are ignored, and an empty one counts as missing."""

    model_config = ConfigDict(alias_generator=to_camel, coerce_numbers_to_str=True, defer_build=True)

    @model_validator(mode="before")
    @classmethod
    def _without_empty_fields(cls, written: Any) -> Any:
        return {key: value for key, value in written.items() if value is not None} if isinstance(written, dict) else written

    @classmethod
    def read(cls, written: Any, label: str) -> Self:
        """Return the model of a wrapper, which messages call `label`."""
        try:
            return cls.model_validate(written)
        except ValidationError as error:
            field, problem = first_problem(error)
            raise Refused(f"read {label}", f"the field {field} {problem}" if field else f"it {problem}", "correct it") from None


class Metadata(Fields):
    """Holds the metadata of a Kubernetes object."""

    name: str
    namespace: str = ""
    annotations: dict[str, Any] = {}
