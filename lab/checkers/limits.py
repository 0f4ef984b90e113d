"""Checks the limits of an experiment.

A *limit* is an SLO: a minimum or a maximum for one series in one period of the run. It is kept or
broken. If samples are missing, what was seen can still break a limit, but cannot keep it, so the
limit is then unknown.

The samples come from a history that is called the `source` here. It is the run's own history, or,
for a limit on the users' requests, one that is made from these requests. A sample's *target* is
what was measured, such as a node. `times` is None if the steady phase never ended.
"""

from collections.abc import Sequence
from statistics import fmean
from typing import Literal, NamedTuple

from pydantic import Field

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.limit_samples import limited_samples
from lab.checkers.periods import Period
from lab.checkers.requests import phase_period_s, requests_as_history
from lab.checkers.result import VerdictPart
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    Series,
    has_enough_samples,
    percentile,
    present_values,
    samples_between,
    sliding_windows,
)
from lab.checkers.shippers import worst_shipper_total
from lab.checkers.sight import describe_gaps, describe_unseen_target, expected_targets
from lab.core.formatting import short_node
from lab.core.requests import LoadRequest
from lab.core.series import STATISTICS, split_statistic
from lab.experiments.limits import Limit, format_value, unanswered_ms
from lab.history.history import History, Sample

FAILED_WINDOW_S = 10
"""The maximum and the percentiles of `requests_failed_ratio` are taken over windows of this length.
Chosen: it holds dozens of requests."""

DIGITS_MAX = 12

LimitStatus = Literal["kept", "broken", "unknown"]


class LimitResult(VerdictPart):
    """Holds the result for one limit."""

    name: str
    status: LimitStatus
    series: str
    value: float | None = Field(
        description="the measured value: the statistic in the name of the series, "
        "a counter's increase, or the worst sample"
    )
    max: float | None
    min: float | None
    reason: str = Field(description="reason for the status, in one sentence")

    @property
    def figure(self) -> str | None:
        """Return the value with its unit, such as "1.2 s", or ">10 s" if there was no answer."""
        if self.value is None:
            return None
        text = _format_measured(self.value, self)
        return f">{text}" if self.value >= unanswered_ms(self.series) else text

    @property
    def bounds(self) -> str:
        """Return the bounds with their unit, such as "at most 1 %"."""
        limit = Limit(name=self.name, series=self.series, max=self.max, min=self.min)
        return limit.describe_bounds()

    @property
    def summary(self) -> str:
        """Return the status and the value, such as "broken, 1.2 s"."""
        return f"{self.status}, {self.figure}" if self.figure else self.status


class _Judgement(NamedTuple):
    status: LimitStatus
    value: float | None
    reason: str


def check_limits(
    history: History, times: RunTimes | None, requests: Sequence[LoadRequest] | None
) -> list[LimitResult]:
    """Check every limit of the experiment, in its order."""
    limits = history.experiment.limits
    reads_requests = any(limit.definition.origin == "requests" for limit in limits)
    request_history = requests_as_history(requests if reads_requests else None)

    results = []
    for limit in limits:
        source = request_history if limit.definition.origin == "requests" else history
        judgement = _judge_limit(limit, history, times, source)
        result = LimitResult(
            name=limit.name,
            status=judgement.status,
            series=limit.series,
            value=judgement.value,
            max=limit.max,
            min=limit.min,
            reason=judgement.reason,
        )
        results.append(result)
    return results


def checked_period_s(limit: Limit, history: History, times: RunTimes | None) -> Period | None:
    """Return the period that the limit applies to, or None if the run never reached it."""
    if times is None:
        return None
    if limit.during is not None:
        return phase_period_s(history, times, limit.during)

    begin_s = times.steady_end_s + (limit.from_s or 0.0)
    if limit.to_s is None:
        return begin_s, times.end_s
    return begin_s, min(times.steady_end_s + limit.to_s, times.end_s)


