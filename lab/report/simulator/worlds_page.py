"""Renders the page of `lab compare-worlds`: tables, and charts with the series of both worlds. Works offline."""

from collections.abc import Iterable, Sequence
from statistics import fmean
from typing import Any

from lab.core.formatting import number
from lab.report.simulator.worlds import Comparison, Curve, format_row, over_runs
from lab.report.template import fill

WIDTH, HEIGHT = 900, 150
"""A drawing has this size in its own units."""


def render_page(comparison: Comparison, facts: Sequence[str]) -> str:
    """Render the page. `facts` are sentences about the runs and the calibration."""
    rows, drawings = map(format_row, comparison.rows), map(draw, comparison.curves)
    return fill("worlds.html.j2", None, facts=facts, comparison=comparison, rows=rows, drawings=drawings, width=WIDTH, height=HEIGHT)


def draw(curve: Curve) -> dict[str, Any]:
    """Return a path for each run of the lab, and for the simulator's runs their mean and a band from their minimum to their maximum."""
    top = max((value for run in (*curve.lab, *curve.sim) for value in run.values()), default=1.0) or 1.0

    def path(points: Iterable[tuple[float, float]]) -> str:
        return " ".join(f"{_x_position(curve, at_s):g},{round(HEIGHT * (1 - value / top), 1):g}" for at_s, value in points)

    return {
        "title": curve.title,
        "top": number(top, curve.unit),
        "residual": number(curve.residual, curve.unit),
        "lab": [path(run.items()) for run in curve.lab],
        "band": path([*over_runs(curve.sim, max).items(), *reversed(over_runs(curve.sim, min).items())]),
        "middle": path(over_runs(curve.sim, fmean).items()),
        "zero_x": _x_position(curve, 0.0),
    }


def _x_position(curve: Curve, at_s: float) -> float:
    span = max(curve.at_s[-1] - curve.at_s[0], 1e-9)
    return round(WIDTH * (at_s - curve.at_s[0]) / span, 1)
