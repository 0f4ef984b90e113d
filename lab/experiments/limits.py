"""Defines the limits that an experiment file can set on measured series."""

import difflib
import math
from typing import Annotated, Any, Literal

from pydantic import BeforeValidator, Field, ValidationInfo, WithJsonSchema, field_validator, model_validator

from lab.core.formatting import NBSP
from lab.core.series import SERIES, STATISTICS, find_series, split_statistic
from lab.core.series_types import Series, Unit
from lab.core.strict import Strict
from lab.core.units import unit_of_name

Phase = Literal["steady", "outage", "flood", "recovery"]
_DISPLAY_UNITS = {
    Unit.SHARE: {"%": 0.01},
    Unit.MS: {"s": 1e3, "ms": 1},
    Unit.BYTES: {"GB": 1e9, "MB": 1e6, "kB": 1e3, "B": 1},
}
"""A value is shown in the first of these units that it reaches, or else in the last."""
SecondsAfterSteady = Annotated[float, Field(ge=0, le=14_400)]


def _convert_to_series_unit(value: Any, info: ValidationInfo) -> Any:
    """Return the number in the unit of the series: `2 s` is 2000 for `consul_read_ms`."""
    if not isinstance(value, str):
        return value
    if "series" not in info.data:  # The series is invalid, and that is the only error to report.
        return None
    series, _ = split_statistic(info.data["series"])
    unit = unit_of_name(series)
    number = unit.parse(value) if unit else None
    if number is None:
        symbols = f", also with {' or '.join(unit.symbols)}" if unit else ""
        raise ValueError(f"{value} does not fit {series}; allowed: a number{symbols}")
    return number


Bound = Annotated[
    float | None,
    BeforeValidator(_convert_to_series_unit),
    WithJsonSchema({"anyOf": [{"type": "number"}, {"type": "string"}, {"type": "null"}], "default": None}),
]


def _definition(name: str) -> Series:
    return find_series(split_statistic(name)[0])


def unanswered_ms(series: str) -> float:
    """Return the value of a sample without an answer, which is infinite if the series has no time-out."""
    return _definition(series).timeout_ms or math.inf


def format_value(value: float, series: str, digits: int = 12) -> str:
    """Format a value of a series with its unit, and with at most this many significant digits."""
    base_unit = _definition(series).unit
    factors = _DISPLAY_UNITS.get(base_unit, {base_unit: 1})
    unit = next((unit for unit, factor in factors.items() if value >= factor), list(factors)[-1])
    scaled = value / factors[unit]
    digits = max(digits, len(f"{scaled:.0f}"))
    return f"{scaled:,.{digits}g}{NBSP}{'line' if (unit, value) == (Unit.LINES, 1) else unit}".rstrip(NBSP)


