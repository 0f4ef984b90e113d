"""Defines the result of fitting one of the simulator's `Costs` to runs on containers."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Self

from lab.sim.chain.parameters import Costs

OBSERVATIONS_MIN = 20
"""A cost is fitted only if there are at least this many values."""
Z_95 = 1.96
"""A 95 % interval reaches this many standard errors to each side."""


@dataclass(frozen=True, slots=True)
class Estimate:
    """Holds one fitted cost with its 95 % interval. The fields are keys in a calibration's file."""

    value: float
    low: float
    high: float
    seen: bool  # If False, the runs hardly determine the value, and it is mostly the default.
    n: int  # This is the number of observations.

    @classmethod
    def within_factor(
        cls, value: float, factor: float, count: int, *, is_determined: bool = True
    ) -> Self:
        """Return an estimate whose interval is relative: 6 within a factor of 2 is 3 to 12."""
        return cls(value, value / factor, value * factor, seen=is_determined, n=count)


def costs_with(estimates: Mapping[str, Estimate]) -> Costs:
    """Return the estimated costs. Those without an estimate keep their defaults."""
    values: dict[str, Any] = {name: estimate.value for name, estimate in estimates.items()}
    return Costs(**values)
