"""Selects samples, and computes percentiles, ranges, durations and recoveries from them.

A *sample* is one value of a probe, and its *target* is what was measured, such as a node. A sample
without a value is *missing*, and stays so unless a function says otherwise. The *steady phase* is
the time before the first fault, and shows what is normal.

The sample of a *request* has its latency. Without a value, the request was skipped (not `asked`),
or it *failed*: it either `timed_out` or got an error.
"""

import math
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import groupby
from operator import attrgetter
from statistics import LinearRegression, fmean, linear_regression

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
CALM_S_MIN = 30.0
"""Chosen: a spike is stray only after this much calm. Spikes that come sooner are a pattern."""
INCLUSIVE_END_S = 1e-6
"""Adding this to the end of a period makes `samples_between` include a sample at that end."""

Series = Sequence[Sample]
"""The samples of one or more targets, in order of time."""


# Reading a series


def attempted_samples(history: History, name: str) -> list[Sample]:
    """Return the samples of a series without the requests that its probe skipped."""
    return [sample for sample in history.samples(name) if sample.asked]


def latencies_ms(history: History, name: str) -> list[Sample]:
    """Return a series of requests, in which each failed request has its probe's time-out."""
    return with_failures_as_timeouts(attempted_samples(history, name), TIMED_OUT_MS[name])


def with_timeouts_as_values(requests: Iterable[Sample], timeout_ms: float) -> list[Sample]:
    """Give timed-out requests their time-out as the latency, because they took at least as long.

    `timeout_ms` applies to a request that has not recorded its own time-out.
    """
    filled = []
    for request in requests:
        if request.timed_out:
            waited_ms = request.timeout_s * 1000 if request.timeout_s else timeout_ms
            filled.append(replace(request, value=waited_ms))
        else:
            filled.append(request)
    return filled


def with_failures_as_timeouts(requests: Iterable[Sample], timeout_ms: float) -> list[Sample]:
    """Give every failed request a time-out as its latency, so that it cannot improve a figure."""
    filled = []
    for request in with_timeouts_as_values(requests, timeout_ms):
        has_failed = request.value is None and request.asked
        filled.append(replace(request, value=timeout_ms) if has_failed else request)
    return filled


def combined_samples(history: History, name: str) -> list[Sample]:
    """Combine the targets' latest values into their sum or their maximum, as the series defines.

    There is no value until every target has been sampled. With the latest values 3, 4 and None,
    the maximum is 4, but the sum is missing.
    """
    is_sum = find_series(name).targets == "sum"
    target_count = len(history.targets(name))

    latest_by_target: dict[str, Sample] = {}
    combined = []
    for at_s, samples in groupby(history.samples(name), key=attrgetter("at_s")):
        latest_by_target |= {sample.target: sample for sample in samples}
        values = present_values(latest_by_target.values())

        all_have_values = len(values) == target_count
        all_were_sampled = len(latest_by_target) == target_count
        if is_sum and all_have_values:
            combined.append(Sample(at_s, sum(values)))
        elif not is_sum and all_were_sampled and values:
            combined.append(Sample(at_s, max(values)))
        else:
            combined.append(Sample(at_s, None, reason="a target is missing"))
    return combined


# Selecting samples


def by_target(series: Series) -> defaultdict[str, list[Sample]]:
    """Group the samples by target, sorted by name. An unknown target has an empty list."""
    target_of = attrgetter("target")
    groups = groupby(sorted(series, key=target_of), key=target_of)
    return defaultdict(list, {target: list(samples) for target, samples in groups})


def samples_between(samples: Iterable[Sample], begin_s: float, end_s: float) -> list[Sample]:
    """Return the samples from `begin_s` up to, but not including, `end_s`."""
    return [sample for sample in samples if begin_s <= sample.at_s < end_s]


def steady_samples(series: Series, times: RunTimes) -> list[Sample]:
    """Return the samples of the steady phase after the load has settled."""
    return samples_between(series, times.settled_s, times.steady_end_s)


def samples_after_steady(series: Series, times: RunTimes) -> list[Sample]:
    """Return the samples after the steady phase, up to and including the end of the run."""
    return samples_between(series, times.steady_end_s, times.end_s + INCLUSIVE_END_S)


def trailing_samples(series: Series, since_s: float, fits: Callable[[float], bool]) -> list[Sample]:
    """Return the samples after the last one that is missing or does not fit, from `since_s` on."""
    trailing = []
    for sample in reversed(series):
        if sample.at_s < since_s or sample.value is None or not fits(sample.value):
            break
        trailing.append(sample)
    return trailing[::-1]


