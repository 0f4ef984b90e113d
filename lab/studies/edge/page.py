"""Renders `edge.html`, the page of an edge search.

The page has a section for each *arm*, a variant of the experiment. A section has the answer, a dot
for each run along the axis of the varied field, and a plot for each *limit* (an SLO). This file
computes the positions and labels, and `edge.html.j2` draws them.
"""

import math
from collections.abc import Sequence
from typing import Any

from lab.core.formatting import number, pluralize
from lab.experiments.limits import format_value
from lab.report.template import render_template
from lab.studies.edge.answer import describe_hint, describe_result
from lab.studies.edge.edges import LimitEdge, NodeEdge
from lab.studies.edge.estimate import SearchAxis
from lab.studies.edge.result import NO_RECOVERY_LINK, NODES_LOST_LINK, Grade, SearchResult, Trial
from lab.studies.edge.thresholds import loss_threshold, recovery_threshold, round_to_two_digits

AXIS_SECTIONS = 4
"""The ticks divide the axis into this many equal parts."""

DOT_WIDTH_PERCENT = 1
LABEL_DIGITS = 3

MARGIN_PERCENT = 4
"""The axis leaves this much of the width on each side, for values outside the range."""

LOG_SCALE_FACTOR = 20
"""Figures that differ by more than this factor get a logarithmic scale. The factor is chosen so
that a time-out does not hide the bound."""


def render_edge_page(
    experiment: str, changes: Sequence[str], searches: Sequence[SearchResult]
) -> str:
    """Return the page as HTML. The same input gives the same bytes."""
    first_arm = searches[0]
    return render_template(
        "edge.html.j2",
        None,
        experiment=experiment,
        changes=", ".join(changes),
        field=first_arm.field,
        rows=[_arm_section(search) for search in searches],
        total=pluralize(sum(len(search.runs) for search in searches), "run"),
        simulated=first_arm.simulated,
        by_limits=first_arm.limits_only,
        has_limits=any(search.has_limits for search in searches),
        node=first_arm.node_noun,
    )


def _arm_section(search: SearchResult) -> dict[str, Any]:
    limit_edge = LimitEdge(search)
    attempts = [
        (f"{entry.attempt.name}, {search.field}={entry.value:g}", entry.attempt)
        for entry in NodeEdge(search).attempts
    ]
    return {
        "arm": search.arm,
        "answer": describe_result(search),
        "hint": describe_hint(search),
        "dots": _run_dots(search),
        "marks": _threshold_marks(search),
        "ticks": _axis_ticks(search.axis),
        "plots": [_limit_plot(limit_edge, name) for name in limit_edge.limit_names],
        "edge": sorted(_x_percent(search.axis, value) for value in limit_edge.sides),
        "attempts": attempts,
    }


def _run_dots(search: SearchResult) -> list[dict[str, Any]]:
    """Return a dot for each run. Dots that would overlap are stacked in lanes."""
    dots: list[dict[str, Any]] = []
    for run in search.runs:
        x = _x_percent(search.axis, run.value)
        lane = sum(abs(dot["x"] - x) < DOT_WIDTH_PERCENT for dot in dots)
        css_class, outcome = _classify_run(run, search.node_noun)
        label = f"run {run.number}, {search.field}={run.value:g}: {outcome}"
        dots.append({"x": x, "lane": lane, "kind": css_class, "label": label, "href": run.href})
    return dots


def _classify_run(run: Trial, node_noun: str) -> tuple[str, str]:
    """Return the CSS class of a run's dot, and its outcome in words."""
    if run.grade_by_link(NODES_LOST_LINK) is Grade.UNKNOWN:
        return "unknown", "no clear result, not counted"

    lost_nodes = run.link_fired(NODES_LOST_LINK)
    nodes = f"{node_noun}s lost" if lost_nodes else f"no {node_noun} lost"
    recovery = run.grade_by_link(NO_RECOVERY_LINK)
    if recovery is Grade.BAD:
        return "down", f"{nodes}, did not recover by itself"

    css_class = "lost" if lost_nodes else "survived"
    if recovery is Grade.UNKNOWN or run.verdict.metastable.verdict is None:
        return css_class, f"{nodes}, not known whether it recovered"
    return css_class, f"{nodes}, recovered"


def _threshold_marks(search: SearchResult) -> list[dict[str, Any]]:
    """Return a vertical line for each threshold within the range."""
    marks = []
    for threshold, css_class, label in (
        (loss_threshold(search), "lost", f"no {search.node_noun} lost up to here"),
        (recovery_threshold(search), "down", "no recovery from here on"),
    ):
        if threshold and threshold.value is not None:
            x = _x_percent(search.axis, threshold.value)
            marks.append({"x": x, "kind": css_class, "label": label})
    return marks


def _axis_ticks(axis: SearchAxis) -> list[tuple[float, str]]:
    inner_steps = [axis.steps * section / AXIS_SECTIONS for section in range(1, AXIS_SECTIONS)]
    inner_values = [round_to_two_digits(axis.value_at_step(step)) for step in inner_steps]
    values = [axis.harmless, *inner_values, axis.harmful]
    return [(_x_percent(axis, value), number(value)) for value in values]


def _limit_plot(edge: LimitEdge, name: str) -> dict[str, Any]:
    """Plot what one limit measured in each run (its *figure*), and the limit's bounds."""
    results = edge.limit_results(name)
    _, limit = results[0]  # Any run's result serves to describe the limit.
    judged = [(run, result) for run, result in results if result.status != "unknown"]

    bounds = set()
    for _, result in results:
        bounds |= {bound for bound in (result.min, result.max) if bound is not None}
    figures = bounds | {result.value for _, result in judged if result.value is not None}

    top = max(figures)
    is_logarithmic = 0 < min(figures) < top / LOG_SCALE_FACTOR
    bottom = min(figures) if is_logarithmic else 0
    heights = _heights(figures, bottom, top, is_logarithmic=is_logarithmic)

    labels = {figure: format_value(figure, limit.series, LABEL_DIGITS) for figure in (bottom, top)}
    title = f"{limit.series} on a logarithmic scale" if is_logarithmic else limit.series
    return {
        "name": name,
        "is_first": name in edge.first_broken_limits,
        "caption": f"{title}; allowed: {limit.bounds}",
        "height": heights,
        "labels": labels,
        "bounds": {bound: format_value(bound, limit.series) for bound in sorted(bounds)},
        "dots": [(_x_percent(edge.search.axis, run.value), run, result) for run, result in judged],
    }


def _heights(
    figures: set[float], bottom: float, top: float, *, is_logarithmic: bool
) -> dict[float, float]:
    """Map each figure to its height in the plot, from 0 for `bottom` to 1 for `top`."""
    scale = math.log if is_logarithmic else float  # `float` leaves a figure as it is.
    span = scale(top) - scale(bottom) or 1  # A flat plot must not divide by zero.
    return {figure: (scale(figure) - scale(bottom)) / span for figure in (bottom, *figures)}


def _x_percent(axis: SearchAxis, value: float) -> float:
    """Return a value's position on the logarithmic axis, in percent of the page's width."""
    axis_width = 100 - 2 * MARGIN_PERCENT
    x = MARGIN_PERCENT + axis_width * axis.step_of_value(value) / axis.steps
    return round(min(max(x, 0), 100), 2)
