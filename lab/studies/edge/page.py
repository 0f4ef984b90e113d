"""Renders `edge.html`, the page of an edge search.

The page has a section for each *arm*, a variant of the experiment. A section has the answer, a dot
for each run along the axis of the varied field, and a plot for each *limit* (an SLO). This file
computes the positions and labels, and `edge.html.j2` draws them.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from lab.checkers.limits import LimitResult
from lab.core.formatting import pluralize
from lab.experiments.limits import format_value
from lab.report.sweep.attempts import Attempt
from lab.report.template import render_template
from lab.studies.edge.answer import describe_hint, describe_result
from lab.studies.edge.edges import LimitEdge
from lab.studies.edge.estimate import SearchAxis
from lab.studies.edge.result import (
    NO_RECOVERY_LINK,
    NODES_LOST_LINK,
    Grade,
    SearchResult,
    SearchRun,
)
from lab.studies.edge.thresholds import loss_threshold, recovery_threshold, round_to_two_digits

AXIS_SECTIONS = 4
"""The ticks divide the axis into this many equal parts."""

DOT_WIDTH_PERCENT = 1
LABEL_DIGITS = 3

MARGIN_PERCENT = 4
"""The axis leaves this much of the width on each side, for values outside the range."""

LOG_SCALE_FACTOR = 20
"""Values that differ by more than this factor get a logarithmic scale. The factor is chosen so
that a time-out does not hide the bound."""


class _Dot(NamedTuple):
    x: float
    lane: int
    css_class: str
    label: str
    href: str | None


class _Mark(NamedTuple):
    x: float
    css_class: str
    label: str


@dataclass(frozen=True, slots=True)
class _YScale:
    bottom: float
    top: float
    is_logarithmic: bool

    def height(self, value: float) -> float:
        """Return 0 for `bottom`, and 1 for `top`."""
        if self.is_logarithmic:
            return math.log(value / self.bottom) / math.log(self.top / self.bottom)
        return (value - self.bottom) / (self.top - self.bottom or 1)


class _PlotDot(NamedTuple):
    x: float
    run: SearchRun
    result: LimitResult


class _Plot(NamedTuple):
    name: str
    breaks_first: bool
    caption: str
    scale: _YScale
    label_by_tick: dict[float, str]
    label_by_bound: dict[float, str]
    dots: list[_PlotDot]


class _ArmSection(NamedTuple):
    arm: str
    answer: str
    hint: str | None
    dots: list[_Dot]
    marks: list[_Mark]
    ticks: list[tuple[float, str]]
    plots: list[_Plot]
    limit_edge_xs: list[float]
    attempts: list[tuple[str, Attempt]]


def render_edge_page(
    experiment: str, changes: Sequence[str], searches: Sequence[SearchResult]
) -> str:
    """Return the page as HTML. The same input gives the same bytes."""
    first_arm = searches[0]
    return render_template(
        "studies/edge.html.j2",
        None,
        experiment=experiment,
        changes=", ".join(changes),
        field=first_arm.field,
        sections=[_arm_section(search) for search in searches],
        total=pluralize(sum(len(search.runs) for search in searches), "run"),
        simulated=first_arm.simulated,
        by_limits=first_arm.limits_only,
        has_limits=any(search.has_limits for search in searches),
        node=first_arm.node_noun,
        in_time=first_arm.in_time,
    )


def _arm_section(search: SearchResult) -> _ArmSection:
    limit_edge = LimitEdge(search)
    labelled_attempts = [
        (f"{entry.attempt.name}, {search.field}={entry.value:g}", entry.attempt)
        for entry in search.attempts
    ]
    return _ArmSection(
        arm=search.arm,
        answer=describe_result(search),
        hint=describe_hint(search),
        dots=_run_dots(search),
        marks=_threshold_marks(search),
        ticks=_axis_ticks(search),
        plots=[_limit_plot(limit_edge, name) for name in limit_edge.limit_names],
        limit_edge_xs=sorted(_x_percent(search.axis, value) for value in limit_edge.sides),
        attempts=labelled_attempts,
    )


def _run_dots(search: SearchResult) -> list[_Dot]:
    """Return a dot for each run. Dots that would overlap are stacked in lanes."""
    dots: list[_Dot] = []
    for run in search.runs:
        x = _x_percent(search.axis, run.value)
        lane = sum(abs(dot.x - x) < DOT_WIDTH_PERCENT for dot in dots)
        css_class, outcome = _classify_run(run, search.node_noun)
        label = f"run {run.number}, {search.field}={run.value:g}: {outcome}"
        dots.append(_Dot(x, lane, css_class, label, run.href))
    return dots


def _classify_run(run: SearchRun, node_noun: str) -> tuple[str, str]:
    """Return the CSS class of a run's dot, and its outcome in words."""
    if run.grade_by_link(NODES_LOST_LINK) is Grade.UNKNOWN:
        return "unknown", "no clear result, not counted"

    lost_nodes = run.link_fired(NODES_LOST_LINK)
    nodes = f"{node_noun}s lost" if lost_nodes else f"no {node_noun} lost"
    recovery = run.grade_by_link(NO_RECOVERY_LINK)
    if recovery is Grade.BAD and run.recovered_after_s is None:
        return "down", f"{nodes}, had not recovered when the run ended"
    if recovery is Grade.BAD:
        return "late", f"{nodes}, recovered {run.recovered_after_s:.0f} s after the cause was gone"

    css_class = "lost" if lost_nodes else "survived"
    was_recovery_judged = run.verdict.metastable.verdict is not None
    if recovery is Grade.UNKNOWN or not was_recovery_judged:
        return css_class, f"{nodes}, not known whether it recovered"
    return css_class, f"{nodes}, recovered"


