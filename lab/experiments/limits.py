"""Defines limits, the thresholds that an experiment can set on measured series.

A limit is an SLO, such as `{name: fast, series: request_latency_ms_p99, max: 500ms}`. The name of
the series may end with a statistic, here `_p99`. This module validates and describes limits, and
`lab.checkers.limits` judges them.
"""

import difflib
import math
from collections.abc import Mapping
from typing import Annotated, Any, Literal

from pydantic import (
    BeforeValidator,
    Field,
    ValidationInfo,
    WithJsonSchema,
    field_validator,
    model_validator,
)

from lab.core.formatting import NBSP
from lab.core.series import SERIES, STATISTICS, find_series, split_statistic
from lab.core.series_types import SeriesDefinition, SeriesUnit
from lab.core.strict import Strict
from lab.core.units import unit_of_name

Phase = Literal["steady", "outage", "flood", "recovery"]
SecondsAfterSteady = Annotated[float, Field(ge=0, le=14_400)]

_STATISTIC_ENDINGS = ", ".join(f"_{statistic}" for statistic in STATISTICS)
_DISPLAY_UNITS: Mapping[SeriesUnit, Mapping[str, float]] = {
    SeriesUnit.SHARE: {"%": 0.01},
    SeriesUnit.MS: {"s": 1e3, "ms": 1},
    SeriesUnit.BYTES: {"GB": 1e9, "MB": 1e6, "kB": 1e3, "B": 1},
}
"""The units in which a series' values are shown, largest first, each with its size."""


def _convert_to_series_unit(value: Any, info: ValidationInfo) -> Any:
    """Return a bound as a number in the unit of its series: `2 s` is 2000 for `consul_read_ms`."""
    if not isinstance(value, str):
        return value
    if "series" not in info.data:  # The series is invalid, and that is the only error to report.
        return None

    series, _ = split_statistic(info.data["series"])
    unit = unit_of_name(series)
    if unit is None:
        raise ValueError(f"{value} does not fit {series}; allowed: a number")

    number = unit.parse(value)
    if number is None:
        symbols = " or ".join(unit.symbols)
        raise ValueError(f"{value} does not fit {series}; allowed: a number, also with {symbols}")
    return number


Bound = Annotated[
    float | None,
    BeforeValidator(_convert_to_series_unit),
    WithJsonSchema(
        {"anyOf": [{"type": "number"}, {"type": "string"}, {"type": "null"}], "default": None}
    ),
]
"""The `max` or `min` of a limit, which may be written with a unit."""


