"""Measures whether the backlog of logs still grows at the end of a run, although Kafka is back."""

from statistics import linear_regression

from lab.checkers.run_times import RunTimes
from lab.checkers.series import Series, has_enough_samples, samples_between, timed_values

WATCHED_S_MIN = 15.0
"""The trend needs this many seconds of samples. A shorter period can lie between two flushes of a shipper."""


def backlog_growth_bytes_per_s(backlog: Series, times: RunTimes, normal_bytes: float) -> float | None:
    """Return how fast the backlog grew in the second half of the time after the last fault and the flood phase.

    The first half is left out, because a shipper may still pause between retries. The result is 0 if the backlog shrank or grew by no
    more than `normal_bytes`, and None if it is above that size and was not watched for long enough.
    """
    calm_from_s = max(times.from_release_s, times.flood_end_s or 0.0)
    samples = samples_between(backlog, (calm_from_s + times.end_s) / 2, times.end_s)
    points = timed_values(samples)
    if not has_enough_samples(samples) or (watched_s := points[-1][0] - points[0][0]) < WATCHED_S_MIN:
        latest = timed_values(samples_between(backlog, times.end_s - WATCHED_S_MIN, times.end_s))
        return 0.0 if latest and latest[-1][1] <= normal_bytes else None
    slope = linear_regression([at_s for at_s, _ in points], [size for _, size in points]).slope
    return round(slope, 1) if slope * watched_s > normal_bytes else 0.0
