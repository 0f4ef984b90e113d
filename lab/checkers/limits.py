"""Checks the limits of an experiment.

A *limit* is an SLO: a minimum or a maximum for one series in one period of the run, such as "the
p99 of `request_latency_ms` is at most 500 in the flood phase". It is kept or broken. If samples are
missing, the rest can still break a limit, but cannot prove that it was kept, so it is unknown.

In that example, `limit.series` is "request_latency_ms_p99", which includes the *statistic*, and
`limit.definition.name` is "request_latency_ms".
"""

from collections.abc import Sequence
from statistics import fmean
from typing import Literal, NamedTuple

from pydantic import Field

from lab.checkers.failover import UNFINISHED
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.limit_samples import samples_for_limit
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
    timed_values,
)
from lab.checkers.shippers import worst_shipper_total
from lab.checkers.sight import describe_gaps, describe_unseen_target, expected_targets
from lab.core.formatting import short_node
from lab.core.requests import LoadRequest
from lab.core.series import STATISTICS, split_statistic
from lab.experiments.limits import Limit, format_value, unanswered_ms
from lab.history.history import History

FAILED_SERIES = "requests_failed_ratio"
FAILED_WINDOW_S = 10
"""The maximum and the percentiles of `FAILED_SERIES` are taken over windows of this length.
Chosen: it holds dozens of requests."""

DIGITS_MIN = 3
DIGITS_MAX = 12
"""A value gets between these numbers of significant digits, as many as tell it from its bounds."""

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
        return f"{self.status}, {self.figure}" if self.figure else self.status


class _Observation(NamedTuple):
    """Holds the samples of one limit's period, and the run that they come from."""

    history: History
    times: RunTimes
    period_s: Period
    series_history: History  # It is `history`, except for the users' requests, which are apart.
    samples: Series


def check_limits(
    history: History, times: RunTimes | None, requests: Sequence[LoadRequest] | None
) -> list[LimitResult]:
    """Check every limit of the experiment. `times` is None if the steady phase never ended."""
    limits = history.experiment.limits
    reads_requests = any(limit.definition.origin == "requests" for limit in limits)
    request_history = requests_as_history(requests if reads_requests else None)

    results = []
    for limit in limits:
        series_history = request_history if limit.definition.origin == "requests" else history
        results.append(_check_limit(limit, history, times, series_history))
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


def judged_value(limit: Limit, samples: Series) -> float:
    """Return the value to compare with the bounds: a statistic such as the p99, or the worst."""
    values = present_values(samples)
    statistic = _statistic_of(limit)
    if not statistic:
        return _worst_value(limit, values)

    share = STATISTICS[statistic]
    if share is None:  # The mean is the only statistic that is no percentile.
        return fmean(values)
    if limit.definition.name == FAILED_SERIES:
        # Each request is 0 or 1, so a percentile needs the shares of whole windows.
        values = _failed_shares(samples)
    return percentile(values, share)


def _statistic_of(limit: Limit) -> str | None:
    series, statistic = split_statistic(limit.series)
    if series == FAILED_SERIES and not statistic:
        return "mean"  # The worst single request would always be 1 or 0.
    return statistic


def _worst_value(limit: Limit, values: Sequence[float]) -> float:
    if limit.definition.is_counter:  # A counter only rises, so its final value counts.
        return max(values)

    if limit.max is None:
        return min(values)
    if limit.min is not None and min(values) < limit.min:  # It has both bounds, and broke this one.
        return min(values)
    return max(values)


def _failed_shares(requests: Series) -> list[float]:
    """Return the share of failed requests in each full window. A shorter period is one window."""
    shares = [
        fmean(present_values(window))
        for window in sliding_windows(requests, FAILED_WINDOW_S)
        if window[-1].at_s >= requests[0].at_s + FAILED_WINDOW_S
    ]
    return shares or [fmean(present_values(requests))]


# Deciding the status


def _check_limit(
    limit: Limit, history: History, times: RunTimes | None, series_history: History
) -> LimitResult:
    period_s = checked_period_s(limit, history, times)
    if times is None or period_s is None:
        if limit.during:
            return _result(limit, "unknown", f"the {limit.during} phase never began")
        return _result(limit, "unknown", "the steady phase never ended")

    series = limit.definition
    if series.origin == "total":
        return _check_shipper_total(limit, history, times)

    as_run = _cut_to_end_of_run(limit, times)  # Its reason names the period that really passed.
    samples = samples_for_limit(series, series_history, times, period_s)
    if series.origin == "failover" and samples:
        return _check_failovers(as_run, samples)

    observed = _Observation(history, times, period_s, series_history, samples)
    if not _was_measured(limit, observed):
        reason = f"there is no value of {series.name} {as_run.describe_period()}"
        return _result(limit, "unknown", reason)
    return _check_samples(as_run, observed)


def _was_measured(limit: Limit, observed: _Observation) -> bool:
    # A counter starts at 0 even if its probe never ran, so stored samples are needed too.
    for name in _stored_series(limit):
        if samples_between(observed.series_history.samples(name), *observed.period_s):
            return bool(present_values(observed.samples))
    return False


