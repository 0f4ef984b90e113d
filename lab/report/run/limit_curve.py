"""Lays out a limit for the overview: its figure over time, and its bound.

A *limit* is a user's bound on a figure of a series, such as the p99 of Consul's reads. The verdict
has one value for the whole checked period. The curve computes the same figure for short windows,
which shows when the figure came near its bound.
"""

from dataclasses import replace
from itertools import groupby

from lab.checkers.limit_samples import samples_for_limit
from lab.checkers.limits import LimitResult, checked_period_s, judged_value
from lab.checkers.run_times import RunTimes
from lab.checkers.series import Series, peak_value, present_values
from lab.core.series_types import SeriesUnit
from lab.experiments.limits import Limit, format_value
from lab.history.history import History, Sample
from lab.report.run.chain import TimeAxis
from lab.report.run.curves import Curve, ThresholdLine, latency_curve, linear_curve

WINDOW_PERCENT = 2
"""A window covers this much of the axis, which is a few seconds in most runs."""


def limit_curve(
    limit: Limit, result: LimitResult, history: History, times: RunTimes | None, time: TimeAxis
) -> Curve | None:
    """Return the curve of a judged limit, or None if the limit has no samples."""
    if times is None:
        return None
    period_s = checked_period_s(limit, history, times)
    if period_s is None:
        return None

    samples = samples_for_limit(limit.definition, history, times, period_s)
    if limit.definition.is_counter:
        _, end_s = period_s
        points = _counter_corners(samples, end_s)
    else:
        points = _figure_per_window(limit, samples, time)
    if not present_values(points):
        return None

    shows_minimum = _shows_minimum(limit, result)
    bound = (limit.min if shows_minimum else limit.max) or 0.0
    threshold = ThresholdLine(bound, f"limit {format_value(bound, limit.series)}")

    unit = limit.definition.unit
    if unit == SeriesUnit.MS:
        curve = latency_curve(points, time, threshold, steady_ms=None)
    else:
        top = max(peak_value(points) or 0, bound)
        curve = linear_curve(points, time, "ink", unit, top, threshold)

    # A kept limit is never red, although its figure may pass the bound in some windows.
    if result.status != "broken":
        return replace(curve, red_side=None)
    return replace(curve, red_side="below" if shows_minimum else "above")


def _shows_minimum(limit: Limit, result: LimitResult) -> bool:
    """Return whether to draw the lower bound: it is the only bound, or the figure fell below it."""
    if limit.max is None:
        return True
    return limit.min is not None and result.value is not None and result.value < limit.min


def _figure_per_window(limit: Limit, samples: Series, time: TimeAxis) -> list[Sample]:
    points = []
    for _, group in groupby(samples, lambda sample: time.percent_at(sample.at_s) // WINDOW_PERCENT):
        window = list(group)
        figure = judged_value(limit, window) if present_values(window) else None
        points.append(Sample(window[-1].at_s, figure))
    return points


def _counter_corners(totals: Series, end_s: float) -> list[Sample]:
    """Return the corners of a counter's curve, which stays level until the counter rises."""
    changes = [next(equal) for _, equal in groupby(totals, key=lambda total: total.value)]
    ends_s = [change.at_s for change in changes[1:]] + [end_s]

    corners = []
    for change, until_s in zip(changes, ends_s, strict=True):
        corners += [Sample(change.at_s, change.value), Sample(until_s, change.value)]
    return corners
