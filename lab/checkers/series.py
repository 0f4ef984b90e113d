"""Selects samples, and computes percentiles, ranges, durations and recoveries from them.

A *sample* is one value of a probe, and its *target* is what was measured, such as a node. A sample
without a value is *missing*. It stays missing here, and never counts as zero or as healthy. The
*steady phase* is the time before the first fault, and shows what is normal.
"""

import math
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import groupby
from operator import attrgetter
from statistics import fmean, linear_regression
from typing import NamedTuple

from lab.checkers.periods import Period
from lab.checkers.result import SteadyRange
from lab.checkers.run_times import RunTimes
from lab.core.series import TIMED_OUT_MS, find_series
from lab.history.history import History, Sample

STEADY_SAMPLES_MIN = 5
"""A steady range needs this many samples. With fewer, one outlier has too much weight."""
MISSING_SHARE_MAX = 0.5
"""With a larger share of missing samples, a series cannot prove that all was well."""
RECOVERY_SAMPLES = 3
"""A recovery needs this many good samples. One may be chance, and more would miss a late one."""
INCLUSIVE_END_S = 1e-6
"""Adding this to the end of a period makes `samples_between` include a sample at that end."""

Series = Sequence[Sample]
"""The samples of one or more targets, in order of time."""


class Crossing(NamedTuple):
    """Says when a series reached a threshold, and on which target."""

    at_s: float
    target: str


class Line(NamedTuple):
    """Holds a linear trend: its change per second, and its value at the run clock's zero."""

    slope: float
    intercept: float


# Reading a series


def attempted_samples(history: History, name: str) -> list[Sample]:
    """Return the samples of a series without the requests that its probe skipped."""
    return [sample for sample in history.samples(name) if sample.asked]


def latencies_ms(history: History, name: str) -> list[Sample]:
    """Return a series of requests, in which one without an answer has its probe's time-out."""
    requests = attempted_samples(history, name)
    return with_timeouts_as_values(requests, TIMED_OUT_MS[name], include_failures=True)


def with_timeouts_as_values(
    points: Iterable[Sample], timeout_ms: float, *, include_failures: bool = False
) -> list[Sample]:
    """Give timed-out requests their time-out as the value, because they took at least as long.

    Args:
        points: the requests, with their latencies in ms.
        timeout_ms: the probe's time-out, for a sample that does not have its own.
        include_failures: also give the time-out to requests that failed at once, so that failures
            cannot improve a latency figure.
    """
    requests = []
    for request in points:
        if request.timed_out:
            waited_ms = request.timeout_s * 1000 if request.timeout_s else timeout_ms
            requests.append(replace(request, value=waited_ms))
        elif include_failures and request.value is None and request.asked:
            requests.append(replace(request, value=timeout_ms))
        else:
            requests.append(request)
    return requests


def combined_samples(history: History, name: str) -> list[Sample]:
    """Combine the targets' latest values into their sum or their maximum, as the series defines.

    A sum needs a value from every target. A maximum needs a sample from every target, but these
    samples may be missing, except for one.
    """
    is_sum = find_series(name).targets == "sum"
    target_count = len(history.targets(name))

    latest_by_target: dict[str, Sample] = {}
    combined = []
    for at_s, samples in groupby(history.samples(name), key=attrgetter("at_s")):
        latest_by_target |= {sample.target: sample for sample in samples}
        values = present_values(latest_by_target.values())

        value = None
        if is_sum and len(values) == target_count:
            value = sum(values)
        elif not is_sum and len(latest_by_target) == target_count:
            value = max(values, default=None)
        # The reason applies only if the value is None.
        combined.append(Sample(at_s, value, reason="a target is missing"))
    return combined


# Selecting samples


def by_target(series: Series) -> defaultdict[str, list[Sample]]:
    """Group the samples by target, sorted by name. An unknown target has an empty list."""
    target_of = attrgetter("target")
    groups = groupby(sorted(series, key=target_of), key=target_of)
    return defaultdict(list, {target: list(samples) for target, samples in groups})


def samples_between(points: Iterable[Sample], begin_s: float, end_s: float) -> list[Sample]:
    """Return the samples from `begin_s` up to, but without, `end_s`."""
    return [sample for sample in points if begin_s <= sample.at_s < end_s]


def steady_samples(series: Series, times: RunTimes) -> list[Sample]:
    """Return the samples of the steady phase after the load has settled."""
    return samples_between(series, times.settled_s, times.steady_end_s)


def samples_after_steady(series: Series, times: RunTimes) -> list[Sample]:
    """Return the samples after the steady phase, up to and including the end of the run."""
    return samples_between(series, times.steady_end_s, times.end_s + INCLUSIVE_END_S)


def trailing_samples(series: Series, since_s: float, fits: Callable[[float], bool]) -> list[Sample]:
    """Return the unbroken run of last samples, from `since_s` on, whose values all fit."""
    trailing = []
    for sample in reversed(series):
        if sample.at_s < since_s or sample.value is None or not fits(sample.value):
            break
        trailing.append(sample)
    return trailing[::-1]


def sliding_windows(series: Series, window_s: float) -> Iterator[Series]:
    """Yield for each sample the samples of the last `window_s` seconds, up to and including it."""
    times_s = [sample.at_s for sample in series]
    for end, at_s in enumerate(times_s, start=1):
        yield series[bisect_right(times_s, at_s - window_s) : end]


# Summarizing values