def _check_shipper_total(limit: Limit, history: History, times: RunTimes) -> LimitResult:
    """Check a figure that exists once for each log shipper, such as its lost lines."""
    total = worst_shipper_total(limit.definition.name, history, times)
    if total is None:
        return _result(limit, "unknown", f"there is no value of {limit.series}")

    figure = _format_measured(total.value, limit)
    if not total.is_final:
        figure = f"at least {figure}"
    reason = f"{limit.series} was {figure}; allowed is {limit.describe_bounds()}"

    if limit.is_broken_by(total.value):
        return _result(limit, "broken", reason, total.value)
    if total.is_final:
        return _result(limit, "kept", reason, total.value)
    return _result(limit, "unknown", f"{reason}, but a shipper had not caught up", total.value)


def _check_failovers(limit: Limit, failovers: Series) -> LimitResult:
    value = judged_value(limit, failovers)
    reason = _describe_value(limit, value, target=None)

    unfinished = sum(failover.reason == UNFINISHED for failover in failovers)
    if not unfinished:
        return _result(limit, "broken" if limit.is_broken_by(value) else "kept", reason, value)

    # An unfinished failover takes longer than its sample says, so it can only break a maximum.
    reason += f"; {unfinished} of {len(failovers)} failovers had not finished by the end of the run"
    is_broken = limit.max is not None and value > limit.max
    return _result(limit, "broken" if is_broken else "unknown", reason, value)


def _check_samples(limit: Limit, observed: _Observation) -> LimitResult:
    value = judged_value(limit, observed.samples)
    reason = _describe_value(limit, value, _worst_target(limit, observed, value))
    gap = _find_gap(limit, observed)

    # A counter may have reached its minimum while it was not measured.
    could_reach_min = gap is not None and _is_counter_below_min(limit, value)
    if limit.is_broken_by(value) and not could_reach_min:
        breach_s = _first_breach_s(limit, observed.samples)
        if breach_s is not None:
            clock = IncidentClock.from_history(observed.history)
            reason += f"; first at {clock.describe(breach_s)}"
        return _result(limit, "broken", reason, value)

    if gap is not None:
        return _result(limit, "unknown", gap, value)
    return _result(limit, "kept", reason, value)


def _find_gap(limit: Limit, observed: _Observation) -> str | None:
    if not has_enough_samples(observed.samples):
        total = len(observed.samples)
        missing = total - len(present_values(observed.samples))
        period = limit.describe_period()
        return f"{missing} of {total} samples of {limit.definition.name} are missing {period}"
    if limit.definition.is_sparse:  # Such a series has no samples while all is well.
        return None

    # A minimum for the largest value of all nodes is kept as soon as any one node reaches it.
    needs_all_targets = limit.definition.targets != "max" or limit.max is not None
    history = observed.history
    for name in _stored_series(limit):
        stored = observed.series_history.samples(name)
        if gap := describe_gaps(history, observed.times, name, observed.period_s, stored):
            return gap

        targets = expected_targets(history, name)
        if not needs_all_targets or len(targets) <= 1:
            continue
        if gap := describe_unseen_target(history, observed.times, name, observed.period_s, targets):
            return gap
    return None


def _result(
    limit: Limit, status: LimitStatus, reason: str, value: float | None = None
) -> LimitResult:
    return LimitResult(
        name=limit.name,
        status=status,
        series=limit.series,
        value=value,
        max=limit.max,
        min=limit.min,
        reason=reason,
    )


def _is_counter_below_min(limit: Limit, value: float) -> bool:
    return limit.definition.is_counter and value < (limit.min or 0)


def _stored_series(limit: Limit) -> Sequence[str]:
    return limit.definition.sources or [limit.definition.name]


# Wording the reason


def _cut_to_end_of_run(limit: Limit, times: RunTimes) -> Limit:
    lasted_s = round(times.end_s - times.steady_end_s)
    if limit.to_s is not None and (limit.from_s or 0) < lasted_s < limit.to_s:
        return limit.model_copy(update={"to_s": lasted_s})
    return limit


def _worst_target(limit: Limit, observed: _Observation, value: float) -> str | None:
    if _statistic_of(limit) or len(observed.series_history.targets(limit.definition.name)) <= 1:
        return None
    return next(sample.target for sample in observed.samples if sample.value == value)


def _first_breach_s(limit: Limit, samples: Series) -> float | None:
    """Return the time of the first sample that broke the limit. A statistic has no such time."""
    if _statistic_of(limit):
        return None

    for at_s, value in timed_values(samples):
        # A counter is below its minimum until it has counted up, which is no breach.
        if limit.is_broken_by(value) and not _is_counter_below_min(limit, value):
            return at_s
    return None


def _describe_value(limit: Limit, value: float, target: str | None) -> str:
    figure = _format_measured(value, limit)
    if value >= unanswered_ms(limit.series):
        figure += " (no answer)"
    if target:
        figure += f" on {short_node(target)}"

    is_increase = limit.definition.is_counter and not _statistic_of(limit)
    verb = "rose by" if is_increase else "was"
    period = limit.describe_period()
    return f"{limit.series} {verb} {figure} {period}; allowed is {limit.describe_bounds()}"


def _format_measured(value: float, limit: Limit | LimitResult) -> str:
    """Format a value with enough digits to tell it from the bounds, such as 1.004 next to 1."""
    bounds = [bound for bound in (limit.min, limit.max) if bound is not None]
    other_bounds = [bound for bound in bounds if bound != value]

    for digits in range(DIGITS_MIN, DIGITS_MAX):
        text = format_value(value, limit.series, digits)
        if all(text != format_value(bound, limit.series, digits) for bound in other_bounds):
            return text
    return format_value(value, limit.series, DIGITS_MAX)
