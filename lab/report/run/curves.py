"""Lays out the curves of the overview as SVG paths, in percent of their box. They need no script, and stretch to any width."""

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import Literal

from lab.checkers.series import Series
from lab.core.formatting import number
from lab.report.run.chain import TimeAxis
from lab.report.thin import downsample

LATENCY_TICKS_MS = (1, 10, 100, 1000, 10_000)
"""Every run has this scale, which ends at the time-out, so that a calm run looks calm."""


@dataclass(frozen=True, slots=True)
class Curve:
    """A curve is one series over time. Heights count from the top.

    Args:
        tone: its colour in the style sheet.
        line, area: the paths of the curve, and of the area below it.
        ticks: the height and label of each grid line.
        threshold: the height and label of a bound.
        red_side: the side of the threshold on which the curve is red, if any.
        steady: the height and label of the steady value, which can lie above a curve whose windows are shorter than the steady phase.
    """

    tone: str
    line: str
    area: str
    ticks: Sequence[tuple[float, str]]
    threshold: tuple[float, str] | None = None
    steady: tuple[float, str] | None = None
    red_side: Literal["above", "below"] | None = "above"


def linear_curve(points: Series, time: TimeAxis, tone: str, unit: str, top: float, threshold: tuple[float, str] | None = None) -> Curve:
    """Return a curve on a scale from zero to a round value of at least `top`. `threshold` has a value and a label."""
    top = top or 1
    magnitude = 10 ** math.floor(math.log10(top))
    round_top = next(step * magnitude for step in (1, 2, 4, 6, 8, 10) if step * magnitude >= top)

    def height_of(value: float) -> float:
        return _percent_from_top(value / round_top)

    ticks = [(height_of(value), number(value, unit)) for value in ((round_top, round_top / 2) if round_top != 1 else (1,))]
    return Curve(tone, *_paths(points, time, height_of), ticks, threshold and (height_of(threshold[0]), threshold[1]))


def latency_curve(points: Series, time: TimeAxis, threshold: tuple[float, str] | None, steady_ms: float | None) -> Curve:
    """Return a curve of latencies on a logarithmic scale. `threshold` has a value in ms and a label."""

    def height_of(latency_ms: float) -> float:
        return _percent_from_top(math.log10(max(latency_ms, 1)) / math.log10(LATENCY_TICKS_MS[-1]))

    ticks = [(height_of(tick_ms), number(tick_ms, "ms")) for tick_ms in LATENCY_TICKS_MS]
    steady = (height_of(steady_ms), f"steady {number(steady_ms, 'ms')}") if steady_ms else None
    return Curve("ink", *_paths(points, time, height_of), ticks, threshold and (height_of(threshold[0]), threshold[1]), steady)


def _percent_from_top(share: float) -> float:
    return round(100 * (1 - min(max(share, 0.0), 1.0)), 1)


def _paths(points: Series, time: TimeAxis, height_of: Callable[[float], float]) -> tuple[str, str]:
    """Return the paths of the line and of its area. A missing sample leaves a gap in both."""
    line = area = ""
    for _, stretch in groupby(zip(*downsample(points, time.begin_s, time.end_s), strict=True), key=lambda point: point[1] is None):
        if corners := [(round(time.percent_at(at_s), 2), height_of(value)) for at_s, value in stretch if value is not None]:
            path = "L".join(f"{x:g} {y:g}" for x, y in corners)
            line += f"M{path}h0"  # With the empty segment, a single sample is drawn as a dot.
            area += f"M{corners[0][0]:g} 100L{path}V100Z"
    return line, area
