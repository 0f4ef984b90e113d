"""Judges a link that can fire for several reasons, such as "Vault down".

A *link* is one step of the cascade. It *fires* if that step happened, and is *quiet* otherwise.
Each reason is a *condition*: a threshold on one series. The condition that began first gives the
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
        summary: the description for a run's summary, with "Vault" for "it". It is optional.
        explained_by: the numbers of the links that can cause the condition, the likeliest first.
            It may be empty. If it is not given, the `Link.causes` apply.
    """

    series: Series
    threshold: float
    recovery_threshold: float
    description: str
    sustained_s: float = 0.0
    began_at_s: Callable[[Sample], float] = lambda sample: sample.at_s
    summary: str = ""
    explained_by: Sequence[int] | None = None

    def first_sample(self) -> Sample | None:
        """Return the sample that met the condition, or None if it was never met."""
        crossing = first_crossing(self.series, self.threshold, self.sustained_s)
        if crossing is None:
            return None

        # Several samples can have the same time and target, so the value is tested again.
        for sample in self.series:
            is_at_crossing = sample.at_s == crossing.at_s and sample.target == crossing.target
            if is_at_crossing and (sample.value or 0) >= self.threshold:
                return sample
        return None

    def with_peak(self, text: str) -> str:
        """Return the description or the summary with `{peak}` filled in."""
        peak = peak_value(self.series) or 0
        return text.format(peak=f"{peak:,.0f}")


@dataclass(frozen=True, slots=True)
class _MetCondition:
    condition: Condition
    began_at_s: float
    recovered_at_s: float | None


def judge_conditions(
    link: Link, conditions: Sequence[Condition], times: RunTimes, quiet_reason: str, **fields: Any
) -> LinkResult:
    """Return the result of a link that fires if any of the conditions is met.

    The `fields`, such as `peak` and `evidence`, become part of the result in either case.
    """
    all_met = []
    for condition in conditions:
        sample = condition.first_sample()
        if sample:
            over_s = recovery_time_s(condition.series, condition.recovery_threshold, sample.at_s)
            all_met.append(_MetCondition(condition, condition.began_at_s(sample), over_s))
    if not all_met:
        return link.result("quiet", quiet_reason, **fields)

    all_met.sort(key=lambda met: met.began_at_s)
    first = all_met[0].condition
    evidence = dict(fields.pop("evidence", {}))
    evidence["first_condition"] = first.with_peak(first.summary or first.description)
    if first.explained_by is not None:
        evidence["explained_by"] = list(first.explained_by)

    return link.result(
        "fired",
        "; ".join(met.condition.with_peak(met.condition.description) for met in all_met),
        fired_at_s=times.firing_time_s(all_met[0].began_at_s),
        recovered_at_s=latest_time_s([met.recovered_at_s for met in all_met]),
        evidence=evidence,
        **fields,
    )


def passed_age_at_s(age: Sample, threshold_s: float) -> float:
    """Return when an age in seconds passed the threshold, given a later sample of that age."""
    excess_s = (age.value or 0) - threshold_s
    return age.at_s - excess_s


def consecutive_failures(requests: Series) -> list[Sample]:
    """Return the number of failures in a row at each request. An answer resets it to 0."""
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
