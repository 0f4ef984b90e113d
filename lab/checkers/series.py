"""Computes percentiles, ranges, durations and recovery from samples. Missing samples stay missing."""

import math
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import accumulate, groupby, takewhile
from operator import attrgetter

from lab.checkers.result import SteadyRange
from lab.checkers.run_times import RunTimes
from lab.core.series import TIMED_OUT_MS, find_series
from lab.history.history import History, Sample

STEADY_SAMPLES_MIN = 5
"""A steady range needs this many samples; with fewer, one outlier has too much weight."""

MISSING_SHARE_MAX = 0.5
"""A link can be called quiet only if at most this share of its samples after the steady phase is missing."""

RECOVERY_SAMPLES = 3
"""A recovery needs this many good samples at the end. A single one may be chance, and more would miss a late recovery."""


_TARGET_OF_SAMPLE = attrgetter("target")


Series = Sequence[Sample]
"""A series holds the samples of one or more targets, in order of time."""


def attempted_samples(history: History, name: str) -> list[Sample]:
    """Return the samples of a series without the requests that its probe skipped."""
    return [point for point in history.samples(name) if point.asked]


def by_target(series: Series) -> defaultdict[str, list[Sample]]:
    """Group the samples by target, sorted by name. An unknown target has an empty list."""
    return defaultdict(list, {name: list(points) for name, points in groupby(sorted(series, key=_TARGET_OF_SAMPLE), key=_TARGET_OF_SAMPLE)})


def combined_samples(history: History, name: str) -> list[Sample]:
    """Return the sum or the largest of the targets' latest values, as the table of series says. A sum is missing while any value is."""
    is_sum, targets = find_series(name).targets == "sum", history.targets(name)
    newest: dict[str, Sample] = {}
    combined = []
    for at_s, points in groupby(history.samples(name), key=attrgetter("at_s")):
        newest |= {point.target: point for point in points}
        present = present_values(newest.values())
        is_known = len(present) == len(targets) if is_sum else bool(present) and len(newest) == len(targets)
        combined.append(Sample(at_s, (sum if is_sum else max)(present) if is_known else None, "a target is missing"))
    return combined


def with_timeouts_as_values(points: Iterable[Sample], timeout_ms: float, *, refused: bool = False) -> list[Sample]:
    """Give timed-out samples their time-out as the value, because they took at least as long.

    Args:
        points: latencies in ms.
        timeout_ms: the probe's time-out, if the sample does not have it.
        refused: also give the time-out to requests that failed at once, so that failures cannot improve a latency figure.
    """

    def counted(point: Sample) -> Sample:
        if point.timed_out:
            return replace(point, value=point.timeout_s * 1000 if point.timeout_s else timeout_ms)
        return replace(point, value=timeout_ms) if refused and point.value is None and point.asked else point

    return list(map(counted, points))


def latencies_ms(history: History, name: str) -> list[Sample]:
    """Return the latencies of a series in ms; a request without an answer counts with the time-out of its probe."""
    return with_timeouts_as_values(attempted_samples(history, name), TIMED_OUT_MS[name], refused=True)


def samples_between(points: Iterable[Sample], begin_s: float, end_s: float) -> list[Sample]:
    """Return the samples with begin_s <= at_s < end_s."""
    return [point for point in points if begin_s <= point.at_s < end_s]


def steady_samples(series: Series, times: RunTimes) -> list[Sample]:
    """Return the samples of the steady phase after the load has settled."""
    return samples_between(series, times.settled_s, times.steady_end_s)


def samples_after_steady(series: Series, times: RunTimes) -> list[Sample]:
    """Return the samples after the steady phase, up to the end of the run."""
    return samples_between(series, times.steady_end_s, times.end_s + 1e-6)


def present_values(series: Iterable[Sample]) -> list[float]:
    """Return the values of all samples that are not missing."""
    return [point.value for point in series if point.value is not None]


def steady_values(series: Series, times: RunTimes) -> list[float]:
    """Return the values of the steady phase that are not missing."""
    return present_values(steady_samples(series, times))


def timed_values(series: Iterable[Sample]) -> list[tuple[float, float]]:
    """Return the time and value of all samples that are not missing."""
    return [(point.at_s, point.value) for point in series if point.value is not None]


def series_percentile(series: Series, share: float) -> float | None:
    """Return the `percentile` of the values that are not missing, or None if there are none."""
    return percentile(numbers, share) if (numbers := present_values(series)) else None


