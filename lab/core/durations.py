"""Defines the type of the fields in an experiment that hold a time, such as `inject_at_s`.

The type only checks the range. Text with a unit, such as `5m`, is converted to seconds before the
validation, by `lab.core.units`.
"""

from typing import Annotated

from pydantic import Field

PHASE_S_MAX = 3600
"""A phase of an experiment lasts an hour at most."""

Seconds = Annotated[float, Field(ge=0, le=PHASE_S_MAX)]
"""A field of this type holds a duration, or a point in time, within one phase."""
