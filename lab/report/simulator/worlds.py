"""Compares runs of one experiment in two *worlds*: the lab's containers, and the simulator.

The comparison has *measures*, which are one number per run, such as when a link fired, and a few
*series* over time. A *residual* is how far the simulator is from the lab. All times count from the
end of each run's steady phase. The result is shown as text or as a page.
"""

import math
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby
from statistics import fmean, median
from typing import Any, NamedTuple

from lab.checkers.log_backlog import total_backlog
from lab.checkers.run_times import RunTimes
from lab.checkers.series import present_values
from lab.checkers.verdict import Verdict
from lab.core.formatting import number
from lab.experiments.links import METASTABLE_LINK
from lab.history.history import History
from lab.report.chain_figures import INCIDENT_FIGURES_WITH_LATENCIES
from lab.report.template import render_template

LINK_TIME_TOLERANCE_SHARE = 0.30
"""Times of fired links should agree within this share."""

RESAMPLING_INTERVAL_S = 5.0
"""Series are compared at this interval, which has two or three samples."""

STEADY_INTERVALS_SHOWN = 4
CHART_WIDTH = 900
CHART_HEIGHT = 150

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
"""Each entry has a title, a unit, and the name of the series in the history."""

ValuesByTime = Mapping[float, float]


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

    def fired_after_s(self, link: int) -> float | None:
        """Return how long after the steady phase the link fired, or None if it did not."""
        fired_at_s = self.verdict.link(link).fired_at_s
        return None if fired_at_s is None else fired_at_s - self.origin_s


class _Measure(NamedTuple):
    title: str
    unit: str
    timed: bool = False


@dataclass(frozen=True, slots=True)
class ComparedMeasure:
    """Holds one measure in both worlds.

    Args:
        lab, sim: the values of the runs that have one.
        lab_n, sim_n: the number of all runs.
        timed: whether the measure is a time, which should agree within `LINK_TIME_TOLERANCE_SHARE`.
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
        """Return the relative difference of the medians: 0.1 if the simulator's is 10 % higher."""
        if not self.lab or not self.sim or not median(self.lab):
            return None
        return median(self.sim) / median(self.lab) - 1


@dataclass(frozen=True, slots=True)
class ComparedSeries:
    """Holds one series of all runs, resampled at common times.

    Args:
        at_s: the common times, in seconds after the steady phase.
        lab, sim: for each run, its value at each of these times that has one.
    """

    title: str
    unit: str
    at_s: tuple[float, ...]
    lab: Sequence[ValuesByTime]
    sim: Sequence[ValuesByTime]

    def lab_and_sim_means(self) -> list[tuple[float, float]]:
        """Return the mean of each world's runs, at each time with values in both worlds."""
        lab = aggregate_over_runs(self.lab, fmean)
        sim = aggregate_over_runs(self.sim, fmean)
        return [(lab[at_s], sim[at_s]) for at_s in lab if at_s in sim]

    @property
    def residual(self) -> float | None:
        """Return the root mean square difference of the means, in the unit of the series."""
        squares = [(sim - lab) ** 2 for lab, sim in self.lab_and_sim_means()]
        return math.sqrt(sum(squares) / len(squares)) if squares else None


@dataclass(frozen=True, slots=True)
class WorldComparison:
    """Holds all measures and series, and each world's order of links, such as "1, 2, 3"."""

    rows: tuple[ComparedMeasure, ...]
    curves: tuple[ComparedSeries, ...]
    lab_order: str
    sim_order: str


def compare_lab_with_simulator(
    lab: Sequence[ComparedRun], sim: Sequence[ComparedRun]
) -> WorldComparison:
    """Compare runs of one experiment in both worlds. Each world needs at least one run."""
    lab_measures = [_measure_run(run) for run in lab]
    sim_measures = [_measure_run(run) for run in sim]

    rows = []
    for measure in lab_measures[0]:
        title, unit, timed = measure
        lab_values = _known_values(measure, lab_measures)
        sim_values = _known_values(measure, sim_measures)
        rows.append(ComparedMeasure(title, unit, lab_values, sim_values, len(lab), len(sim), timed))

    curves = []
    for title, unit, series in COMPARED_SERIES:
        curve = _compare_series(title, unit, series, lab, sim)
        if curve.lab_and_sim_means():
            curves.append(curve)

    return WorldComparison(tuple(rows), tuple(curves), _firing_order(lab), _firing_order(sim))


