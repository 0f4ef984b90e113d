"""Renders the page of `lab validate`: a table with plots of the simulated against the published values."""

import math
from collections.abc import Sequence
from dataclasses import dataclass

from lab.report.template import render_template
from lab.sim.validate import KNOWN_DEVIATIONS, Comparison, format_cells

PLOT_RANGE_FACTOR = 4.0
"""The plots reach from 1 / FACTOR to FACTOR times the published value; rows pass within a factor of two."""


@dataclass(frozen=True, slots=True)
class PlotGeometry:
    """Holds positions in percent of the plot's width, on a logarithmic scale with the published value in the middle.

    Args:
        band: range in which the row passes.
        whisker: the interval over seeds, within the plot; None if there is none.
        dot: the mean; None if outside the plot.
    """

    band: tuple[float, float]
    whisker: tuple[float, float] | None
    dot: float | None


def render_page(rows: Sequence[Comparison]) -> str:
    """Render the page."""
    table = [
        (
            format_cells(row),
            plot_geometry(row),
            row.passes,
            KNOWN_DEVIATIONS.get(row.target, "") if not row.passes else row.caveat,
            row.source,
        )
        for row in rows
    ]
    passing = sum(row.passes for row in rows)
    return render_template("validation.html.j2", None, rows=table, passing=passing, total=len(rows), factor=f"{PLOT_RANGE_FACTOR:g}")


def plot_geometry(row: Comparison) -> PlotGeometry:
    """Return the geometry of one row."""
    low, high = row.confidence_interval
    has_interval = math.isfinite(low) and math.isfinite(high) and row.published > 0
    return PlotGeometry(
        band=(_x_percent(row.low, row.published), _x_percent(row.high, row.published)),
        whisker=(_x_percent(low, row.published), _x_percent(high, row.published)) if has_interval else None,
        dot=_x_percent(row.mean, row.published) if 1 / PLOT_RANGE_FACTOR <= row.mean / row.published <= PLOT_RANGE_FACTOR else None,
    )


def _x_percent(value: float, published: float) -> float:
    ratio = max(value / published, 1e-9)
    return round(50 + 50 * min(1.0, max(-1.0, math.log(ratio) / math.log(PLOT_RANGE_FACTOR))), 2)
