"""Checks the limits of an experiment: kept, broken, or unknown if too many samples are missing."""

from collections.abc import Sequence
from statistics import fmean
from typing import Literal

from pydantic import Field

from lab.checkers import shippers
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.limit_samples import limited_samples
from lab.checkers.requests import phase_period_s, requests_as_samples
from lab.checkers.result import VerdictPart
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    has_enough_samples,
    percentile,
    present_values,
    samples_between,
    sliding_windows,
)
from lab.checkers.sight import describe_gaps, describe_unseen_target, expected_targets
from lab.core.formatting import short_node
from lab.core.requests import LoadRequest
from lab.core.series import STATISTICS, split_statistic
from lab.experiments.limits import Limit, format_value, unanswered_ms
from lab.history.history import History, Sample

FAILED_WINDOW_S = 10
"""The maximum and the percentiles of `requests_failed_ratio` are taken over windows of this length, chosen to hold dozens of requests."""


class LimitResult(VerdictPart):
    """Holds the result for one limit."""

    name: str
    status: Literal["kept", "broken", "unknown"]
    series: str
    value: float | None = Field(
        description="the measured value: the statistic in the name of the series, a counter's increase, or the worst sample"
    )
    max: float | None
    min: float | None
    reason: str = Field(description="reason for the status, in one sentence")

    @property
    def figure(self) -> str | None:
        """Return the value with its unit, such as `1.2 s`, or `>10 s` if there was no answer."""
        if self.value is None:
            return None
        text = _format_measured(self.value, self)
        return f">{text}" if self.value >= unanswered_ms(self.series) else text

    @property
    def bounds(self) -> str:
        """Return the bounds with their unit, such as `at most 1 %`."""
        return Limit(name=self.name, series=self.series, max=self.max, min=self.min).describe_bounds()

    @property
    def summary(self) -> str:
        """Return the status and value, such as `broken, 1.2 s`."""
        return f"{self.status}, {self.figure}" if self.figure else self.status


def check_limits(history: History, times: RunTimes | None, requests: Sequence[LoadRequest] | None) -> list[LimitResult]:
    """Check every limit of the experiment, in its order."""
    limits = history.experiment.limits
    reads_requests = any(limit.definition.origin == "requests" for limit in limits)
    of_requests = History(list(requests_as_samples(requests or ())) if reads_requests else [])
    return [_check_limit(limit, history, times, of_requests if limit.definition.origin == "requests" else history) for limit in limits]


def _check_limit(limit: Limit, history: History, times: RunTimes | None, source: History) -> LimitResult:
    """Check one limit. `source` has its samples."""

    def result(status: Literal["kept", "broken", "unknown"], value: float | None, reason: str) -> LimitResult:
        return LimitResult(name=limit.name, status=status, series=limit.series, value=value, max=limit.max, min=limit.min, reason=reason)

    series, period_s = limit.definition, checked_period_s(limit, history, times)
    if times is None or period_s is None:
        return result("unknown", None, f"the {limit.during or 'steady'} phase never {'began' if limit.during else 'ended'}")
    if series.origin == "total":
        return result(*_judge_total(limit, shippers.worst_shipper_total(series.name, history, times)))
    limit = _with_measured_period(limit, times)
    points = limited_samples(series, source, times, period_s)
    if series.origin == "failover" and points:
        return result(*_judge_failovers(limit, points))
    read = series.sources or [series.name]
    if not present_values(points) or not any(samples_between(source.samples(name), *period_s) for name in read):
        return result("unknown", None, f"there is no value of {series.name} {limit.describe_period()}")
    value, worst = measure(limit, points)
    sentence = _describe_value(limit, value, worst.target if worst and len(source.targets(series.name)) > 1 else "")
    unseen = _first_gap(limit, history, times, period_s, source)
    if not has_enough_samples(points):
        unseen = (
            f"{len(points) - len(present_values(points))} of {len(points)} samples of {series.name} are missing {limit.describe_period()}"
        )
    could_reach_min = unseen and series.is_counter and value < (limit.min or 0)
    if limit.is_broken_by(value) and not could_reach_min:
        return result("broken", value, sentence + (_describe_first_breach(limit, points, history) if worst else ""))
    return result("unknown", value, unseen) if unseen else result("kept", value, sentence)


def _with_measured_period(limit: Limit, times: RunTimes) -> Limit:
    """Return the limit with the end of the run as its `to_s`, if the run ended before that."""
    lasted_s = round(times.end_s - times.steady_end_s)
    if limit.to_s is None or not (limit.from_s or 0) < lasted_s < limit.to_s:
        return limit
    return limit.model_copy(update={"to_s": lasted_s})