def steady_range(series: Series, times: RunTimes) -> SteadyRange | None:
    """Return the range in the steady phase, or None if it has fewer than `STEADY_SAMPLES_MIN` values."""
    numbers = steady_values(series, times)
    if len(numbers) < STEADY_SAMPLES_MIN:
        return None
    return SteadyRange(low=percentile(numbers, 0.01), high=percentile(numbers, 0.99), n=len(numbers))


def percentile(numbers: Sequence[float], share: float) -> float:
    """Return the percentile by nearest rank, which is always a measured value.

    Raises:
        ValueError: no numbers, or a share outside (0, 1].
    """
    if not numbers or not 0 < share <= 1:
        raise ValueError(f"percentile {share} of {len(numbers)} numbers")
    return sorted(numbers)[math.ceil(share * len(numbers)) - 1]


def peak_value(series: Series) -> float | None:
    """Return the largest value, or None if all are missing."""
    return max(present_values(series), default=None)


def has_enough_samples(series: Series) -> bool:
    """Return whether there are samples and at most `MISSING_SHARE_MAX` of them are missing."""
    return bool(series) and len(present_values(series)) >= (1 - MISSING_SHARE_MAX) * len(series)


def periods_above(points: Iterable[Sample], bound: float, sustained_s: float) -> list[tuple[float, float]]:
    """Return the periods (first, last) of at least `sustained_s` in which every present value reaches `bound`.

    Missing samples are ignored. With `sustained_s` 0, one sample is enough.
    """
    present = (point for point in points if point.value is not None)
    rows = (list(row) for reached, row in groupby(present, key=lambda point: (point.value or 0) >= bound) if reached)
    return [(row[0].at_s, row[-1].at_s) for row in rows if row[-1].at_s - row[0].at_s >= sustained_s]


def sliding_windows(series: Series, window_s: float) -> Iterator[Series]:
    """Yield for each sample the samples of the last `window_s` seconds up to it."""
    times_s = [point.at_s for point in series]
    for end, at_s in enumerate(times_s, 1):
        yield series[bisect_right(times_s, at_s - window_s) : end]


def failing_share(answers: Series, window_s: float, window_n: int, failed_n: int) -> list[Sample]:
    """Return the share of failed requests in the last `window_s` seconds, at each sample.

    Args:
        answers: samples in order of time.
        window_s: length of the window, in seconds.
        window_n: minimum number of samples; with fewer the share is 0.
        failed_n: minimum number of failures; with fewer the share is 0.
    """

    def share(window: Series) -> float:
        failed = sum(answer.value is None for answer in window)
        return failed / len(window) if failed >= failed_n and len(window) >= window_n else 0.0

    return [Sample(window[-1].at_s, share(window)) for window in sliding_windows(answers, window_s)]


def seconds_since_good_value(series: Series, is_good: Callable[[float | None], bool]) -> list[Sample]:
    """Return for each sample the seconds since the last good value, or since the first sample."""
    last_good: Iterable[Sample] = accumulate(series, lambda good, point: point if is_good(point.value) else good)
    return [Sample(point.at_s, point.at_s - good.at_s) for point, good in zip(series, last_good, strict=True)]


def first_target_to_reach(series: Series, bound: float, sustained_s: float) -> tuple[float, str] | None:
    """Return the time and name of the first target that reached `bound` for `sustained_s`, or None if none did."""
    onsets = [(at_s, target) for target, points in by_target(series).items() for at_s, _ in periods_above(points, bound, sustained_s)]
    return min(onsets, default=None)


def recovery_time_s(series: Series, bound: float, fired_at_s: float) -> float | None:
    """Return the time from which every target stays at or below `bound`, or None if that never happens.

    A target whose last samples are missing has not recovered.
    """
    tails = (trailing_samples(points, fired_at_s, lambda value: value <= bound) for points in by_target(series).values())
    return latest_time_s([good[0].at_s if len(good) >= RECOVERY_SAMPLES else None for good in tails])


def trailing_samples(series: Series, since_s: float, fits: Callable[[float], bool]) -> list[Sample]:
    """Return the samples at the end, from `since_s` on, whose values are all present and fit."""
    return list(takewhile(lambda point: point.at_s >= since_s and point.value is not None and fits(point.value), reversed(series)))[::-1]


def latest_time_s(moments: Sequence[float | None]) -> float | None:
    """Return the latest of these moments, or None if the list is empty or contains None."""
    return None if None in moments else max((at_s for at_s in moments if at_s is not None), default=None)
