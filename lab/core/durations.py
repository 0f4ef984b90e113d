"""Defines the range of a time in an experiment. `lab.core.units` parses times with units."""

from typing import Annotated

from pydantic import Field

PHASE_S_MAX = 3600
Seconds = Annotated[float, Field(ge=0, le=PHASE_S_MAX)]
"""This is a time or duration within one phase."""
