"""Parses durations in experiments: plain numbers are seconds; `500ms`, `30s`, `5m` and `1h30m` have units."""

import re
from typing import Annotated

from pydantic import Field

_NUMBER_PATTERN = r"[0-9]+(?:\.[0-9]+)?"
_UNITS_PATTERN = "".join(rf"(?:({_NUMBER_PATTERN}) ?{unit} ?)?" for unit in ("h", "m(?:in)?(?!s)", "s", "ms"))
DURATION_PATTERN = f"^(?=[0-9]){_UNITS_PATTERN}$"
"""Units must go from the largest to the smallest, and each may appear once."""
_MS_PER_UNIT = (3_600_000, 60_000, 1000, 1)

Duration = Annotated[float, Field(json_schema_extra={"type": ["number", "string"], "pattern": DURATION_PATTERN})]
"""This is a duration in seconds. In a file it may be text with units, which `lab.experiments.coerce` converts."""
PHASE_S_MAX = 3600
Seconds = Annotated[Duration, Field(ge=0, le=PHASE_S_MAX)]
"""This is a time or duration within one phase."""


def parse_duration_s(text: str) -> float | None:
    """Convert a duration with units to seconds, such as `1h30m` to 5400. Return None for any other text."""
    match = re.match(DURATION_PATTERN, text.strip(), re.IGNORECASE)
    if match is None or not any(match.groups()):
        return None
    return sum(float(count) * unit_ms for count, unit_ms in zip(match.groups(), _MS_PER_UNIT, strict=True) if count) / 1000