def sliding_windows(series: Series, window_s: float) -> Iterator[Series]:
    """Yield for each sample the samples of the last `window_s` seconds, up to and including it.

    With samples at 0, 1 and 2 s and a `window_s` of 2, the windows are [0], [0, 1] and [1, 2].
    """
    times_s = [sample.at_s for sample in series]
    for last, at_s in enumerate(times_s):
        first = bisect_right(times_s, at_s - window_s)
        yield series[first : last + 1]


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


def steady_peak(series: Series, times: RunTimes) -> float:
    """Return the largest value of the steady phase, or 0 if it has no values."""
    return max(steady_values(series, times), default=0)


def steady_range(series: Series, times: RunTimes) -> SteadyRange | None:
    """Return the range of the steady phase, or None if it has too few values."""
    values = steady_values(series, times)
    if len(values) < STEADY_SAMPLES_MIN:
        return None
    return SteadyRange(low=percentile(values, 0.01), high=percentile(values, 0.99), n=len(values))


def percentile(numbers: Sequence[float], share: float) -> float:
    """Return the percentile by nearest rank. For example, 0.5 of [1, 2, 8, 9] is 2.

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
    times_s = [at_s for at_s, _ in points]
    return times_s[-1] - times_s[0] if times_s else 0.0


def fit_line(points: Sequence[tuple[float, float]]) -> LinearRegression:
    """Return the least-squares line through `timed_values`. Its slope is the change per second."""
    times_s = [at_s for at_s, _ in points]
    values = [value for _, value in points]
    return linear_regression(times_s, values)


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


def failure_streaks(requests: Series) -> list[list[Sample]]:
    """Return each run of consecutive requests that got no answer."""
    runs = groupby(requests, key=lambda request: request.value is None)
    return [list(run) for has_failed, run in runs if has_failed]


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


def streaks_above(samples: Iterable[Sample], threshold: float, sustained_s: float) -> list[Series]:
    """Return the runs of at least `sustained_s` in which every value reaches the threshold.

    With the values 1, 7, None, 9, 1 and a threshold of 5, the only streak is that of 7 and 9. So
    missing samples do not interrupt a streak, and a single sample has the length 0.
    """
    present = [sample for sample in samples if sample.value is not None]
    runs = groupby(present, key=lambda sample: (sample.value or 0) >= threshold)
    streaks = [list(run) for is_above, run in runs if is_above]
    return [streak for streak in streaks if streak[-1].at_s - streak[0].at_s >= sustained_s]


def periods_above(samples: Iterable[Sample], threshold: float, sustained_s: float) -> list[Period]:
    """Return the times of the first and the last sample of each of the `streaks_above`."""
    streaks = streaks_above(samples, threshold, sustained_s)
    return [(streak[0].at_s, streak[-1].at_s) for streak in streaks]


def first_crossing(series: Series, threshold: float, sustained_s: float) -> Sample | None:
    """Return the sample that begins the earliest of the `streaks_above` of any one target."""
    crossings = []
    for samples in by_target(series).values():
        crossings += [streak[0] for streak in streaks_above(samples, threshold, sustained_s)]
    return min(crossings, key=attrgetter("at_s"), default=None)


def recovery_time_s(series: Series, threshold: float, fired_at_s: float) -> float | None:
    """Return the time from which every target stays at or below the threshold, if there is one.

    A target whose last samples are missing has not recovered.
    """
    recoveries_s = []
    for samples in by_target(series).values():
        good = trailing_samples(samples, fired_at_s, lambda value: value <= threshold)
        recoveries_s.append(good[0].at_s if len(good) >= RECOVERY_SAMPLES else None)
    return latest_time_s(recoveries_s)


def without_spikes(series: Series, threshold: float) -> list[Sample]:
    """Drop the stretches above the threshold that follow a calm, and are shorter than a recovery.

    Otherwise one stray sample at the end of a run would undo a recovery of minutes.
    """
    kept: list[Sample] = []
    for samples in by_target(series).values():
        calm_s = 0.0
        for is_high, group in groupby(samples, lambda sample: (sample.value or 0) > threshold):
            stretch = list(group)
            is_spike = is_high and len(stretch) < RECOVERY_SAMPLES and calm_s >= CALM_S_MIN
            if not is_spike:
                kept += stretch
            calm_s = stretch[-1].at_s - stretch[0].at_s
    return sorted(kept, key=lambda sample: sample.at_s)


def latest_time_s(moments_s: Sequence[float | None]) -> float | None:
    """Return the latest moment, where None means "never". Without any moments, return None."""
    known_s = [at_s for at_s in moments_s if at_s is not None]
    return max(known_s, default=None) if len(known_s) == len(moments_s) else None
