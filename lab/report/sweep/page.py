"""Renders the page of a sweep: how often each link fired, and a plot of each figure with all runs, medians and intervals."""

import functools
import math
from collections.abc import Iterable, Sequence
from typing import Any

from lab.checkers.verdict import Verdict
from lab.core.formatting import number, pluralize
from lab.report.chain_figures import FIGURES, Figure, format_figure, format_median
from lab.report.sweep import range_table, sizing_table
from lab.report.sweep.attempts import Attempt, AttemptsByVariant, completed_verdicts, labelled_attempts
from lab.report.sweep.cluster_table import BLAST_RADIUS_FIGURES
from lab.report.sweep.conclusion import Conclusion
from lab.report.sweep.link_table import (
    conclusive_verdicts,
    count_runs_breaking_limit,
    count_runs_firing_link,
    format_held_count,
    limit_names,
    link_titles,
)
from lab.report.sweep.order_statistics import median_with_interval
from lab.report.sweep.pool_table import COLUMNS, pool_figure
from lab.report.sweep.proportions import format_count
from lab.report.sweep.shipper_table import shipper_figures
from lab.report.template import render_template


def render_page(
    experiment: str, changes: Sequence[str], fields: Sequence[str], attempts: AttemptsByVariant, *, simulated: bool = False
) -> str:
    """Return the page as HTML. The same input gives the same bytes.

    Args:
        experiment: the name of the experiment.
        changes: `FIELD=VALUE` for all runs.
        fields: names of the varied fields.
        attempts: the attempts of each variant.
        simulated: marks the page as simulated.
    """
    completed = completed_verdicts(attempts)
    by_variant = {values: conclusive_verdicts(arm) for values, arm in completed.items()}
    every = [verdict for arm in by_variant.values() for verdict in arm]
    links, limits = link_titles(every), limit_names(verdict for arm in completed.values() for verdict in arm)
    chain = [
        (", ".join(values) or "all runs", len(arm), format_held_count(arm), _link_and_limit_cells(completed[values], links, limits))
        for values, arm in by_variant.items()
    ]
    plots = [lay_out_plot(figure, attempts) for figure in (*all_figures(), *shipper_figures(every).values())]
    return render_template(
        "sweep.html.j2",
        None,
        experiment=experiment,
        changes=", ".join(changes),
        fields=", ".join(fields),
        links=links,
        limits=limits,
        chain=chain,
        plots=list(filter(None, plots)),
        attempts=labelled_attempts(attempts),
        uncounted=[sum(not run.counted for run in arm) for arm in attempts.values()],
        conclusion=Conclusion.from_attempts(attempts).describe(),
        ranges=range_table.table_cells(by_variant),
        ranges_title=range_table.TITLE,
        ranges_caption=range_table.caption(by_variant),
        sizing=sizing_table.table_cells(fields, attempts),
        sizing_caption=sizing_table.CAPTION,
        total=len(every),
        simulated=simulated,
        title=f"{experiment}, {pluralize(len(attempts), 'variant')} compared",
    )


def all_figures() -> list[Figure]:
    """Return the figures of the blast radius, the chain and the gossip pool."""
    pool_figures = [Figure(title, name, "", functools.partial(_pool_figure, path)) for title, name, path in COLUMNS]
    return [*BLAST_RADIUS_FIGURES, *FIGURES, *pool_figures]


def lay_out_plot(figure: Figure, attempts: AttemptsByVariant) -> dict[str, Any] | None:
    """Lay out the plot of a figure, or return None if the figure is unknown or 0 in all runs."""
    values = {arm: _plotted_values(figure, arm_runs) for arm, arm_runs in attempts.items()}
    finite = [value for arm_runs in values.values() for _, value in arm_runs if not math.isinf(value)]
    censored = any(math.isinf(value) for arm_runs in values.values() for _, value in arm_runs)
    if not censored and not any(finite):
        return None
    maximum = max(finite, default=0.0) or 1.0
    rows = [_variant_plot_row(", ".join(arm) or "all runs", arm_runs, maximum, figure.unit) for arm, arm_runs in values.items()]
    return {"title": figure.title, "maximum": number(maximum, figure.unit), "rows": rows}


def _plotted_values(figure: Figure, arm: Sequence[Attempt]) -> list[tuple[Attempt, float]]:
    values = [(run, figure.of(run.counted)) for run in arm if run.counted]
    return [(run, value) for run, value in values if value is not None]


def _variant_plot_row(arm: str, runs: Sequence[tuple[Attempt, float]], maximum: float, unit: str) -> dict[str, Any]:
    """Lay out one variant in a plot: a dot for each run, the median, and its interval as start and width."""
    dots = [
        {"x": _x_percent(value, maximum), "open": math.isinf(value), "label": f"{run.name}: {format_figure(value, unit)}", "href": run.href}
        for run, value in runs
    ]
    mid = median_with_interval([value for _, value in runs])
    band = mid and (_x_percent(mid.low, maximum), round(_x_percent(mid.high, maximum) - _x_percent(mid.low, maximum), 2))
    return {"arm": arm, "dots": dots, "band": band, "middle": mid and _x_percent(mid.middle, maximum), "label": format_median(mid, unit)}


def _link_and_limit_cells(verdicts: Sequence[Verdict], links: Iterable[int], limits: Iterable[str]) -> list[dict[str, Any]]:
    """Count how often each link fired and each limit was broken. `share` is None if no run can tell."""
    counts = [count_runs_firing_link([verdict.link(link) for verdict in conclusive_verdicts(verdicts)]) for link in links]
    counts += [count_runs_breaking_limit(name, verdicts) for name in limits]
    return [{"label": format_count(count, clear), "share": count / clear if clear else None} for count, clear in counts]


def _x_percent(value: float, maximum: float) -> float:
    """Return a value's position in percent of the plot's width. A state that outlasted the run is at the right edge."""
    return 100.0 if math.isinf(value) else round(94 * value / maximum, 2)


def _pool_figure(path: str, verdict: Verdict) -> float | None:
    return pool_figure(verdict.evidence.pool, path)
