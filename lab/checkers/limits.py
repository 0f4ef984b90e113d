"""Checks the limits of an experiment: kept, broken, or unknown if too many samples are missing."""

import math
from collections.abc import Sequence
from statistics import fmean
from typing import Literal

from pydantic import Field

from lab.checkers import shippers
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.requests import phase_period_s, requests_as_samples
from lab.checkers.result import VerdictPart
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    attempted_samples,
    has_enough_samples,
    latencies_ms,
    percentile,
    present_values,
    samples_between,
    steady_samples,
)
from lab.checkers.sight import describe_gaps
from lab.core.formatting import number
from lab.core.requests import LoadRequest
from lab.core.series import REQUEST_SERIES_HELP, SHIPPER_TOTALS_HELP, STATISTICS, TIMED_OUT_MS, split_statistic, unit_of
from lab.experiments.limits import Limit
from lab.history.history import History, Sample


class LimitResult(VerdictPart):
    """Holds the result for one limit."""

    name: str
    status: Literal["kept", "broken", "unknown"]
    series: str
    value: float | None = Field(description="the measured value: the statistic in the name of the series, otherwise the worst sample")
    max: float | None
    min: float | None
    reason: str = Field(description="reason for the status, in one sentence")

    @property
    def summary(self) -> str:
        """Return the status and value, such as `broken, 1.2 s`."""
        return self.status if self.value is None else f"{self.status}, {number(self.value, unit_of(split_statistic(self.series)[0])[0])}"


def check_limits(history: History, times: RunTimes | None, requests: Sequence[LoadRequest] | None) -> list[LimitResult]:
    """Check every limit of the experiment, in its order."""
    limits = map(Limit.model_validate, history.header["experiment"].get("limits", ()))
    return [_check_limit(limit, history, times, requests or ()) for limit in limits]


def unknown_reasons(results: Sequence[LimitResult]) -> list[str]:
    """Return one sentence for each unknown limit."""
    return [f"the limit {result.name} is unknown: {result.reason}" for result in results if result.status == "unknown"]


def broken_reasons(results: Sequence[LimitResult]) -> list[str]:
    """Return one sentence for each broken limit."""
    return [f"the limit {result.name} was broken: {result.reason}" for result in results if result.status == "broken"]


def _check_limit(limit: Limit, history: History, times: RunTimes | None, requests: Sequence[LoadRequest]) -> LimitResult:
    def result(status: Literal["kept", "broken", "unknown"], value: float | None, reason: str) -> LimitResult:
        return LimitResult(name=limit.name, status=status, series=limit.series, value=value, max=limit.max, min=limit.min, reason=reason)

    when = _checked_period_s(limit, history, times)
    if when is None:
        return result("unknown", None, f"the {limit.during or 'steady'} phase never {'began' if limit.during else 'ended'}")
    if limit.series in SHIPPER_TOTALS_HELP and times:
        return result(*_judge_total(limit, shippers.worst_shipper_total(limit.series, history, times)))
    series, statistic = split_statistic(limit.series)
    samples = _samples_to_check(series, history, requests)
    points = samples_between(samples, *when)
    numbers = present_values(points)
    if not numbers:
        return result("unknown", None, f"there is no value of {series} {_describe_period(limit)}")
    if series == "requests_failed_ratio":
        statistic = "mean"
    value = _worst_sample(limit, numbers) if statistic is None else _compute_statistic(numbers, statistic)
    unanswered = " (no answer)" if value >= TIMED_OUT_MS.get(series, math.inf) else ""
    sentence = f"{limit.series} was {value:g}{unanswered} {_describe_period(limit)}; allowed is {_describe_bounds(limit)}"
    if _breaks_limit(limit, value):
        first = next((point.at_s for point in points if point.value is not None and _breaks_limit(limit, point.value)), None)
        when_first = "" if statistic or first is None else f"; first at {IncidentClock.from_history(history).describe(first)}"
        return result("broken", value, sentence + when_first)
    unseen = None
    if not has_enough_samples(points):
        unseen = f"{len(points) - len(numbers)} of {len(points)} samples of {series} are missing {_describe_period(limit)}"
    elif times and steady_samples(samples, times):  # A series such as container_status_ms has no samples while all is well.
        unseen = describe_gaps(history, times, series, when, samples if series in REQUEST_SERIES_HELP else None)
    return result("unknown", value, unseen) if unseen else result("kept", value, sentence)


def _judge_total(limit: Limit, total: tuple[float, bool] | None) -> tuple[Literal["kept", "broken", "unknown"], float | None, str]:
    if total is None:
        return "unknown", None, f"there is no value of {limit.series}"
    value, is_final = total
    sentence = f"{limit.series} was {'' if is_final else 'at least '}{value:.12g}; allowed is {_describe_bounds(limit)}"
    if _breaks_limit(limit, value):
        return "broken", value, sentence
    return ("kept", value, sentence) if is_final else ("unknown", value, f"{sentence}, but a shipper had not caught up")


def _checked_period_s(limit: Limit, history: History, times: RunTimes | None) -> tuple[float, float] | None:
    """Return the period to check, on the run clock."""
    if times is None:
        return None
    if limit.during is not None:
        return phase_period_s(history, times, limit.during)
    begin_s = times.steady_end_s + (limit.from_s or 0.0)
    return begin_s, times.end_s if limit.to_s is None else min(times.steady_end_s + limit.to_s, times.end_s)


def _samples_to_check(series: str, history: History, requests: Sequence[LoadRequest]) -> list[Sample]:
    """Return the samples of all targets in order of time, without skipped requests."""
    if series in REQUEST_SERIES_HELP:
        return [Sample(event.at_s, event["value"]) for event in requests_as_samples(requests) if event["series"] == series]
    return latencies_ms(history, series) if series in TIMED_OUT_MS else attempted_samples(history, series)


def _compute_statistic(numbers: Sequence[float], statistic: str) -> float:
    share = STATISTICS[statistic]
    return fmean(numbers) if share is None else percentile(numbers, share)


def _worst_sample(limit: Limit, numbers: Sequence[float]) -> float:
    """Return the sample that breaks the limit or is closest to it."""
    low, high = min(numbers), max(numbers)
    if limit.max is None or (limit.min is not None and low < limit.min):
        return low
    return high


def _breaks_limit(limit: Limit, value: float) -> bool:
    return (limit.max is not None and value > limit.max) or (limit.min is not None and value < limit.min)


def _describe_bounds(limit: Limit) -> str:
    most, least = f"at most {limit.max:g}" if limit.max is not None else "", f"at least {limit.min:g}" if limit.min is not None else ""
    return " and ".join(filter(None, (least, most)))


def _describe_period(limit: Limit) -> str:
    if limit.during is not None:
        return f"in the {limit.during} phase"
    if limit.from_s is None and limit.to_s is None:
        return "after the steady phase"
    end = "the end" if limit.to_s is None else f"{limit.to_s:g} s"
    return f"from {limit.from_s or 0:g} s to {end} after the steady phase"
