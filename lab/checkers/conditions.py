"""Judges a *link*, which is one step of the cascade, that can happen in several ways.

"Vault down", for example, *fires* if no instance is active, if one is sealed, or if logins fail.
Each of these is a `Condition`: a threshold on one series. The condition that began first gives the
link its time. The link has recovered when all conditions that were met are over. The functions at
the end help a link to declare its conditions and its report.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.checkers.result import RANKED_CAUSES, Link, LinkResult, SteadyRange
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
        description: a clause for the link's reason, such as "it was up to {peak} s old".
        summary: replaces the description in a run's summary, where "it" would be unclear.
        sustained_s: how long the series must stay at the threshold.
        find_onset_s: returns when the problem began, given the sample that met the condition.
        explained_by: the numbers of the links that can cause this condition, the likeliest first.
            They override the `Link.causes`.
    """

    series: Series
    threshold: float
    recovery_threshold: float
    description: str
    sustained_s: float = 0.0
    find_onset_s: Callable[[Sample], float] = lambda sample: sample.at_s
    summary: str = ""
    explained_by: Sequence[int] | None = None

    def describe(self) -> str:
        return self._with_peak(self.description)

    def summarize(self) -> str:
        return self._with_peak(self.summary or self.description)

    def _with_peak(self, text: str) -> str:
        return text.format(peak=f"{peak_value(self.series) or 0:,.0f}")


@dataclass(frozen=True, slots=True)
class _Breach:
    condition: Condition
    began_at_s: float
    recovered_at_s: float | None


def judge_conditions(
    link: Link,
    conditions: Sequence[Condition],
    times: RunTimes,
    quiet_reason: str,
    *,
    steady: SteadyRange | None = None,
    peak: float | None = None,
    evidence: Mapping[str, Any] | None = None,
) -> LinkResult:
    """Return the result of a link that fires if any condition is met, with the given figures."""
    evidence = dict(evidence or {})
    breaches = _find_breaches(conditions)
    if not breaches:
        return link.result("quiet", quiet_reason, steady=steady, peak=peak, evidence=evidence)

    first = breaches[0]
    evidence["first_condition"] = first.condition.summarize()
    if first.condition.explained_by is not None:
        evidence[RANKED_CAUSES] = list(first.condition.explained_by)

    return link.result(
        "fired",
        "; ".join(breach.condition.describe() for breach in breaches),
        fired_at_s=times.firing_time_s(first.began_at_s),
        recovered_at_s=latest_time_s([breach.recovered_at_s for breach in breaches]),
        steady=steady,
        peak=peak,
        evidence=evidence,
    )


def _find_breaches(conditions: Sequence[Condition]) -> list[_Breach]:
    breaches = []
    for condition in conditions:
        if sample := first_crossing(condition.series, condition.threshold, condition.sustained_s):
            over_s = recovery_time_s(condition.series, condition.recovery_threshold, sample.at_s)
            breaches.append(_Breach(condition, condition.find_onset_s(sample), over_s))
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


def describe_first_condition(result: LinkResult, _: RunTimes) -> str:
    """Return the summary of the condition that began first. The signature fits `Link.describe`."""
    return str(result.evidence.get("first_condition", result.reason))


def is_unanswered(request: Event, _: LinkResult) -> bool:
    """Return whether a request was sent and got no answer. The signature fits `Link.shown_if`."""
    return request["value"] is None and request.reason_code != ReasonCode.NOT_ASKED
