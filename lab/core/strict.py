"""Defines the base class of the pydantic models for the files that users write.

A typing error must be refused, or the run would test something other than the user believes.
"""

from pydantic import BaseModel, ConfigDict


class Strict(BaseModel):
    """Makes a model immutable, and makes it reject unknown fields and values of another type.

    So `"50"` and `true` are not numbers, and YAML's `.nan` and `.inf` are not durations.
    """

    model_config = ConfigDict(extra="forbid", frozen=True, strict=True, allow_inf_nan=False)
