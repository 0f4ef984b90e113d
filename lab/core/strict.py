"""Defines the base class of all models for experiment files."""

from pydantic import BaseModel, ConfigDict


class Strict(BaseModel):
    """Rejects unknown fields and converts nothing: `"50"` and `true` are not numbers, `.nan` and `.inf` are not durations."""

    model_config = ConfigDict(extra="forbid", frozen=True, strict=True, allow_inf_nan=False)