def _measure_run(run: ComparedRun) -> dict[_Measure, float | None]:
    values = {}
    for link in run.verdict.links:
        title = f"link {link.link} ({link.title}) fires"
        values[_Measure(title, "s", timed=True)] = run.fired_after_s(link.link)
    for link in run.verdict.links:
        if link.link != METASTABLE_LINK:
            values[_Measure(f"link {link.link}, peak of {link.measure}", link.unit)] = link.peak
    for figure in INCIDENT_FIGURES_WITH_LATENCIES:
        values[_Measure(figure.title, figure.unit)] = figure.of(run.verdict)
    return values


def _known_values(
    measure: _Measure, runs: Sequence[Mapping[_Measure, float | None]]
) -> tuple[float, ...]:
    values = [run[measure] for run in runs]
    return tuple(value for value in values if value is not None)


def _firing_order(runs: Sequence[ComparedRun]) -> str:
    """Return the links that fire in more than half of the runs, in order of their median time."""
    medians = []
    for link in runs[0].verdict.links:
        times_s = [run.fired_after_s(link.link) for run in runs]
        firings_s = [at_s for at_s in times_s if at_s is not None]
        if 2 * len(firings_s) > len(runs):
            medians.append((median(firings_s), link.link))
    return ", ".join(str(link) for _, link in sorted(medians)) or "none"


def _compare_series(
    title: str, unit: str, series: str, lab: Sequence[ComparedRun], sim: Sequence[ComparedRun]
) -> ComparedSeries:
    """Resample a series from shortly before the fault to the end of the shortest run."""
    end_s = min(run.history.end_s - run.origin_s for run in (*lab, *sim))
    intervals = range(-STEADY_INTERVALS_SHOWN, int(end_s / RESAMPLING_INTERVAL_S))
    grid_s = tuple(index * RESAMPLING_INTERVAL_S for index in intervals)

    lab_values = tuple(_resample(run, series, grid_s) for run in lab)
    sim_values = tuple(_resample(run, series, grid_s) for run in sim)
    return ComparedSeries(title, unit, grid_s, lab_values, sim_values)


def _resample(run: ComparedRun, series: str, grid_s: Sequence[float]) -> ValuesByTime:
    """Return the mean of the series in each interval that starts at a time of the grid."""
    history = run.history
    points = total_backlog(history) if series == "log_backlog_bytes" else history.samples(series)
    origin_s = run.origin_s

    def interval_begin_s(at_s: float) -> float:
        return RESAMPLING_INTERVAL_S * math.floor((at_s - origin_s) / RESAMPLING_INTERVAL_S)

    means = {}
    for begin_s, samples in groupby(points, key=lambda point: interval_begin_s(point.at_s)):
        values = present_values(samples) if begin_s in grid_s else []
        if values:
            means[begin_s] = fmean(values)
    return means


def aggregate_over_runs(
    runs: Sequence[ValuesByTime], combine: Callable[[list[float]], float]
) -> dict[float, float]:
    """Combine the runs' values at each time at which any run has one, in order of time."""
    values_by_time = defaultdict(list)
    for run in runs:
        for at_s, value in run.items():
            values_by_time[at_s].append(value)
    return {at_s: combine(values) for at_s, values in sorted(values_by_time.items())}


def format_comparison(comparison: WorldComparison) -> Iterator[str]:
    """Yield the whole comparison as lines of text."""
    yield "measure | lab | simulator | residual"
    for row in comparison.rows:
        yield " | ".join(format_row(row))

    yield "series | lab, mean | simulator, mean | root mean square residual"
    for curve in comparison.curves:
        lab_means, sim_means = zip(*curve.lab_and_sim_means(), strict=True)
        values = (fmean(lab_means), fmean(sim_means), curve.residual)
        yield " | ".join([curve.title, *(number(value, curve.unit) for value in values)])

    yield (
        f"order in which links fire, by median: lab {comparison.lab_order}; "
        f"simulator {comparison.sim_order}: {_describe_orders(comparison)}"
    )


