"""Checks the limits of an experiment: kept, broken, or unknown if too many samples are missing."""

from collections.abc import Sequence
from statistics import fmean
from typing import Literal

from pydantic import Field

from lab.checkers import shippers
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.links.consul_slow import slowest_p99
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
    sliding_windows,
    steady_samples,
)
from lab.checkers.sight import describe_gaps
from lab.core.requests import LoadRequest
from lab.core.series import CONSUL_P99_SERIES, REQUEST_SERIES_HELP, SHIPPER_TOTALS_HELP, STATISTICS, TIMED_OUT_MS, split_statistic
from lab.experiments.limits import Limit, format_value, unanswered_ms
from lab.history.history import History, Sample

FAILED_WINDOW_S = 10
"""The maximum and the percentiles of `requests_failed_ratio` are taken over windows of this length, chosen to hold dozens of requests."""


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
        if self.value is None:
            return self.status
        is_unanswered = self.value >= unanswered_ms(self.series)
        return f"{self.status}, {'>' if is_unanswered else ''}{_format_measured(self.value, self)}"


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

    when = checked_period_s(limit, history, times)
    if when is None:
        return result("unknown", None, f"the {limit.during or 'steady'} phase never {'began' if limit.during else 'ended'}")
    if limit.series in SHIPPER_TOTALS_HELP and times:
        return result(*_judge_total(limit, shippers.worst_shipper_total(limit.series, history, times)))
    series, statistic = split_statistic(limit.series)
    samples = _request_samples(series, requests) if series in REQUEST_SERIES_HELP else limited_samples(series, history, times)
    points = samples_between(samples, *when)
    numbers = present_values(points)
    if not numbers:
        return result("unknown", None, f"there is no value of {series} {limit.describe_period()}")
    if series == "requests_failed_ratio":
        statistic = statistic or "mean"
        numbers = numbers if statistic == "mean" else _failed_shares(points)
    value = _worst_sample(limit, numbers) if statistic is None else _compute_statistic(numbers, statistic)
    unanswered = " (no answer)" if value >= unanswered_ms(series) else ""
    sentence = (
        f"{limit.series} was {_format_measured(value, limit)}{unanswered} {limit.describe_period()}; allowed is {limit.describe_bounds()}"
    )
    if limit.is_broken_by(value):
        first = next((point.at_s for point in points if point.value is not None and limit.is_broken_by(point.value)), None)
        when_first = "" if statistic or first is None else f"; first at {IncidentClock.from_history(history).describe(first)}"
        return result("broken", value, sentence + when_first)
    unseen = None
    if not has_enough_samples(points):
        unseen = f"{len(points) - len(numbers)} of {len(points)} samples of {series} are missing {limit.describe_period()}"
    elif times and series == CONSUL_P99_SERIES:
        unseen = describe_gaps(history, times, "agent_read_ms", when) or describe_gaps(history, times, "consul_read_ms", when)
    elif times and steady_samples(samples, times):  # A series such as container_status_ms has no samples while all is well.
        unseen = describe_gaps(history, times, series, when, samples if series in REQUEST_SERIES_HELP else None)
    return result("unknown", value, unseen) if unseen else result("kept", value, sentence)


def _judge_total(limit: Limit, total: tuple[float, bool] | None) -> tuple[Literal["kept", "broken", "unknown"], float | None, str]:
    if total is None:
        return "unknown", None, f"there is no value of {limit.series}"
    value, is_final = total
    sentence = f"{limit.series} was {'' if is_final else 'at least '}{_format_measured(value, limit)}; allowed is {limit.describe_bounds()}"
    if limit.is_broken_by(value):
        return "broken", value, sentence
    return ("kept", value, sentence) if is_final else ("unknown", value, f"{sentence}, but a shipper had not caught up")


def checked_period_s(limit: Limit, history: History, times: RunTimes | None) -> tuple[float, float] | None:
    """Return the period to check, on the run clock."""
    if times is None:
        return None
    if limit.during is not None:
        return phase_period_s(history, times, limit.during)
    begin_s = times.steady_end_s + (limit.from_s or 0.0)
    return begin_s, times.end_s if limit.to_s is None else min(times.steady_end_s + limit.to_s, times.end_s)


def limited_samples(series: str, history: History, times: RunTimes | None) -> list[Sample]:
    """Return the samples of all targets in order of time, without skipped requests."""
    if series == CONSUL_P99_SERIES:
        return slowest_p99(history, times)
    return latencies_ms(history, series) if series in TIMED_OUT_MS else attempted_samples(history, series)


def _request_samples(series: str, requests: Sequence[LoadRequest]) -> list[Sample]:
    return [Sample(event.at_s, event["value"]) for event in requests_as_samples(requests) if event["series"] == series]


def _failed_shares(requests: Sequence[Sample]) -> list[float]:
    """Return the share of failed requests in each full sliding window. A period that is shorter than a window counts as one."""
    full = (window for window in sliding_windows(requests, FAILED_WINDOW_S) if window[-1].at_s >= requests[0].at_s + FAILED_WINDOW_S)
    return [fmean(present_values(window)) for window in full] or [fmean(present_values(requests))]


def _compute_statistic(numbers: Sequence[float], statistic: str) -> float:
    share = STATISTICS[statistic]
    return fmean(numbers) if share is None else percentile(numbers, share)


def _worst_sample(limit: Limit, numbers: Sequence[float]) -> float:
    """Return the sample that breaks the limit or is closest to it."""
    low, high = min(numbers), max(numbers)
    if limit.max is None or (limit.min is not None and low < limit.min):
        return low
    return high


def _format_measured(value: float, limit: Limit | LimitResult) -> str:
    """Format a value with three digits, or with as many as it takes to tell it from the bounds."""
    bounds = [bound for bound in (limit.min, limit.max) if bound is not None and bound != value]
    for digits in range(3, 13):
        text = format_value(value, limit.series, digits)
        if all(text != format_value(bound, limit.series, digits) for bound in bounds):
            break
    return text