def _threshold_marks(search: SearchResult) -> list[_Mark]:
    marks = []
    for threshold, css_class, label in (
        (loss_threshold(search), "lost", f"no {search.node_noun} lost up to here"),
        (recovery_threshold(search), "down", f"no recovery {search.in_time} from here on"),
    ):
        if threshold and threshold.value is not None:
            x = _x_percent(search.axis, threshold.value)
            marks.append(_Mark(x, css_class, label))
    return marks


def _axis_ticks(search: SearchResult) -> list[tuple[float, str]]:
    axis = search.axis
    inner_steps = [axis.steps * section / AXIS_SECTIONS for section in range(1, AXIS_SECTIONS)]
    inner_values = [round_to_two_digits(axis.value_at_step(step)) for step in inner_steps]
    values = [axis.harmless, *inner_values, axis.harmful]
    return [(_x_percent(axis, value), search.format_value(value)) for value in values]


def _limit_plot(edge: LimitEdge, name: str) -> _Plot:
    bounds = set()
    dots = []
    for run, result in edge.limit_results(name):
        bounds |= {bound for bound in (result.min, result.max) if bound is not None}
        if result.status != "unknown":
            dots.append(_PlotDot(_x_percent(edge.search.axis, run.value), run, result))

    measured = {dot.result.value for dot in dots if dot.result.value is not None}
    scale = _choose_scale(bounds | measured)

    _, any_result = edge.limit_results(name)[0]
    metric = any_result.series
    title = f"{metric} on a logarithmic scale" if scale.is_logarithmic else metric
    ticks = (scale.bottom, scale.top)
    return _Plot(
        name=name,
        breaks_first=name in edge.first_broken_limits,
        caption=f"{title}; allowed: {any_result.bounds}",
        scale=scale,
        label_by_tick={tick: format_value(tick, metric, LABEL_DIGITS) for tick in ticks},
        label_by_bound={bound: format_value(bound, metric) for bound in sorted(bounds)},
        dots=dots,
    )


def _choose_scale(values: set[float]) -> _YScale:
    top = max(values)
    spans_widely = min(values) < top / LOG_SCALE_FACTOR
    if spans_widely and min(values) > 0:  # Only positive values have a logarithm.
        return _YScale(min(values), top, is_logarithmic=True)
    return _YScale(0, top, is_logarithmic=False)


def _x_percent(axis: SearchAxis, value: float) -> float:
    """Return a value's position on the logarithmic axis, in percent of the page's width."""
    axis_width = 100 - 2 * MARGIN_PERCENT
    x = MARGIN_PERCENT + axis_width * axis.step_of_value(value) / axis.steps
    return round(min(max(x, 0), 100), 2)