def summarize_comparison(comparison: WorldComparison) -> str:
    """Say how many links fire at about the same time in both worlds, and in the same order."""
    timed_rows = [row for row in comparison.rows if row.timed]
    residuals = [row.residual for row in timed_rows if row.residual is not None]
    close_count = sum(abs(residual) <= LINK_TIME_TOLERANCE_SHARE for residual in residuals)
    return (
        f"{close_count} of the {len(residuals)} links that fire in both worlds do so "
        f"within 30 % of the lab's time. Their order is {_describe_orders(comparison)}."
    )


def _describe_orders(comparison: WorldComparison) -> str:
    return "the same" if comparison.lab_order == comparison.sim_order else "NOT the same"


def key_rows(comparison: WorldComparison) -> list[tuple[str, ...]]:
    """Return a table of medians with its head: when each link fires, and the incident's figures."""
    figure_titles = {figure.title for figure in INCIDENT_FIGURES_WITH_LATENCIES}
    rows = [row for row in comparison.rows if row.timed or row.title in figure_titles]

    head = ("median", "lab", "simulator", "residual")
    return [head, *(format_row(row, with_range=False) for row in rows)]


def format_row(row: ComparedMeasure, *, with_range: bool = True) -> tuple[str, str, str, str]:
    """Return the cells of a measure: its title, its median in each world, and the residual."""
    lab = _format_median(row.lab, row.lab_n, row.unit, with_range=with_range)
    sim = _format_median(row.sim, row.sim_n, row.unit, with_range=with_range)
    return row.title, lab, sim, _format_residual(row)


def _format_median(values: Sequence[float], runs: int, unit: str, *, with_range: bool) -> str:
    """Return words such as "40 s (12 s to 95 s) in 3 of 5"."""
    if not values:
        return f"in none of {runs}"

    text = number(median(values), unit)
    if with_range and len(values) > 1:
        text += f" ({number(min(values), unit)} to {number(max(values), unit)})"
    return f"{text} in {len(values)} of {runs}"


def _format_residual(row: ComparedMeasure) -> str:
    if row.residual is None:
        return "-"

    text = f"{100 * row.residual:+.0f} %"
    if row.timed:
        text += f", {median(row.sim) - median(row.lab):+.0f} s"
        if abs(row.residual) > LINK_TIME_TOLERANCE_SHARE:
            text += ": NOT within 30 %"
    return text


def render_page(comparison: WorldComparison, facts: Sequence[str]) -> str:
    """Return the page as HTML. `facts` are sentences about the runs and the calibration."""
    return render_template(
        "simulator/worlds.html.j2",
        chart_data=None,
        answer=summarize_comparison(comparison),
        facts=facts,
        comparison=comparison,
        rows=[format_row(row) for row in comparison.rows],
        drawings=[svg_chart_context(curve) for curve in comparison.curves],
        width=CHART_WIDTH,
        height=CHART_HEIGHT,
    )


def svg_chart_context(curve: ComparedSeries) -> dict[str, Any]:
    """Lay out a line for each run of the lab, and the mean and range of the simulated runs."""
    maxima = aggregate_over_runs([*curve.lab, *curve.sim], max)
    top = max(maxima.values(), default=1.0) or 1.0

    def svg_points(points: Iterable[tuple[float, float]]) -> str:
        pairs = []
        for at_s, value in points:
            y = round(CHART_HEIGHT * (1 - value / top), 1)
            pairs.append(f"{_x_position(curve, at_s):g},{y:g}")
        return " ".join(pairs)

    # The band is a polygon, which goes right along the maxima and back along the minima.
    upper_edge = aggregate_over_runs(curve.sim, max).items()
    lower_edge = aggregate_over_runs(curve.sim, min).items()
    return {
        "title": curve.title,
        "top": number(top, curve.unit),
        "residual": number(curve.residual, curve.unit),
        "lab": [svg_points(run.items()) for run in curve.lab],
        "band": svg_points([*upper_edge, *reversed(lower_edge)]),
        "middle": svg_points(aggregate_over_runs(curve.sim, fmean).items()),
        "zero_x": _x_position(curve, 0.0),
    }


def _x_position(curve: ComparedSeries, at_s: float) -> float:
    span_s = max(curve.at_s[-1] - curve.at_s[0], 1e-9)
    return round(CHART_WIDTH * (at_s - curve.at_s[0]) / span_s, 1)
