"""Renders the page of `lab compare-worlds`: tables, and charts with the series of both worlds. The page works offline."""

from collections.abc import Iterable, Sequence
from statistics import fmean
from typing import Any

from lab.core.formatting import number
from lab.report.simulator.worlds import ComparedSeries, Comparison, aggregate_over_runs, format_row
from lab.report.template import render_template

CHART_WIDTH, CHART_HEIGHT = 900, 150
"""A drawing has this size in its own units."""


def render_page(comparison: Comparison, facts: Sequence[str]) -> str:
    """Render the page. `facts` are sentences about the runs and the calibration."""
    rows, drawings = map(format_row, comparison.rows), map(svg_chart_context, comparison.curves)
    return render_template(
        "worlds.html.j2", None, facts=facts, comparison=comparison, rows=rows, drawings=drawings, width=CHART_WIDTH, height=CHART_HEIGHT
    )


def svg_chart_context(curve: ComparedSeries) -> dict[str, Any]:
    """Return a path for each run of the lab, and for the simulator's runs their mean and a band from their minimum to their maximum."""
    top = max((value for run in (*curve.lab, *curve.sim) for value in run.values()), default=1.0) or 1.0

    def path(points: Iterable[tuple[float, float]]) -> str:
        return " ".join(f"{_x_position(curve, at_s):g},{round(CHART_HEIGHT * (1 - value / top), 1):g}" for at_s, value in points)

    return {
        "title": curve.title,
        "top": number(top, curve.unit),
        "residual": number(curve.residual, curve.unit),
        "lab": [path(run.items()) for run in curve.lab],
        "band": path([*aggregate_over_runs(curve.sim, max).items(), *reversed(aggregate_over_runs(curve.sim, min).items())]),
        "middle": path(aggregate_over_runs(curve.sim, fmean).items()),
        "zero_x": _x_position(curve, 0.0),
    }


def _x_position(curve: ComparedSeries, at_s: float) -> float:
    span = max(curve.at_s[-1] - curve.at_s[0], 1e-9)
    return round(CHART_WIDTH * (at_s - curve.at_s[0]) / span, 1)