def _judge_limit(
    limit: Limit, history: History, times: RunTimes | None, source: History
) -> _Judgement:
    period_s = checked_period_s(limit, history, times)
    if times is None or period_s is None:
        if limit.during:
            return _Judgement("unknown", None, f"the {limit.during} phase never began")
        return _Judgement("unknown", None, "the steady phase never ended")

    series = limit.definition
    if series.origin == "total":
        return _judge_total(limit, history, times)

    limit = _cut_to_end_of_run(limit, times)
    samples = limited_samples(series, source, times, period_s)
    if series.origin == "failover" and samples:
        return _judge_failovers(limit, samples)

    if not present_values(samples) or not _was_sampled(limit, source, period_s):
        reason = f"there is no value of {series.name} {limit.describe_period()}"
        return _Judgement("unknown", None, reason)

    gap = _describe_missing_samples(limit, samples)
    gap = gap or _describe_first_gap(limit, history, times, period_s, source)
    return _judge_samples(limit, samples, gap, history, source)


def _judge_samples(
    limit: Limit, samples: Series, gap: str | None, history: History, source: History
) -> _Judgement:
    """Judge the samples. `gap` is a sentence about those that are missing, if any are."""
    value, worst_sample = measure_limit(limit, samples)
    has_several_targets = len(source.targets(limit.definition.name)) > 1
    target = worst_sample.target if worst_sample and has_several_targets else None
    reason = _describe_value(limit, value, target)

    # A counter may have reached its minimum while it was not measured.
    could_reach_min = gap is not None and _is_counter_below_min(limit, value)
    if limit.is_broken_by(value) and not could_reach_min:
        breach_s = _first_breach_s(limit, samples) if worst_sample else None
        if breach_s is not None:
            reason += f"; first at {IncidentClock.from_history(history).describe(breach_s)}"
        return _Judgement("broken", value, reason)

    if gap is not None:
        return _Judgement("unknown", value, gap)
    return _Judgement("kept", value, reason)


def _judge_total(limit: Limit, history: History, times: RunTimes) -> _Judgement:
    """Judge a figure that exists once for each shipper, such as its lost lines."""
    total = worst_shipper_total(limit.definition.name, history, times)
    if total is None:
        return _Judgement("unknown", None, f"there is no value of {limit.series}")

    figure = _format_measured(total.value, limit)
    if not total.is_final:
        figure = f"at least {figure}"
    reason = f"{limit.series} was {figure}; allowed is {limit.describe_bounds()}"

    if limit.is_broken_by(total.value):
        return _Judgement("broken", total.value, reason)
    if total.is_final:
        return _Judgement("kept", total.value, reason)
    return _Judgement("unknown", total.value, f"{reason}, but a shipper had not caught up")


def _judge_failovers(limit: Limit, failovers: Series) -> _Judgement:
    """Judge the durations of failovers. The sample of an unfinished failover has a reason."""
    value, _ = measure_limit(limit, failovers)
    reason = _describe_value(limit, value, target=None)

    unfinished = sum(failover.reason is not None for failover in failovers)
    if not unfinished:
        return _Judgement("broken" if limit.is_broken_by(value) else "kept", value, reason)

    # An unfinished failover takes longer than its sample says, so it can only break a maximum.
    reason += f"; {unfinished} of {len(failovers)} failovers had not finished by the end of the run"
    if limit.max is not None and value > limit.max:
        return _Judgement("broken", value, reason)
    return _Judgement("unknown", value, reason)


def measure_limit(limit: Limit, points: Sequence[Sample]) -> tuple[float, Sample | None]:
    """Return the value that the limit judges, and the sample that has it.

    That is the worst sample. If the limit names a statistic, such as the p99, there is no sample.
    """
    series, statistic = split_statistic(limit.series)
    values = present_values(points)

    # Each request is 0 or 1, so any statistic but the mean needs the shares of windows.
    if series == "requests_failed_ratio":
        statistic = statistic or "mean"
        if statistic != "mean":
            values = _failed_shares(points)

    if statistic:
        share = STATISTICS[statistic]
        value = fmean(values) if share is None else percentile(values, share)
        return value, None

    # The lowest sample is the worst if it breaks the minimum, or if there is no maximum. A counter
    # only rises, so its highest sample counts in either case.
    is_below_min = limit.min is not None and min(values) < limit.min
    is_lowest_worst = (limit.max is None or is_below_min) and not limit.definition.is_counter
    value = min(values) if is_lowest_worst else max(values)
    return value, next(sample for sample in points if sample.value == value)


