"""Declares options that take a time, as a plain number or with a unit."""

from contextlib import suppress
from typing import Any, Literal

import typer

from lab.core.units import parse_duration_s

_SECONDS_PER_UNIT = {"seconds": 1, "minutes": 60}


def time_option(name: str, meaning: str, unit: Literal["seconds", "minutes"] = "seconds") -> Any:
    """Declare an option whose value, like a plain number on the command line, is in `unit`."""
    return typer.Option(name, parser=lambda text: _parse_time(text, unit), metavar=unit.upper(), help=meaning)


def _parse_time(text: str, unit: str) -> float:
    """Refuse only text and negative numbers. The command checks its own range, and names it."""
    if (duration_s := parse_duration_s(text)) is not None:
        return duration_s / _SECONDS_PER_UNIT[unit]
    with suppress(ValueError):
        if not float(text) < 0:
            return float(text)
    raise typer.BadParameter(f"{text!r} is not a time; allowed: a number of {unit}, at least 0, or a time such as 90s or 5m")
