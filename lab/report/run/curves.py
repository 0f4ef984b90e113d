"""Lays out the curves of the overview as SVG paths.

All coordinates are in percent of the curve's box, so a curve needs no script and stretches to any
width. As in SVG, a *height* counts from the top: 0 is the largest value, and 100 the smallest.
"""

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import Literal, NamedTuple

from lab.checkers.series import Series
from lab.core.formatting import number
from lab.report.run.chain import TimeAxis
from lab.report.thin import downsample

LATENCY_TICKS_MS = (1, 10, 100, 1000, 10_000)
"""Every run has this scale, which ends at the time-out, so that a calm run looks calm."""

Corner = tuple[float, float]
"""A position and a height."""


class Paths(NamedTuple):
    """Holds the SVG paths of a curve, and of the area below it."""

    line: str
    area: str


class ThresholdLine(NamedTuple):
    """Asks for a labelled line at a value, which is in the unit of the curve's samples."""

    value: float
    label: str


class Level(NamedTuple):
    """Places a labelled horizontal line in a curve's box."""

    height: float
    label: str


@dataclass(frozen=True, slots=True)
class Curve:
    """Holds the drawing of one series over time.

    Args:
        tone: the curve's colour in the style sheet.
        stretches: the corners of the curve, which has a gap between two stretches.
        ticks: the grid lines.
        threshold: the line of a bound.
        steady: the line of the steady value. It can lie above a curve whose windows are shorter
            than the steady phase.
        red_side: the side of the threshold on which the curve is red, if any.
        context: a second series on the same scale, which is drawn as a grey line.
        labels: the names of the curve and of its context, if it has one.
    """

    tone: str
    stretches: Sequence[Sequence[Corner]]
    ticks: Sequence[Level]
    threshold: Level | None = None
    steady: Level | None = None
    red_side: Literal["above", "below"] | None = "above"
    context: "Curve | None" = None
    labels: tuple[str, str] | None = None

    def paths(self, width: float = 100, height: float = 100) -> Paths:
        """Return the paths for a box of this size."""
        line = ""
        area = ""
        for stretch in self.stretches:
            corners = [(round(x * width / 100, 2), round(y * height / 100, 2)) for x, y in stretch]
            path = "L".join(f"{x:g} {y:g}" for x, y in corners)
            first_x, _ = corners[0]
            line += f"M{path}h0"  # With the empty segment, a single sample is drawn as a dot.
            area += f"M{first_x:g} {height:g}L{path}V{height:g}Z"
        return Paths(line, area)


def linear_curve(
    points: Series,
    time: TimeAxis,
    tone: str,
    unit: str,
    top: float,
    threshold: ThresholdLine | None = None,
) -> Curve:
    """Return a curve on a scale from zero to a round value of at least `top`."""
    round_top = _round_up(top or 1)

    def height_of(value: float) -> float:
        return _percent_from_top(value / round_top)

    tick_values = [1.0] if round_top == 1 else [round_top, round_top / 2]
    ticks = [Level(height_of(value), number(value, unit)) for value in tick_values]
    bound = Level(height_of(threshold.value), threshold.label) if threshold else None
    return Curve(tone, _stretches(points, time, height_of), ticks, bound)


def latency_curve(
    points: Series, time: TimeAxis, threshold: ThresholdLine | None, steady_ms: float | None
) -> Curve:
    """Return a curve of latencies in milliseconds, on a logarithmic scale."""
    ticks = [Level(_latency_height(ms), number(ms, "ms")) for ms in LATENCY_TICKS_MS]
    bound = Level(_latency_height(threshold.value), threshold.label) if threshold else None

    steady = None
    if steady_ms:
        steady = Level(_latency_height(steady_ms), f"steady {number(steady_ms, 'ms')}")

    return Curve("ink", _stretches(points, time, _latency_height), ticks, bound, steady)


def _round_up(value: float) -> float:
    """Return the next round value for the top of a scale, such as 400 for 230."""
    magnitude: float = 10 ** math.floor(math.log10(value))
    return next(step * magnitude for step in (1, 2, 4, 6, 8, 10) if step * magnitude >= value)


def _latency_height(latency_ms: float) -> float:
    return _percent_from_top(math.log10(max(latency_ms, 1)) / math.log10(LATENCY_TICKS_MS[-1]))


def _percent_from_top(share: float) -> float:
    return round(100 * (1 - min(max(share, 0.0), 1.0)), 1)


def _stretches(
    points: Series, time: TimeAxis, height_of: Callable[[float], float]
) -> list[list[Corner]]:
    """Return the corners of the curve. A missing sample ends a stretch."""
    times_s, values = downsample(points, time.begin_s, time.end_s)
    samples = zip(times_s, values, strict=True)

    stretches = []
    for _, stretch in groupby(samples, key=lambda sample: sample[1] is None):
        corners = [
            (round(time.percent_at(at_s), 2), height_of(value))
            for at_s, value in stretch
            if value is not None
        ]
        if corners:
            stretches.append(corners)
    return stretches
