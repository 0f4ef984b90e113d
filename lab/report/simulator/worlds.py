"""Compares the lab with the simulator, as text and as a page: when links fire, their peaks, and a few series over time."""

import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby
from statistics import fmean, median
from typing import Any

from lab.checkers.links import metastable
from lab.checkers.links.log_flood import total_backlog
from lab.checkers.run_times import RunTimes
from lab.checkers.series import present_values
from lab.checkers.verdict import Verdict
from lab.core.formatting import number
from lab.history.history import History
from lab.report.chain_figures import INCIDENT_FIGURES_WITH_LATENCIES
from lab.report.template import render_template

LINK_TIME_TOLERANCE_SHARE = 0.30
"""Times of fired links should agree within this share."""
RESAMPLING_INTERVAL_S = 5.0
"""Series are compared at this interval, which has two or three samples."""
CHART_WIDTH, CHART_HEIGHT = 900, 150
"""A drawing has this size in its own units."""


@dataclass(frozen=True, slots=True)
class ComparedRun:
    """Holds a judged run, real or simulated."""

    history: History
    verdict: Verdict

    @property
    def origin_s(self) -> float:
        """Return the end of the steady phase, from which times are counted."""
        times = RunTimes.from_history(self.history)
        return times.steady_end_s if times else 0.0


@dataclass(frozen=True, slots=True)
class ComparedMeasure:
    """Holds one measure in both worlds.

    Args:
        title, unit: of the measure.
        lab, sim: known values of the runs.
        lab_n, sim_n: number of all runs.
        timed: it is a time, which should agree within `LINK_TIME_TOLERANCE_SHARE`.
    """

    title: str
    unit: str
    lab: tuple[float, ...]
    sim: tuple[float, ...]
    lab_n: int
    sim_n: int
    timed: bool = False

    @property
    def residual(self) -> float | None:
        """Return the relative difference between the medians of simulator and lab, or None if it is unknown or the lab's median is 0."""
        if not self.lab or not self.sim or not median(self.lab):
            return None
        return median(self.sim) / median(self.lab) - 1


@dataclass(frozen=True, slots=True)
class ComparedSeries:
    """Holds a series of all runs, at common times.

    Args:
        title, unit: of the measure.
        at_s: seconds after the steady phase.
        lab, sim: for each run, its value at each of these times that has one.
    """

    title: str
    unit: str
    at_s: tuple[float, ...]
    lab: Sequence[Mapping[float, float]]
    sim: Sequence[Mapping[float, float]]

    def lab_and_sim_means(self) -> list[tuple[float, float]]:
        """Return the means over the runs of lab and simulator, at each time with values in both."""
        lab, sim = aggregate_over_runs(self.lab, fmean), aggregate_over_runs(self.sim, fmean)
        return [(lab[at_s], sim[at_s]) for at_s in lab if at_s in sim]

    @property
    def residual(self) -> float | None:
        """Return the root mean square difference of the means, in the unit of the series."""
        pairs = self.lab_and_sim_means()
        return math.sqrt(sum((ours - theirs) ** 2 for theirs, ours in pairs) / len(pairs)) if pairs else None


@dataclass(frozen=True, slots=True)
class Comparison:
    """Holds all rows and curves, and the order in which the links fired (by median) in each world."""

    rows: tuple[ComparedMeasure, ...]
    curves: tuple[ComparedSeries, ...]
    lab_order: str
    sim_order: str


def compare_lab_with_simulator(lab: Sequence[ComparedRun], sim: Sequence[ComparedRun]) -> Comparison:
    """Compare runs of one experiment in both worlds."""
    of_lab, of_sim = ([dict(_run_measures(run)) for run in runs] for runs in (lab, sim))
    rows = []
    for key in of_lab[0]:
        title, unit, timed = key
        real, simulated = (tuple(value for run in runs if (value := run[key]) is not None) for runs in (of_lab, of_sim))
        rows.append(ComparedMeasure(title, unit, real, simulated, len(lab), len(sim), timed))
    curves = (_compare_series(title, unit, series, lab, sim) for title, unit, series in COMPARED_SERIES)
    return Comparison(
        tuple(rows), tuple(curve for curve in curves if curve.lab_and_sim_means()), _link_firing_order(lab), _link_firing_order(sim)
    )


def aggregate_over_runs(runs: Sequence[Mapping[float, float]], combine: Callable[[list[float]], float]) -> dict[float, float]:
    """Return one value for each time at which any run has one, in order of time."""
    return {at_s: combine([run[at_s] for run in runs if at_s in run]) for at_s in sorted({at_s for run in runs for at_s in run})}


def _run_measures(run: ComparedRun) -> Iterator[tuple[tuple[str, str, bool], float | None]]:
    """Yield the title, unit and `timed` of each row, with the value of this run."""
    for link in run.verdict.links:
        yield (f"link {link.link} ({link.title}) fires", "s", True), None if link.fired_at_s is None else link.fired_at_s - run.origin_s
    for link in run.verdict.links:
        if link.link != metastable.LINK_NUMBER:
            yield (f"link {link.link}, peak of {link.measure}", link.unit, False), link.peak
    for figure in INCIDENT_FIGURES_WITH_LATENCIES:
        yield (figure.title, figure.unit, False), figure.of(run.verdict)


