"""Declares options that take a time, either as a plain number or with a unit such as `90s`."""

from contextlib import suppress
from typing import Any, Literal

import typer

from lab.core.units import parse_duration_s

TimeUnit = Literal["seconds", "minutes"]

_SECONDS_PER_UNIT = {"seconds": 1, "minutes": 60}


def time_option(name: str, help_text: str, unit: TimeUnit = "seconds") -> Any:
    """Declare an option whose value reaches the command as a number of `unit`.

    With the unit "minutes", for example, both `1.5` and `90s` give 1.5.
    """
    return typer.Option(
        name, parser=lambda text: _parse_time(text, unit), metavar=unit.upper(), help=help_text
    )


def _parse_time(text: str, unit: TimeUnit) -> float:
    """Convert a time to `unit`.

    Only other text and negative numbers are refused. The command checks its own range, and names
    that range in its message.
    """
    duration_s = parse_duration_s(text)
    if duration_s is not None:
        return duration_s / _SECONDS_PER_UNIT[unit]

    with suppress(ValueError):
        number = float(text)
        is_negative = number < 0
        if not is_negative:
            return number

    allowed = f"a number of {unit}, at least 0, or a time such as 90s or 5m"
    raise typer.BadParameter(f"{text!r} is not a time; allowed: {allowed}")