class Limit(Strict):
    """Sets a threshold on a series or on the users' requests.
    A run that breaks it is not as expected.
    """

    name: str = Field(
        min_length=1, description="name in the verdict, the report and JUnit, such as users' p99"
    )
    series: str = Field(
        description="what is measured, such as consul_p99_ms or request_latency_ms; "
        f"add {_STATISTIC_ENDINGS} to limit that statistic; "
        "without it every sample must be within the limit, and a counter is judged by its increase"
    )
    max: Bound = Field(
        None,
        description="the largest value allowed, in the series' unit or with a unit such as "
        "500ms or 5 %; give max, min or both",
    )
    min: Bound = Field(None, description="the smallest value allowed")
    during: Phase | None = Field(
        None, description="the phase to check; null: everything after the steady phase"
    )
    from_s: SecondsAfterSteady | None = Field(
        None,
        description="start of the time to check, in seconds after the steady phase; "
        "instead of during",
    )
    to_s: SecondsAfterSteady | None = Field(
        None,
        description="end of the time to check, in seconds after the steady phase; "
        "instead of during",
    )

    @property
    def definition(self) -> SeriesDefinition:
        """Return the entry of the limit's series in `lab.core.series`."""
        return _definition(self.series)

    def is_broken_by(self, value: float) -> bool:
        """Return whether a value is outside the bounds. A value equal to a bound is within them."""
        is_too_high = self.max is not None and value > self.max
        is_too_low = self.min is not None and value < self.min
        return is_too_high or is_too_low

    def describe(self) -> str:
        """Return a clause such as `consul_p99_ms must be at most 100 ms after the steady phase`."""
        requirement = f"{self.series} must be {self.describe_bounds()}"
        if self.definition.origin == "total":  # A total has one value for the whole run.
            return requirement
        return f"{requirement} {self.describe_period()}"

    def describe_bounds(self) -> str:
        """Return the bounds with their unit, such as `at most 1 %`."""
        bounds = []
        if self.min is not None:
            bounds.append(f"at least {format_value(self.min, self.series)}")
        if self.max is not None:
            bounds.append(f"at most {format_value(self.max, self.series)}")
        return " and ".join(bounds)

    def describe_period(self) -> str:
        """Return the time that is checked, such as `in the outage phase`."""
        if self.during is not None:
            return f"in the {self.during} phase"
        if not self._has_times:
            return "after the steady phase"

        from_s = self.from_s or 0
        if self.to_s is None:
            return f"from {from_s:g} s to the end after the steady phase"
        return f"from {from_s:g} s to {self.to_s:g} s after the steady phase"

    @property
    def _has_times(self) -> bool:
        return self.from_s is not None or self.to_s is not None

    @field_validator("name")
    @classmethod
    def _join_lines(cls, name: str) -> str:
        # Scripts read one line for each limit. A YAML block would end the name with a line break.
        return " ".join(name.splitlines())

    @field_validator("series")
    @classmethod
    def _check_series(cls, name: str) -> str:
        series, _ = split_statistic(name)
        if find_series(series).origin == "total" and name != series:
            raise ValueError(f"there is no {name}: {series} has one value per run")
        if series not in SERIES:
            raise ValueError(_describe_unknown_series(name))
        return name

    @model_validator(mode="after")
    def _check_fields(self, info: ValidationInfo) -> "Limit":
        self._check_bounds()
        self._check_period()

        # Stored runs are read without a context, and keep their limits.
        if info.context:
            for bound in (self.max, self.min):
                if bound is not None:
                    self._check_reachable(bound)
            self._check_breakable()
            self._check_statistic()
        return self

    def _check_bounds(self) -> None:
        if self.max is None and self.min is None:
            raise ValueError(f"{self.name} needs max or min")
        if self.max is not None and self.min is not None and self.min > self.max:
            raise ValueError(f"{self.name} has a min ({self.min:g}) above its max ({self.max:g})")

        has_only_max = self.min is None and self.during is None and not self._has_times
        if self.definition.origin == "total" and not has_only_max:
            raise ValueError(
                f"{self.name} can only have a max: {self.series} has one value per run"
            )

    def _check_period(self) -> None:
        if self.during is not None and self._has_times:
            raise ValueError(f"{self.name} has both during and from_s or to_s; use one of them")
        if self.from_s is not None and self.to_s is not None and self.to_s <= self.from_s:
            raise ValueError(
                f"{self.name} has a to_s ({self.to_s:g}) "
                f"that is not after its from_s ({self.from_s:g})"
            )

    def _check_reachable(self, bound: float) -> None:
        """Refuse a bound that the series cannot reach. Its limit would always hold or break."""
        series, _ = split_statistic(self.series)
        refusal = f"{self.name} cannot be {bound:g}"

        if bound < 0:
            raise ValueError(f"{refusal}: {series} is never below 0")
        if bound > 1 and self.definition.unit == SeriesUnit.SHARE:
            raise ValueError(
                f"{refusal}: {series} is from 0 to 1, so {bound:g} % is {bound / 100:g}"
            )

        highest_ms = unanswered_ms(series)
        if bound >= highest_ms:
            raise ValueError(
                f"{refusal}: {series} without an answer counts as {highest_ms:g}, "
                "so use less than that"
            )

    def _check_breakable(self) -> None:
        """Refuse bounds that include every possible value, such as `min: 0` alone."""
        if self.min:
            return

        refusal = f"{self.name} can never be broken"
        if self.max is None:
            raise ValueError(f"{refusal}: {self.series} is never below 0; did you mean max?")
        if self.max == 1 and self.definition.unit == SeriesUnit.SHARE:
            raise ValueError(f"{refusal}: {self.series} is from 0 to 1, so 1 % is 0.01")

    def _check_statistic(self) -> None:
        """Refuse a statistic of a counter. Only its maximum means something: its increase."""
        series, statistic = split_statistic(self.series)
        if self.definition.is_counter and statistic not in (None, "max"):
            raise ValueError(
                f"{self.name} cannot use {self.series}: {series} is a counter, "
                f"which is judged by its increase; write series: {series}"
            )


def _describe_unknown_series(name: str) -> str:
    for known in SERIES:
        if name.startswith(f"{known}_"):  # Only the statistic is wrong.
            return f"there is no {name}; {known} can end with {_STATISTIC_ENDINGS}"

    series, _ = split_statistic(name)
    similar = difflib.get_close_matches(series, SERIES, n=3, cutoff=0.5)
    if not similar:
        first_word, _, _ = series.partition("_")
        similar = sorted(known for known in SERIES if first_word in known)

    message = f"there is no series {name}"
    if similar:
        message += f", did you mean {' or '.join(similar)}?"
    return f"{message}; known, also with {_STATISTIC_ENDINGS}: {', '.join(SERIES)}"


def _definition(name: str) -> SeriesDefinition:
    """Return the entry of a series whose name may end with a statistic."""
    series, _ = split_statistic(name)
    return find_series(series)


def unanswered_ms(series: str) -> float:
    """Return the value of a sample without an answer: the series' time-out, or else infinity."""
    return _definition(series).timeout_ms or math.inf


def format_value(value: float, series: str, digits: int = 12) -> str:
    """Format a value with a fitting unit, such as `1.5 s` for 1500 in `consul_read_ms`.

    The value is rounded to `digits` significant digits, but keeps all those before the point.
    """
    base_unit = _definition(series).unit
    sizes = _DISPLAY_UNITS.get(base_unit, {base_unit: 1})

    # Take the largest unit that the value reaches, or else the smallest one.
    reached_units = [unit for unit, size in sizes.items() if value >= size]
    unit = reached_units[0] if reached_units else list(sizes)[-1]
    scaled = value / sizes[unit]
    if unit == SeriesUnit.LINES and value == 1:
        unit = "line"

    digits = max(digits, len(f"{scaled:.0f}"))
    number = f"{scaled:,.{digits}g}"
    return f"{number}{NBSP}{unit}" if unit else number