def _link_firing_order(runs: Sequence[ComparedRun]) -> str:
    """Return the links that fire in most runs, in order of their median time."""
    medians = []
    for link in runs[0].verdict.links:
        moments = [at_s - run.origin_s for run in runs if (at_s := run.verdict.link(link.link).fired_at_s) is not None]
        if 2 * len(moments) > len(runs):
            medians.append((median(moments), link.link))
    return ", ".join(str(link) for _, link in sorted(medians)) or "none"


def format_comparison(comparison: Comparison) -> Iterator[str]:
    """Yield the comparison as text."""
    yield "measure | lab | simulator | residual"
    for row in comparison.rows:
        yield " | ".join(format_row(row))
    yield "series | lab, mean | simulator, mean | root mean square residual"
    for curve in comparison.curves:
        theirs, ours = map(fmean, zip(*curve.lab_and_sim_means(), strict=True))
        yield f"{curve.title} | {number(theirs, curve.unit)} | {number(ours, curve.unit)} | {number(curve.residual, curve.unit)}"
    same = "the same" if comparison.lab_order == comparison.sim_order else "NOT the same"
    yield f"order in which links fire, by median: lab {comparison.lab_order}; simulator {comparison.sim_order}: {same}"


def summarize_comparison(comparison: Comparison) -> str:
    """Say how many links fire at about the same time in both worlds, and whether they do so in the same order."""
    residuals = [row.residual for row in comparison.rows if row.timed and row.residual is not None]
    near = sum(abs(residual) <= LINK_TIME_TOLERANCE_SHARE for residual in residuals)
    order = "the same" if comparison.lab_order == comparison.sim_order else "NOT the same"
    return f"{near} of the {len(residuals)} links that fire in both worlds do so within 30 % of the lab's time. Their order is {order}."


def key_rows(comparison: Comparison) -> list[tuple[str, ...]]:
    """Return a table of medians with its head: when each link fires, and the figures of the incident."""
    titles = {figure.title for figure in INCIDENT_FIGURES_WITH_LATENCIES}

    def cell(values: Sequence[float], runs: int, unit: str) -> str:
        return f"{number(median(values), unit)} in {len(values)} of {runs}" if values else f"in none of {runs}"

    rows = (row for row in comparison.rows if row.timed or row.title in titles)
    cells = [(row.title, cell(row.lab, row.lab_n, row.unit), cell(row.sim, row.sim_n, row.unit), _format_residual(row)) for row in rows]
    return [("median", "lab", "simulator", "residual"), *cells]


def format_row(row: ComparedMeasure) -> tuple[str, str, str, str]:
    """Return the cells of one row as text."""
    return (
        row.title,
        _format_median_and_range(row.lab, row.lab_n, row.unit),
        _format_median_and_range(row.sim, row.sim_n, row.unit),
        _format_residual(row),
    )


def _format_median_and_range(values: Sequence[float], runs: int, unit: str) -> str:
    if not values:
        return f"in none of {runs}"
    spread = f" ({number(min(values), unit)} to {number(max(values), unit)})" if len(values) > 1 else ""
    return f"{number(median(values), unit)}{spread} in {len(values)} of {runs}"


def _format_residual(row: ComparedMeasure) -> str:
    if row.residual is None:
        return "-"
    text = f"{100 * row.residual:+.0f} %"
    if not row.timed:
        return text
    return (
        f"{text}, {median(row.sim) - median(row.lab):+.0f} s{'' if abs(row.residual) <= LINK_TIME_TOLERANCE_SHARE else ': NOT within 30 %'}"
    )


COMPARED_SERIES = (
    ("members alive", "members", "members_alive"),
    ("members failed", "members", "members_failed"),
    ("members left", "members", "members_left"),
    ("pods running", "pods", "pods_running"),
    ("pods pending", "pods", "pods_pending"),
    ("nodes NotReady", "nodes", "nodes_not_ready"),
    ("log backlog", "B", "log_backlog_bytes"),
    ("lines shipped a second", "", "shipped_lines_per_s"),
    ("load balancer's live backends", "", "lb_backends_live"),
)
"""These series are compared and drawn."""


def _compare_series(title: str, unit: str, series: str, lab: Sequence[ComparedRun], sim: Sequence[ComparedRun]) -> ComparedSeries:
    end_s = min(run.history.end_s - run.origin_s for run in (*lab, *sim))
    at_s = tuple(place * RESAMPLING_INTERVAL_S for place in range(-4, int(end_s / RESAMPLING_INTERVAL_S)))
    of_lab, of_sim = (tuple(_resample_series(run, series, at_s) for run in runs) for runs in (lab, sim))
    return ComparedSeries(title, unit, at_s, of_lab, of_sim)


def _resample_series(run: ComparedRun, series: str, grid: Sequence[float]) -> dict[float, float]:
    points, origin_s = total_backlog(run.history) if series == "log_backlog_bytes" else run.history.samples(series), run.origin_s
    cells = groupby(points, key=lambda point: RESAMPLING_INTERVAL_S * math.floor((point.at_s - origin_s) / RESAMPLING_INTERVAL_S))
    return {at_s: fmean(numbers) for at_s, cell in cells if at_s in grid and (numbers := present_values(cell))}


def render_page(comparison: Comparison, facts: Sequence[str]) -> str:
    """Render the page. `facts` are sentences about the runs and the calibration."""
    rows, drawings = map(format_row, comparison.rows), map(svg_chart_context, comparison.curves)
    return render_template(
        "worlds.html.j2",
        None,
        answer=summarize_comparison(comparison),
        facts=facts,
        comparison=comparison,
        rows=rows,
        drawings=drawings,
        width=CHART_WIDTH,
        height=CHART_HEIGHT,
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