def _failed_shares(requests: Series) -> list[float]:
    """Return the share of failed requests in each full window. A shorter period is one window."""
    shares = [
        fmean(present_values(window))
        for window in sliding_windows(requests, FAILED_WINDOW_S)
        if window[-1].at_s >= requests[0].at_s + FAILED_WINDOW_S
    ]
    return shares or [fmean(present_values(requests))]


def _cut_to_end_of_run(limit: Limit, times: RunTimes) -> Limit:
    """Return the limit with the end of the run as its `to_s`, if the run ended before that."""
    lasted_s = round(times.end_s - times.steady_end_s)
    if limit.to_s is not None and (limit.from_s or 0) < lasted_s < limit.to_s:
        return limit.model_copy(update={"to_s": lasted_s})
    return limit


def _stored_series(limit: Limit) -> Sequence[str]:
    return limit.definition.sources or [limit.definition.name]


def _was_sampled(limit: Limit, source: History, period_s: Period) -> bool:
    return any(samples_between(source.samples(name), *period_s) for name in _stored_series(limit))


def _describe_missing_samples(limit: Limit, samples: Series) -> str | None:
    if has_enough_samples(samples):
        return None

    missing = len(samples) - len(present_values(samples))
    name = limit.definition.name
    return f"{missing} of {len(samples)} samples of {name} are missing {limit.describe_period()}"


def _describe_first_gap(
    limit: Limit, history: History, times: RunTimes, period_s: Period, source: History
) -> str | None:
    """Say which of the limit's series was not measured, as a whole or on one of its targets."""
    if limit.definition.is_sparse:  # Such a series has no samples while all is well.
        return None

    # If the largest of the targets has only a minimum, any one target can prove that it was kept.
    one_target_suffices = limit.definition.targets == "max" and limit.max is None
    for name in _stored_series(limit):
        gap = describe_gaps(history, times, name, period_s, source.samples(name))
        targets = expected_targets(history, name)
        if gap is None and len(targets) > 1 and not one_target_suffices:
            gap = describe_unseen_target(history, times, name, period_s, targets)
        if gap:
            return gap
    return None


def _first_breach_s(limit: Limit, samples: Series) -> float | None:
    for sample in samples:
        if sample.value is None:
            continue
        # A counter is below its minimum until it has counted up, which is no breach.
        if limit.is_broken_by(sample.value) and not _is_counter_below_min(limit, sample.value):
            return sample.at_s
    return None


def _is_counter_below_min(limit: Limit, value: float) -> bool:
    return limit.definition.is_counter and value < (limit.min or 0)


def _describe_value(limit: Limit, value: float, target: str | None) -> str:
    figure = _format_measured(value, limit)
    if value >= unanswered_ms(limit.series):
        figure += " (no answer)"
    if target:
        figure += f" on {short_node(target)}"

    is_increase = limit.definition.is_counter and limit.series == limit.definition.name
    verb = "rose by" if is_increase else "was"
    period = limit.describe_period()
    return f"{limit.series} {verb} {figure} {period}; allowed is {limit.describe_bounds()}"


def _format_measured(value: float, limit: Limit | LimitResult) -> str:
    """Format a value with three digits, or with as many as it takes to tell it from the bounds."""
    bounds = [bound for bound in (limit.min, limit.max) if bound is not None]
    different_bounds = [bound for bound in bounds if bound != value]

    for digits in range(3, DIGITS_MAX + 1):
        text = format_value(value, limit.series, digits)
        if all(text != format_value(bound, limit.series, digits) for bound in different_bounds):
            break
    return text
