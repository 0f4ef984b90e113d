"""Reads a file of Flux, Argo CD, helmfile or kustomize into a model that names malformed fields."""

from typing import Any, Self

from pydantic import BaseModel, ConfigDict, ValidationError, model_validator
from pydantic.alias_generators import to_camel

from lab.core.errors import Refused
from lab.deployments.inputs.objects.shapes import first_problem


class Fields(BaseModel):
    """Declares the fields that the lab reads, with `release_name` for `releaseName`.

    Other fields are ignored, and an empty one counts as missing.
    """

    model_config = ConfigDict(
        alias_generator=to_camel, coerce_numbers_to_str=True, defer_build=True
    )

    @model_validator(mode="before")
    @classmethod
    def _without_empty_fields(cls, written: Any) -> Any:
        if not isinstance(written, dict):
            return written
        return {key: value for key, value in written.items() if value is not None}

    @classmethod
    def read(cls, written: Any, label: str) -> Self:
        """Validate parsed YAML, which an error message calls `label`."""
        try:
            return cls.model_validate(written)
        except ValidationError as error:
            field, problem = first_problem(error)
            cause = f"the field {field} {problem}" if field else f"it {problem}"
            raise Refused(f"read {label}", cause, "correct it") from None


class Metadata(Fields):
    """Holds the metadata of a Kubernetes object."""

    name: str
    namespace: str = ""
    annotations: dict[str, Any] = {}