class Limit(Strict):
    """Sets a threshold on a series or on the users' requests. A run that breaks it is not as expected."""

    name: str = Field(min_length=1, description="name in the verdict, the report and JUnit, such as users' p99")
    series: str = Field(
        description=f"what is measured, such as consul_p99_ms or request_latency_ms; "
        f"add _{', _'.join(STATISTICS)} to limit that statistic; without it every sample must be within the limit, "
        "and a counter is judged by its increase"
    )
    max: Bound = Field(
        None,
        description="the largest value allowed, in the series' unit or with a unit such as 500ms or 5 %; give max, min or both",
    )
    min: Bound = Field(None, description="the smallest value allowed")
    during: Phase | None = Field(None, description="the phase to check; null: everything after the steady phase")
    from_s: SecondsAfterSteady | None = Field(
        None, description="start of the time to check, in seconds after the steady phase; instead of during"
    )
    to_s: SecondsAfterSteady | None = Field(
        None, description="end of the time to check, in seconds after the steady phase; instead of during"
    )

    @property
    def definition(self) -> Series:
        """Return the entry of the series, without the statistic that the name may end with."""
        return _definition(self.series)

    def is_broken_by(self, value: float) -> bool:
        """Return whether the value is outside the bounds."""
        return (self.max is not None and value > self.max) or (self.min is not None and value < self.min)

    def describe(self) -> str:
        """Return what the limit requires, such as `consul_p99_ms must be at most 100 ms after the steady phase`."""
        period = "" if self.definition.origin == "total" else f" {self.describe_period()}"
        return f"{self.series} must be {self.describe_bounds()}{period}"

    def describe_bounds(self) -> str:
        """Return the bounds with their unit, such as `at most 1 %`."""
        bounds = {"at least": self.min, "at most": self.max}
        return " and ".join(f"{words} {format_value(bound, self.series)}" for words, bound in bounds.items() if bound is not None)

    def describe_period(self) -> str:
        """Return the time that is checked, such as `in the outage phase`."""
        if self.during is not None:
            return f"in the {self.during} phase"
        if self.from_s is None and self.to_s is None:
            return "after the steady phase"
        end = "the end" if self.to_s is None else f"{self.to_s:g} s"
        return f"from {self.from_s or 0:g} s to {end} after the steady phase"

    @field_validator("series")
    @classmethod
    def _check_series(cls, name: str) -> str:
        name = name.replace("log_backlog_bytes_max_", "pod_log_backlog_bytes_")  # This is the former name of one pod's statistics.
        series, _ = split_statistic(name)
        if find_series(series).origin == "total" and name != series:
            raise ValueError(f"there is no {name}: {series} has one value per run")
        if series in SERIES:
            return name
        endings = f"_{', _'.join(STATISTICS)}"
        if of := next((other for other in SERIES if name.startswith(f"{other}_")), None):
            raise ValueError(f"there is no {name}; {of} can end with {endings}")
        near = difflib.get_close_matches(series, SERIES, 3, 0.5) or sorted(other for other in SERIES if series.split("_")[0] in other)
        meant = f", did you mean {' or '.join(near)}?" if near else ""
        raise ValueError(f"there is no series {name}{meant}; known, also with {endings}: {', '.join(SERIES)}")

    @model_validator(mode="after")
    def _check_bounds(self, info: ValidationInfo) -> "Limit":
        if self.max is None and self.min is None:
            raise ValueError(f"{self.name} needs max or min")
        if self.max is not None and self.min is not None and self.min > self.max:
            raise ValueError(f"{self.name} has a min ({self.min:g}) above its max ({self.max:g})")
        if self.definition.origin == "total" and (self.during, self.from_s, self.to_s, self.min) != (None, None, None, None):
            raise ValueError(f"{self.name} can only have a max: {self.series} has one value per run")
        if self.during is not None and (self.from_s is not None or self.to_s is not None):
            raise ValueError(f"{self.name} has both during and from_s or to_s; use one of them")
        if self.from_s is not None and self.to_s is not None and self.to_s <= self.from_s:
            raise ValueError(f"{self.name} has a to_s ({self.to_s:g}) that is not after its from_s ({self.from_s:g})")
        if info.context:  # Stored runs are read without a context.
            for bound in (self.max, self.min):
                self._check_reachable(bound)
            is_ratio = self.definition.unit == Unit.SHARE
            if not self.min and (self.max is None or (is_ratio and self.max == 1)):
                possible = "never below 0; did you mean max?" if self.max is None else "from 0 to 1, so 1 % is 0.01"
                raise ValueError(f"{self.name} can never be broken: {self.series} is {possible}")
        return self

    def _check_reachable(self, bound: float | None) -> None:
        """Refuse a value that the series cannot have: such a limit never breaks, or always."""
        series, _ = split_statistic(self.series)
        if bound is None:
            return
        if bound < 0:
            raise ValueError(f"{self.name} cannot be {bound:g}: {series} is never below 0")
        if bound > 1 and self.definition.unit == Unit.SHARE:
            raise ValueError(f"{self.name} cannot be {bound:g}: {series} is from 0 to 1, so {bound:g} % is {bound / 100:g}")
        if bound >= (most_ms := unanswered_ms(series)):
            raise ValueError(f"{self.name} cannot be {bound:g}: {series} without an answer counts as {most_ms:g}, so use less than that")