def _first_gap(limit: Limit, history: History, times: RunTimes, period_s: tuple[float, float], source: History) -> str | None:
    """Say which of the limit's series was not measured, as a whole or on one of its targets."""
    series = limit.definition
    if series.is_sparse:
        return None
    one_target_suffices = series.targets == "max" and limit.max is None
    for name in series.sources or [series.name]:
        gap = describe_gaps(history, times, name, period_s, source.samples(name))
        targets = expected_targets(history, name)
        if gap is None and len(targets) > 1 and not one_target_suffices:
            gap = describe_unseen_target(history, times, name, period_s, targets)
        if gap:
            return gap
    return None


def measure(limit: Limit, points: Sequence[Sample]) -> tuple[float, Sample | None]:
    """Return the value that the limit judges, and its sample unless it is a statistic of several."""
    series, statistic = split_statistic(limit.series)
    numbers = present_values(points)
    if series == "requests_failed_ratio":
        statistic = statistic or "mean"
        numbers = numbers if statistic == "mean" else _failed_shares(points)
    if statistic:
        share = STATISTICS[statistic]
        return fmean(numbers) if share is None else percentile(numbers, share), None
    is_low_worst = limit.max is None or (limit.min is not None and min(numbers) < limit.min)
    value = min(numbers) if is_low_worst and not limit.definition.is_counter else max(numbers)
    return value, next(point for point in points if point.value == value)


def _describe_value(limit: Limit, value: float, target: str) -> str:
    """Return the value and the bounds. The target is named if the value is not that of all targets."""
    verb = "rose by" if limit.definition.is_counter and limit.series == limit.definition.name else "was"
    remarks = (" (no answer)" if value >= unanswered_ms(limit.series) else "") + (f" on {short_node(target)}" if target else "")
    return (
        f"{limit.series} {verb} {_format_measured(value, limit)}{remarks} {limit.describe_period()}; allowed is {limit.describe_bounds()}"
    )


def _describe_first_breach(limit: Limit, points: Sequence[Sample], history: History) -> str:
    """Say when the limit was first broken. A counter is below its minimum until it has counted up, which is no breach."""
    judged = (point for point in points if not limit.definition.is_counter or (point.value or 0) >= (limit.min or 0))
    first_s = next((point.at_s for point in judged if point.value is not None and limit.is_broken_by(point.value)), None)
    return "" if first_s is None else f"; first at {IncidentClock.from_history(history).describe(first_s)}"


def _judge_total(limit: Limit, total: tuple[float, bool] | None) -> tuple[Literal["kept", "broken", "unknown"], float | None, str]:
    if total is None:
        return "unknown", None, f"there is no value of {limit.series}"
    value, is_final = total
    sentence = f"{limit.series} was {'' if is_final else 'at least '}{_format_measured(value, limit)}; allowed is {limit.describe_bounds()}"
    if limit.is_broken_by(value):
        return "broken", value, sentence
    return ("kept", value, sentence) if is_final else ("unknown", value, f"{sentence}, but a shipper had not caught up")


def _judge_failovers(limit: Limit, points: Sequence[Sample]) -> tuple[Literal["kept", "broken", "unknown"], float, str]:
    """Judge the times of failovers. One that was not over at the end of the run takes longer than its sample says."""
    value, _ = measure(limit, points)
    sentence = _describe_value(limit, value, "")
    unfinished = sum(point.reason is not None for point in points)
    if not unfinished:
        return "broken" if limit.is_broken_by(value) else "kept", value, sentence
    sentence += f"; {unfinished} of {len(points)} failovers had not finished by the end of the run"
    if limit.max is not None and value > limit.max:
        return "broken", value, sentence
    return "unknown", value, sentence


def checked_period_s(limit: Limit, history: History, times: RunTimes | None) -> tuple[float, float] | None:
    """Return the period to check, on the run clock."""
    if times is None:
        return None
    if limit.during is not None:
        return phase_period_s(history, times, limit.during)
    begin_s = times.steady_end_s + (limit.from_s or 0.0)
    return begin_s, times.end_s if limit.to_s is None else min(times.steady_end_s + limit.to_s, times.end_s)


def _failed_shares(requests: Sequence[Sample]) -> list[float]:
    """Return the share of failed requests in each full sliding window. A period that is shorter than a window counts as one."""
    full = (window for window in sliding_windows(requests, FAILED_WINDOW_S) if window[-1].at_s >= requests[0].at_s + FAILED_WINDOW_S)
    return [fmean(present_values(window)) for window in full] or [fmean(present_values(requests))]


def _format_measured(value: float, limit: Limit | LimitResult) -> str:
    """Format a value with three digits, or with as many as it takes to tell it from the bounds."""
    bounds = [bound for bound in (limit.min, limit.max) if bound is not None and bound != value]
    for digits in range(3, 13):
        text = format_value(value, limit.series, digits)
        if all(text != format_value(bound, limit.series, digits) for bound in bounds):
            break
    return text
