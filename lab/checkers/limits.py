"""Checks the limits of an experiment.

A *limit* is an SLO, such as "request_latency_ms_p99 is at most 500 in the flood phase". There,
`limit.definition` describes the series `request_latency_ms`, and p99 is the *statistic*. If samples
are missing, the rest can still break a limit, but cannot prove that it was kept, so it is unknown.

The *origin* of the series selects the check. A "total" has one value for each log shipper, and a
"failover" one duration for each failover. All others have samples over time, which for "requests"
come from the load generator's file instead of the history.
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

FAILURE_RATIO_SERIES = "requests_failed_ratio"
FAILURE_WINDOW_S = 10
"""Percentiles of the failure ratio are over windows of this length, with dozens of requests."""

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
    source: History  # It has the limit's series: the users' requests, or else `history` itself.
    samples: Series


def check_limits(
    history: History, times: RunTimes | None, requests: Sequence[LoadRequest] | None
) -> list[LimitResult]:
    """Check every limit of the experiment. `times` is None if the steady phase never ended."""
    limits = history.experiment.limits
    source_by_origin: dict[str, History] = {}
    if any(limit.definition.origin == "requests" for limit in limits):
        source_by_origin["requests"] = requests_as_history(requests)

    return [
        _check_limit(limit, history, times, source_by_origin.get(limit.definition.origin, history))
        for limit in limits
    ]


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

    quantile = STATISTICS[statistic]
    if quantile is None:  # Only the mean has none.
        return fmean(values)
    if limit.definition.name == FAILURE_RATIO_SERIES:
        # Each request is 0 or 1, so a percentile needs the shares of whole windows.
        values = _failed_shares(samples)
    return percentile(values, quantile)


def _statistic_of(limit: Limit) -> str | None:
    series, statistic = split_statistic(limit.series)
    if series == FAILURE_RATIO_SERIES and not statistic:
        return "mean"  # The worst single request would always be 1 or 0.
    if limit.definition.is_counter:
        return None  # A stored run may name a statistic, but only the increase says anything.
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
        for window in sliding_windows(requests, FAILURE_WINDOW_S)
        if window[-1].at_s >= requests[0].at_s + FAILURE_WINDOW_S
    ]
    return shares or [fmean(present_values(requests))]


# Deciding the status


def _check_limit(
    limit: Limit, history: History, times: RunTimes | None, source: History
) -> LimitResult:
    period_s = checked_period_s(limit, history, times)
    if times is None or period_s is None:
        if limit.during:
            return _result(limit, "unknown", f"the {limit.during} phase never began")
        return _result(limit, "unknown", "the steady phase never ended")

    if limit.definition.origin == "total":
        return _check_shipper_total(limit, history, times)

    limit = _cut_to_end_of_run(limit, times)
    samples = samples_for_limit(limit.definition, source, times, period_s)
    if limit.definition.origin == "failover" and samples:
        return _check_failovers(limit, samples)
    return _check_samples(limit, _Observation(history, times, period_s, source, samples))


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
    if not _was_measured(limit, observed):
        reason = f"there is no value of {limit.definition.name} {limit.describe_period()}"
        return _result(limit, "unknown", reason)

    value = judged_value(limit, observed.samples)
    reason = _describe_value(limit, value, _worst_target(limit, observed, value))
    gap = _find_gap(limit, observed)

    if gap and _is_counter_below_min(limit, value):  # It may have reached its minimum in the gap.
        return _result(limit, "unknown", gap, value)
    if limit.is_broken_by(value):
        return _result(limit, "broken", reason + _describe_first_breach(limit, observed), value)
    if gap:
        return _result(limit, "unknown", gap, value)
    return _result(limit, "kept", reason, value)


def _was_measured(limit: Limit, observed: _Observation) -> bool:
    # A counter starts at 0 even if its probe never ran, so stored samples are needed too.
    stored = (observed.source.samples(name) for name in _stored_series(limit))
    has_stored_samples = any(samples_between(samples, *observed.period_s) for samples in stored)
    return has_stored_samples and bool(present_values(observed.samples))


def _find_gap(limit: Limit, observed: _Observation) -> str | None:
    """Say what is missing from the measurement, if anything."""
    if not has_enough_samples(observed.samples):
        total = len(observed.samples)
        missing = total - len(present_values(observed.samples))
        period = limit.describe_period()
        return f"{missing} of {total} samples of {limit.definition.name} are missing {period}"
    if limit.definition.is_sparse:  # Such a series has no samples while all is well.
        return None

    for name in _stored_series(limit):
        stored = observed.source.samples(name)
        pause = describe_gaps(observed.history, observed.times, name, observed.period_s, stored)
        if gap := pause or _find_unseen_target(limit, observed, name):
            return gap
    return None


def _find_unseen_target(limit: Limit, observed: _Observation, name: str) -> str | None:
    # If only the highest node counts, any one node can prove that a lower bound was reached.
    one_target_suffices = limit.definition.targets == "max" and limit.max is None
    targets = expected_targets(observed.history, name)
    if one_target_suffices or len(targets) <= 1:
        return None
    return describe_unseen_target(
        observed.history, observed.times, name, observed.period_s, targets
    )


def _is_counter_below_min(limit: Limit, value: float) -> bool:
    return limit.definition.is_counter and value < (limit.min or 0)


def _stored_series(limit: Limit) -> Sequence[str]:
    return limit.definition.sources or [limit.definition.name]


# Wording the result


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


def _cut_to_end_of_run(limit: Limit, times: RunTimes) -> Limit:
    """Shorten a period that outlasts the run, so that the reason names the time that passed."""
    lasted_s = round(times.end_s - times.steady_end_s)
    if limit.to_s is not None and (limit.from_s or 0) < lasted_s < limit.to_s:
        return limit.model_copy(update={"to_s": lasted_s})
    return limit


def _worst_target(limit: Limit, observed: _Observation, value: float) -> str | None:
    if _statistic_of(limit) or len(observed.source.targets(limit.definition.name)) <= 1:
        return None
    return next(sample.target for sample in observed.samples if sample.value == value)


def _describe_first_breach(limit: Limit, observed: _Observation) -> str:
    """Return a clause such as "; first at ...". It is empty for a statistic, which has no time."""
    if _statistic_of(limit):
        return ""

    for at_s, value in timed_values(observed.samples):
        # A counter is below its minimum until it has counted up, which is no breach.
        if limit.is_broken_by(value) and not _is_counter_below_min(limit, value):
            return f"; first at {IncidentClock.from_history(observed.history).describe(at_s)}"
    return ""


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
