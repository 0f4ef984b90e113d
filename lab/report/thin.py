"""Reduces the points of a chart. The minimum and maximum of each time bucket stay, so that peaks remain visible."""

from itertools import groupby

from lab.checkers.series import Series, peak_value, present_values
from lab.history.history import Sample

TIME_BUCKETS_PER_CHART = 400
"""A chart is about 900 pixels wide, so more than 800 points would look the same."""

ChartPoints = tuple[list[float], list[float | None]]
"""A column holds times and values. A value of None is a gap."""


def downsample(points: Series, begin_s: float, end_s: float, buckets: int = TIME_BUCKETS_PER_CHART) -> ChartPoints:
    """Keep at most two values per bucket, and one gap if a sample is missing, in order of time."""
    within = [point for point in points if begin_s <= point.at_s <= end_s]
    if len(within) <= 2 * buckets:
        return round_for_chart(within)
    width_s = (end_s - begin_s) / buckets
    grouped = groupby(within, key=lambda point: int((point.at_s - begin_s) / width_s))
    return round_for_chart([point for _, bucket in grouped for point in _min_max_and_gap_samples(list(bucket))])


def round_for_chart(points: Series) -> ChartPoints:
    """Round times to 0.01 s and values to four significant figures.

    Equal times are moved apart by 0.01 s, because the chart needs rising times.
    """
    at_s: list[float] = []
    values: list[float | None] = []
    for point in points:
        when_s = round(point.at_s, 2)
        if at_s and when_s <= at_s[-1]:
            when_s = round(at_s[-1] + 0.01, 2)
        at_s.append(when_s)
        values.append(None if point.value is None else float(f"{point.value:.4g}"))
    return at_s, values


def _min_max_and_gap_samples(bucket: Series) -> list[Sample]:
    first = {point.value: point for point in reversed(bucket)}
    wanted = dict.fromkeys((None, min(present_values(bucket), default=None), peak_value(bucket)))
    return sorted((first[value] for value in wanted if value in first), key=lambda point: point.at_s)
