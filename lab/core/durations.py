"""Parses durations in experiments: plain numbers are seconds; `500ms`, `30s`, `5m` and `1h30m` have units."""

import re
from typing import Annotated

from pydantic import Field

_NUMBER = r"[0-9]+(?:\.[0-9]+)?"
_PARTS = "".join(rf"(?:({_NUMBER}) ?{unit} ?)?" for unit in ("h", "m(?:in)?(?!s)", "s", "ms"))
PATTERN = f"^(?=[0-9]){_PARTS}$"
"""Units must go from the largest to the smallest, and each may appear once."""
_UNITS_MS = (3_600_000, 60_000, 1000, 1)

Duration = Annotated[float, Field(json_schema_extra={"type": ["number", "string"], "pattern": PATTERN})]
"""This is a duration in seconds. In a file it may be text with units, which `lab.experiments.coerce` converts."""
Seconds = Annotated[Duration, Field(ge=0, le=3600)]
"""This is a time or duration within one phase."""


def seconds(text: str) -> float | None:
    """Convert a duration with units to seconds, such as `1h30m` to 5400. Return None for any other text."""
    match = re.match(PATTERN, text.strip(), re.IGNORECASE)
    if match is None or not any(match.groups()):
        return None
    return sum(float(count) * unit_ms for count, unit_ms in zip(match.groups(), _UNITS_MS, strict=True) if count) / 1000