def present_values(series: Iterable[Sample]) -> list[float]:
    """Return the values of all samples that are not missing."""
    return [sample.value for sample in series if sample.value is not None]


def timed_values(series: Iterable[Sample]) -> list[tuple[float, float]]:
    """Return the time and the value of all samples that are not missing."""
    return [(sample.at_s, sample.value) for sample in series if sample.value is not None]


def steady_values(series: Series, times: RunTimes) -> list[float]:
    """Return the values of the steady phase that are not missing."""
    return present_values(steady_samples(series, times))


def steady_mean(series: Series, times: RunTimes) -> float:
    """Return the mean of the steady phase, or 0 if it has no values."""
    return fmean(steady_values(series, times) or [0.0])


def steady_range(series: Series, times: RunTimes) -> SteadyRange | None:
    """Return the range of the steady phase, or None if it has too few values."""
    values = steady_values(series, times)
    if len(values) < STEADY_SAMPLES_MIN:
        return None
    return SteadyRange(low=percentile(values, 0.01), high=percentile(values, 0.99), n=len(values))


def percentile(numbers: Sequence[float], share: float) -> float:
    """Return the percentile by nearest rank, which is always a measured value.

    Raises:
        ValueError: there are no numbers, or the share is outside (0, 1].
    """
    if not numbers or not 0 < share <= 1:
        raise ValueError(f"percentile {share} of {len(numbers)} numbers")
    return sorted(numbers)[math.ceil(share * len(numbers)) - 1]


def series_percentile(series: Series, share: float) -> float | None:
    """Return the `percentile` of a series, or None if all its samples are missing."""
    values = present_values(series)
    return percentile(values, share) if values else None


def peak_value(series: Series) -> float | None:
    """Return the largest value, or None if all samples are missing."""
    return max(present_values(series), default=None)


def peak_after_steady(series: Series, times: RunTimes) -> float | None:
    """Return the largest value after the steady phase, if there is any."""
    return peak_value(samples_after_steady(series, times))


def covered_time_s(points: Sequence[tuple[float, float]]) -> float:
    """Return the time from the first to the last of the `timed_values`, or 0 if there are none."""
    return points[-1][0] - points[0][0] if points else 0.0


def fit_line(points: Sequence[tuple[float, float]]) -> Line:
    """Return the least-squares line through `timed_values`."""
    times_s = [at_s for at_s, _ in points]
    values = [value for _, value in points]
    return Line(*linear_regression(times_s, values))


def has_enough_samples(series: Series) -> bool:
    """Return whether there are samples, and at most `MISSING_SHARE_MAX` of them are missing."""
    return bool(series) and len(present_values(series)) >= (1 - MISSING_SHARE_MAX) * len(series)


# Deriving one series from another


def failing_share(
    requests: Series, window_s: float, requests_min: int, failures_min: int
) -> list[Sample]:
    """Return at each request the share of failures in the last `window_s` seconds.

    The share is 0 if the window has fewer than `requests_min` requests or `failures_min` failures.
    """
    shares = []
    for window in sliding_windows(requests, window_s):
        failures = sum(request.value is None for request in window)
        is_significant = failures >= failures_min and len(window) >= requests_min
        shares.append(Sample(window[-1].at_s, failures / len(window) if is_significant else 0.0))
    return shares


def seconds_since_good_value(
    series: Series, is_good: Callable[[float | None], bool]
) -> list[Sample]:
    """Return at each sample the seconds since the last good value, or since the first sample."""
    ages = []
    last_good_s = None
    for sample in series:
        if last_good_s is None or is_good(sample.value):
            last_good_s = sample.at_s
        ages.append(Sample(sample.at_s, sample.at_s - last_good_s))
    return ages


# Finding onsets and recoveries


def periods_above(samples: Iterable[Sample], threshold: float, sustained_s: float) -> list[Period]:
    """Return the periods of at least `sustained_s` in which every value reaches the threshold.

    A period lasts from its first to its last sample, so with `sustained_s` 0, one sample is enough.
    Missing samples do not interrupt a period.
    """
    periods = []
    for is_above, group in groupby(timed_values(samples), key=lambda point: point[1] >= threshold):
        if is_above:
            times_s = [at_s for at_s, _ in group]
            if times_s[-1] - times_s[0] >= sustained_s:
                periods.append((times_s[0], times_s[-1]))
    return periods


def first_crossing(series: Series, threshold: float, sustained_s: float) -> Crossing | None:
    """Return the first time at which a target reached the threshold for `sustained_s`, if any."""
    crossings = []
    for target, samples in by_target(series).items():
        for begin_s, _ in periods_above(samples, threshold, sustained_s):
            crossings.append(Crossing(begin_s, target))
    return min(crossings, default=None)


def recovery_time_s(series: Series, threshold: float, fired_at_s: float) -> float | None:
    """Return the time from which every target stays at or below the threshold, if there is one.

    A target whose last samples are missing has not recovered.
    """
    recoveries_s = []
    for samples in by_target(series).values():
        good = trailing_samples(samples, fired_at_s, lambda value: value <= threshold)
        recoveries_s.append(good[0].at_s if len(good) >= RECOVERY_SAMPLES else None)
    return latest_time_s(recoveries_s)


def latest_time_s(moments_s: Sequence[float | None]) -> float | None:
    """Return the latest moment. It is None if there are no moments, or if one is None (never)."""
    if None in moments_s:
        return None
    return max((at_s for at_s in moments_s if at_s is not None), default=None)
