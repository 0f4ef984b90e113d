"""Reduces a series to the points that a chart can show.

The time is cut into equal buckets. Each bucket keeps its lowest value, its highest value and its
first gap, so that peaks and missing samples remain visible.
"""

from itertools import groupby

from lab.checkers.series import Series, peak_value, present_values
from lab.history.history import Sample

TIME_BUCKETS_PER_CHART = 400
"""A chart is about 900 pixels wide, so more than 800 points would look the same."""

ChartPoints = tuple[list[float], list[float | None]]
"""The times and the values of a line, such as `([0.0, 2.0], [1.5, None])`. None is a gap."""


def downsample(
    points: Series, begin_s: float, end_s: float, buckets: int = TIME_BUCKETS_PER_CHART
) -> ChartPoints:
    """Return the points of this period in order of time, thinned out if there are too many."""
    in_period = [point for point in points if begin_s <= point.at_s <= end_s]
    if len(in_period) <= 2 * buckets:
        return round_for_chart(in_period)

    bucket_s = (end_s - begin_s) / buckets
    kept = []
    for _, bucket in groupby(in_period, key=lambda point: int((point.at_s - begin_s) / bucket_s)):
        kept += _extremes_and_gap(list(bucket))
    return round_for_chart(kept)


def round_for_chart(points: Series) -> ChartPoints:
    """Round times to 0.01 s and values to four significant figures."""
    times_s: list[float] = []
    values: list[float | None] = []
    for point in points:
        at_s = round(point.at_s, 2)
        if times_s and at_s <= times_s[-1]:  # The chart needs rising times.
            at_s = round(times_s[-1] + 0.01, 2)
        times_s.append(at_s)
        values.append(None if point.value is None else float(f"{point.value:.4g}"))
    return times_s, values


def _extremes_and_gap(bucket: Series) -> list[Sample]:
    """Return the first missing, first lowest and first highest sample, in order of time."""
    first_by_value = {point.value: point for point in reversed(bucket)}
    lowest = min(present_values(bucket), default=None)
    distinct_values = dict.fromkeys((None, lowest, peak_value(bucket)))

    kept = [first_by_value[value] for value in distinct_values if value in first_by_value]
    return sorted(kept, key=lambda point: point.at_s)
