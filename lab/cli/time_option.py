"""Declares options that take a time, as a plain number or with a unit."""

import math
from typing import Any, Literal

import typer

from lab.core.units import parse_duration_s

_SECONDS_PER_UNIT = {"seconds": 1, "minutes": 60}


def time_option(name: str, meaning: str, unit: Literal["seconds", "minutes"] = "seconds") -> Any:
    """Declare an option whose value, like a plain number on the command line, is in `unit`."""
    return typer.Option(name, parser=lambda text: _parse_time(text, unit), metavar=unit.upper(), help=meaning)


def _parse_time(text: str, unit: str) -> float:
    if (duration_s := parse_duration_s(text)) is not None:
        return duration_s / _SECONDS_PER_UNIT[unit]
    try:
        count = float(text)
    except ValueError:
        count = math.nan
    if not 0 <= count < math.inf:
        raise typer.BadParameter(f"{text!r} is not a time; allowed: a number of {unit}, at least 0, or a time such as 90s or 5m")
    return count
