"""Renders the page of a sweep.

The page has a matrix of how often each link fired in each variant. Below it, every figure has a
plot with a dot for each run, and each variant's median with its interval.
"""

import functools
import math
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

from lab.checkers.verdict import Verdict
from lab.core.formatting import number, pluralize
from lab.report.chain_figures import FIGURES, Figure, format_figure, format_median
from lab.report.link_titles import link_titles
from lab.report.sweep import pool_table, range_table, recovery_table, sizing_table
from lab.report.sweep.attempts import (
    Attempt,
    AttemptsByVariant,
    completed_verdicts,
    labelled_attempts,
)
from lab.report.sweep.cluster_table import BLAST_RADIUS_FIGURES
from lab.report.sweep.conclusion import Conclusion
from lab.report.sweep.link_table import (
    all_verdicts,
    conclusive_verdicts,
    count_runs_breaking_limit,
    count_runs_firing_link,
    format_held_count,
    limit_names,
    variant_title,
)
from lab.report.sweep.order_statistics import median_with_interval
from lab.report.sweep.proportions import format_count
from lab.report.sweep.shipper_table import shipper_figures
from lab.report.template import render_template

_LARGEST_VALUE_PERCENT = 94
"""The largest value is drawn here. The right edge is kept for states that outlasted the run."""


class _MatrixRow(NamedTuple):
    title: str
    runs: int
    held: str
    cells: list[dict[str, Any]]


class _PlottedRun(NamedTuple):
    attempt: Attempt
    value: float


def render_page(
    experiment: str,
    changes: Sequence[str],
    fields: Sequence[str],
    attempts: AttemptsByVariant,
    *,
    simulated: bool = False,
) -> str:
    """Return the page as HTML. The same input gives the same bytes.

    Args:
        experiment: the name of the experiment.
        changes: the `FIELD=VALUE` settings that all runs had.
        fields: the names of the varied fields.
        attempts: the attempts of each variant.
        simulated: marks the page as simulated.
    """
    completed = completed_verdicts(attempts)
    counted = {values: conclusive_verdicts(verdicts) for values, verdicts in completed.items()}
    all_counted = all_verdicts(counted)

    links = link_titles(all_counted)
    limits = limit_names(all_verdicts(completed))
    matrix = [_matrix_row(values, runs, links, limits) for values, runs in completed.items()]
    uncounted = [_count_uncounted(variant) for variant in attempts.values()]

    figures = [*all_figures(), *shipper_figures(all_counted).values()]
    plots = [lay_out_plot(figure, attempts) for figure in figures]

    return render_template(
        "studies/sweep.html.j2",
        chart_data=None,
        experiment=experiment,
        changes=", ".join(changes),
        fields=", ".join(fields),
        links=links,
        limits=limits,
        chain=matrix,
        plots=[plot for plot in plots if plot],
        attempts=labelled_attempts(attempts),
        uncounted=uncounted,
        conclusion=Conclusion.from_attempts(attempts).describe(),
        tables=[
            (range_table.TITLE, range_table.table_cells(counted), range_table.caption(counted)),
            (recovery_table.TITLE, *recovery_table.table_and_caption(attempts)),
        ],
        sizing=sizing_table.table_cells(fields, attempts),
        sizing_caption=sizing_table.CAPTION,
        total=len(all_counted),
        simulated=simulated,
        title=f"{experiment}, {pluralize(len(attempts), 'variant')} compared",
    )


def _count_uncounted(attempts: Sequence[Attempt]) -> int:
    return sum(not attempt.counted_verdict for attempt in attempts)


def _matrix_row(
    values: Sequence[str], verdicts: Sequence[Verdict], links: Iterable[int], limits: Iterable[str]
) -> _MatrixRow:
    """Count how often each link fired and each limit was broken in one variant."""
    counted = conclusive_verdicts(verdicts)

    cells = []
    for link in links:
        results = [verdict.link(link) for verdict in counted]
        cells.append(_matrix_cell(*count_runs_firing_link(results)))
    cells += [_matrix_cell(*count_runs_breaking_limit(name, verdicts)) for name in limits]
    return _MatrixRow(variant_title(values), len(counted), format_held_count(counted), cells)


def _matrix_cell(count: int, total: int) -> dict[str, Any]:
    return {"label": format_count(count, total), "share": count / total if total else None}


def all_figures() -> list[Figure]:
    """Return the figures of the blast radius, the chain and the gossip pool."""
    pool_figures = [
        Figure(column.title, column.name, "", functools.partial(_read_pool_figure, column.path))
        for column in pool_table.COLUMNS
    ]
    return [*BLAST_RADIUS_FIGURES, *FIGURES, *pool_figures]


def _read_pool_figure(path: str, verdict: Verdict) -> float | None:
    return pool_table.pool_figure(verdict.evidence.pool, path)


def lay_out_plot(figure: Figure, attempts: AttemptsByVariant) -> dict[str, Any] | None:
    """Lay out the plot of a figure, or return None if the figure is unknown or 0 in all runs."""
    plotted = {values: _plotted_runs(figure, variant) for values, variant in attempts.items()}
    numbers = [run.value for runs in plotted.values() for run in runs]
    if not any(numbers):
        return None

    finite = [value for value in numbers if not math.isinf(value)]
    maximum = max(finite, default=0.0)
    rows = [
        _lay_out_variant(variant_title(values), runs, maximum, figure)
        for values, runs in plotted.items()
    ]
    # Without a finite value above zero, the plot has no scale.
    scale = f"scale up to {number(maximum, figure.unit)}" if maximum else None
    return {"title": figure.title, "scale": scale, "rows": rows}


def _plotted_runs(figure: Figure, attempts: Sequence[Attempt]) -> list[_PlottedRun]:
    runs = []
    for attempt in attempts:
        value = figure.of(attempt.counted_verdict) if attempt.counted_verdict else None
        if value is not None:
            runs.append(_PlottedRun(attempt, value))
    return runs


def _lay_out_variant(
    title: str, runs: Sequence[_PlottedRun], maximum: float, figure: Figure
) -> dict[str, Any]:
    """Return a dot for each run, the median, and the median's interval as start and width."""
    dots = []
    for attempt, value in runs:
        x = _x_percent(value, maximum)
        label = f"{attempt.name}: {format_figure(value, figure.unit, figure.outlasted)}"
        dots.append({"x": x, "open": math.isinf(value), "label": label, "href": attempt.href})

    median = median_with_interval([run.value for run in runs])
    band = middle = None
    if median:
        start = _x_percent(median.low, maximum)
        band = (start, round(_x_percent(median.high, maximum) - start, 2))
        middle = _x_percent(median.middle, maximum)

    label = format_median(median, figure.unit, figure.outlasted)
    return {"arm": title, "dots": dots, "band": band, "middle": middle, "label": label}


def _x_percent(value: float, maximum: float) -> float:
    """Return a value's position in percent of the plot's width."""
    if math.isinf(value):
        return 100.0
    return round(_LARGEST_VALUE_PERCENT * value / maximum, 2) if maximum else 0.0
