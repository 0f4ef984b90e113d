"""Judges a *link*, which is one step of the cascade, that can happen in several ways.

"Vault down", for example, *fires* if no instance is active, if one is sealed, or if logins fail.
Each of these is a `Condition`: a threshold on one series. The condition that began first gives the
link its time. The link has recovered when all conditions that were met are over.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from lab.checkers.result import Link, LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import Series, first_crossing, latest_time_s, peak_value, recovery_time_s
from lab.core.reasons import ReasonCode
from lab.history.history import Event, Sample


@dataclass(frozen=True, slots=True)
class Condition:
    """Declares a threshold on a series, which fires a link when it is reached.

    Args:
        series: the samples after the steady phase.
        threshold: the condition is met at or above this value.
        recovery_threshold: the condition is over at or below this value.
        description: a clause for the link's reason, with `{peak}` for the largest value.
        sustained_s: how long the series must stay at the threshold.
        began_at_s: returns when the problem began, given the sample that met the condition.
        summary: a description that names its subject, such as "a Vault instance was sealed". A
            run's summary uses it if it is given.
        explained_by: the numbers of the links that can cause this condition, the likeliest first.
            They override the `Link.causes`.
    """

    series: Series
    threshold: float
    recovery_threshold: float
    description: str
    sustained_s: float = 0.0
    began_at_s: Callable[[Sample], float] = lambda sample: sample.at_s
    summary: str = ""
    explained_by: Sequence[int] | None = None

    def with_peak(self, text: str) -> str:
        """Return the description or the summary with `{peak}` filled in."""
        peak = peak_value(self.series) or 0
        return text.format(peak=f"{peak:,.0f}")


@dataclass(frozen=True, slots=True)
class _Breach:
    """Holds a condition that was met, when its problem began, and when it was over, if ever."""

    condition: Condition
    began_at_s: float
    recovered_at_s: float | None


def judge_conditions(
    link: Link, conditions: Sequence[Condition], times: RunTimes, quiet_reason: str, **fields: Any
) -> LinkResult:
    """Return the result of a link that fires if any of the conditions is met.

    The `fields`, such as `peak` and `evidence`, become part of the result in either case.
    """
    breaches = _find_breaches(conditions)
    if not breaches:
        return link.result("quiet", quiet_reason, **fields)

    first = breaches[0].condition
    evidence = dict(fields.pop("evidence", {}))
    evidence["first_condition"] = first.with_peak(first.summary or first.description)
    if first.explained_by is not None:
        evidence["explained_by"] = list(first.explained_by)

    clauses = [breach.condition.with_peak(breach.condition.description) for breach in breaches]
    return link.result(
        "fired",
        "; ".join(clauses),
        fired_at_s=times.firing_time_s(breaches[0].began_at_s),
        recovered_at_s=latest_time_s([breach.recovered_at_s for breach in breaches]),
        evidence=evidence,
        **fields,
    )


def _find_breaches(conditions: Sequence[Condition]) -> list[_Breach]:
    """Return the conditions that were met, in the order in which their problems began."""
    breaches = []
    for condition in conditions:
        if sample := first_crossing(condition.series, condition.threshold, condition.sustained_s):
            over_s = recovery_time_s(condition.series, condition.recovery_threshold, sample.at_s)
            breaches.append(_Breach(condition, condition.began_at_s(sample), over_s))
    return sorted(breaches, key=lambda breach: breach.began_at_s)


def passed_age_at_s(age: Sample, threshold_s: float) -> float:
    """Return when an age passed the threshold. An age of 20 s at 100 s passed 15 s at 95 s."""
    excess_s = (age.value or 0) - threshold_s
    return age.at_s - excess_s


def consecutive_failures(requests: Series) -> list[Sample]:
    """Return the failures in a row at each request. Latencies of None, None, 8 give 1, 2, 0."""
    streaks = []
    failures = 0
    for request in requests:
        if request.asked:
            failures = failures + 1 if request.value is None else 0
            streaks.append(Sample(request.at_s, float(failures)))
    return streaks


def is_unanswered(sample: Event, _: LinkResult) -> bool:
    """Return whether a request was sent and got no answer. The signature fits `Link.shown_if`."""
    return sample["value"] is None and sample.reason_code != ReasonCode.NOT_ASKED
