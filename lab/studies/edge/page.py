"""Renders the page of an edge search: for each variant the answer, and all runs along the axis of the varied field."""

import math
from collections.abc import Sequence
from typing import Any

from lab.core.formatting import number, pluralize
from lab.experiments.limits import format_value
from lab.report.template import render_template
from lab.studies.edge.answer import describe_hint, describe_result
from lab.studies.edge.estimate import SearchAxis
from lab.studies.edge.limits import describe_bounds
from lab.studies.edge.result import NO_RECOVERY_LINK, NODES_LOST_LINK, SearchResult, Trial, round_to_two_digits

AXIS_SECTIONS = 4
LOG_SCALE_FACTOR = 20
"""Figures that differ by more than this factor get a logarithmic scale, chosen so that a time-out does not hide the bound."""


def render_edge_page(experiment: str, changes: Sequence[str], searches: Sequence[SearchResult]) -> str:
    """Return the page as HTML. The same input gives the same bytes."""
    return render_template(
        "edge.html.j2",
        None,
        experiment=experiment,
        changes=", ".join(changes),
        field=searches[0].field,
        rows=[_variant_context(search) for search in searches],
        total=pluralize(sum(len(search.runs) for search in searches), "run"),
        simulated=searches[0].simulated,
        by_limits=searches[0].by_limits,
        has_limits=any(search.views[-1].by_limits for search in searches),
        node=searches[0].node_noun,
    )


def _variant_context(search: SearchResult) -> dict[str, Any]:
    """Lay out one variant: a dot for each run, stacked in lanes, and a line for each threshold."""
    axis, limits = search.axis, search.views[-1]
    dots: list[dict[str, Any]] = []
    for run in search.runs:
        x, (kind, outcome) = _x_percent(axis, run.value), _dot_class_and_label(run, search.node_noun)
        lane = sum(abs(dot["x"] - x) < 1 for dot in dots)
        label = f"run {run.number}, {search.field}={run.value:g}: {outcome}"
        dots.append({"x": x, "lane": lane, "kind": kind, "label": label, "href": run.href})
    marks = [
        {"x": _x_percent(axis, threshold.value), "kind": kind, "label": label}
        for link, kind, label in (
            (NODES_LOST_LINK, "lost", f"no {search.node_noun} lost up to here"),
            (NO_RECOVERY_LINK, "down", "no recovery from here on"),
        )
        if (threshold := search.threshold(link)) and threshold.value is not None
    ]
    inner = [round_to_two_digits(axis.value_at_step(axis.steps * section / AXIS_SECTIONS)) for section in range(1, AXIS_SECTIONS)]
    ticks = [(_x_percent(axis, value), number(value)) for value in (axis.harmless, *inner, axis.harmful)]
    return {
        "arm": search.arm,
        "answer": describe_result(search),
        "hint": describe_hint(search),
        "dots": dots,
        "marks": marks,
        "ticks": ticks,
        "plots": [_limit_plot(limits, name) for name in limits.limit_names if limits.by_limits],
        "edge": sorted(_x_percent(axis, value) for value in (limits.survived, limits.first_harm) if value),
        "attempts": [(f"{attempt.name}, {search.field}={value:g}", attempt) for value, attempt, _ in search.attempts],
    }


def _limit_plot(search: SearchResult, name: str) -> dict[str, Any]:
    """Lay out the figures of one limit against the setting. `height` maps each figure and bound to a share of the plot's height."""
    results = search.limit_results(name)
    limit = results[0][1]
    judged = [(run, result) for run, result in results if result.status != "unknown"]
    bounds = {bound for _, result in results for bound in (result.min, result.max) if bound is not None}
    figures = bounds | {result.value for _, result in judged if result.value is not None}
    is_logarithmic = 0 < min(figures) < max(figures) / LOG_SCALE_FACTOR
    scale = math.log if is_logarithmic else float
    low, high = min(figures) if is_logarithmic else 0, max(figures)
    return {
        "name": name,
        "is_first": name in search.first_broken_limits,
        "caption": f"{limit.series}{' on a logarithmic scale' if is_logarithmic else ''}; allowed: {describe_bounds(limit)}",
        "height": {figure: (scale(figure) - scale(low)) / (scale(high) - scale(low) or 1) for figure in (low, *figures)},
        "labels": {figure: format_value(figure, limit.series, 3) for figure in (low, high)},
        "bounds": {bound: format_value(bound, limit.series) for bound in sorted(bounds)},
        "dots": [(_x_percent(search.axis, run.value), run, result) for run, result in judged],
    }


def _dot_class_and_label(run: Trial, node_noun: str) -> tuple[str, str]:
    """Return the CSS class and the description of a run's dot."""
    lost, down = run.link_fired(NODES_LOST_LINK), run.link_fired(NO_RECOVERY_LINK)
    if lost is None:
        return "unknown", "no clear result, not counted"
    if down is False and run.verdict.metastable.verdict is None:
        down = None
    recovery = {True: "did not recover by itself", False: "recovered", None: "not known whether it recovered"}[down]
    return ("down" if down else "lost" if lost else "survived"), f"{f'{node_noun}s lost' if lost else f'no {node_noun} lost'}, {recovery}"


def _x_percent(axis: SearchAxis, value: float) -> float:
    """Return a value's position in percent of the width, on a logarithmic scale with a margin for values outside the range."""
    return round(min(max(4 + 92 * axis.step_of_value(value) / axis.steps, 0), 100), 2)
