"""Lays out a limit for the overview: its figure over time, and its bound."""

from dataclasses import replace
from itertools import groupby

from lab.checkers.limit_samples import limited_samples
from lab.checkers.limits import LimitResult, checked_period_s, measure
from lab.checkers.run_times import RunTimes
from lab.checkers.series import Series, peak_value, present_values
from lab.core.series_types import Unit
from lab.experiments.limits import Limit, format_value
from lab.history.history import History, Sample
from lab.report.run.chain import TimeAxis
from lab.report.run.curves import Curve, latency_curve, linear_curve

STEP_PERCENT = 2
"""The figure is computed for each such share of the axis, which is a few seconds in most runs."""


def limit_curve(limit: Limit, result: LimitResult, history: History, times: RunTimes | None, time: TimeAxis) -> Curve | None:
    """Return the curve, if the limit has samples. A kept limit is never red, although its figure may pass the bound for a while."""
    if times is None or (period_s := checked_period_s(limit, history, times)) is None:
        return None
    samples = limited_samples(limit.definition, history, times, period_s)
    is_minimum = limit.max is None or (limit.min is not None and result.value is not None and result.value < limit.min)
    if limit.definition.is_counter:
        points = _as_steps(samples, period_s[1])
    else:
        steps = (list(step) for _, step in groupby(samples, key=lambda sample: time.percent_at(sample.at_s) // STEP_PERCENT))
        points = [Sample(step[-1].at_s, measure(limit, step)[0] if present_values(step) else None) for step in steps]
    if not present_values(points):
        return None
    bound, unit = (limit.min if is_minimum else limit.max) or 0.0, limit.definition.unit
    threshold = (bound, f"limit {format_value(bound, limit.series)}")
    if unit == Unit.MS:
        curve = latency_curve(points, time, threshold, None)
    else:
        curve = linear_curve(points, time, "ink", unit, max(peak_value(points) or 0, bound), threshold)
    if result.status != "broken":
        return replace(curve, red_side=None)
    return replace(curve, red_side="below" if is_minimum else "above")


def _as_steps(totals: Series, end_s: float) -> list[Sample]:
    """Return the corners of a counter's curve, which stays level until the counter rises."""
    levels = [next(same) for _, same in groupby(totals, key=lambda total: total.value)]
    ends_s = [*(level.at_s for level in levels[1:]), end_s]
    return [Sample(at_s, level.value) for level, until_s in zip(levels, ends_s, strict=True) for at_s in (level.at_s, until_s)]
