"""Renders the page of `lab sim validate`, which compares the simulator with published results.

Each row has a small plot on a logarithmic scale, with the published value in the middle.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from lab.report.template import render_template
from lab.sim.validation_table import KNOWN_DEVIATIONS, ValidationRow, format_cells

PLOT_RANGE_FACTOR = 4.0
"""A plot reaches this factor below and above the published value. Rows pass within a factor 2."""

_RATIO_MIN = 1e-9
"""Smaller ratios are raised to this one, because 0 has no logarithm."""


@dataclass(frozen=True, slots=True)
class PlotGeometry:
    """Holds the positions in a row's plot, in percent of its width.

    Args:
        band: the range in which the row passes.
        whisker: the confidence interval over the seeds, cut to the plot, or None if there is none.
        dot: the mean, or None if it is outside the plot.
    """

    band: tuple[float, float]
    whisker: tuple[float, float] | None
    dot: float | None


class _TableRow(NamedTuple):
    cells: Sequence[str]
    plot: PlotGeometry
    passes: bool
    note: str
    source: str


def render_page(rows: Sequence[ValidationRow]) -> str:
    """Return the page as HTML. A row that does not pass shows its known deviation, if any."""
    table = []
    for row in rows:
        note = row.caveat if row.passes else KNOWN_DEVIATIONS.get(row.title, "")
        table.append(_TableRow(format_cells(row), plot_geometry(row), row.passes, note, row.source))

    return render_template(
        "simulator/validation.html.j2",
        chart_data=None,
        rows=table,
        passing=sum(row.passes for row in rows),
        total=len(rows),
        factor=f"{PLOT_RANGE_FACTOR:g}",
    )


def plot_geometry(row: ValidationRow) -> PlotGeometry:
    """Lay out the plot of one row."""
    band = (_x_percent(row.pass_min, row.published), _x_percent(row.pass_max, row.published))

    whisker = None
    low, high = row.confidence_interval
    if math.isfinite(low) and math.isfinite(high) and row.published > 0:
        whisker = (_x_percent(low, row.published), _x_percent(high, row.published))

    dot = None
    if 1 / PLOT_RANGE_FACTOR <= row.mean / row.published <= PLOT_RANGE_FACTOR:
        dot = _x_percent(row.mean, row.published)

    return PlotGeometry(band, whisker, dot)


def _x_percent(value: float, published: float) -> float:
    """Return the position of a value: 50 for the published one, and 0 or 100 beyond the edges."""
    ratio = max(value / published, _RATIO_MIN)
    offset = math.log(ratio) / math.log(PLOT_RANGE_FACTOR)
    return round(50 + 50 * min(1.0, max(-1.0, offset)), 2)
