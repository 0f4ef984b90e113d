"""Judges links with several conditions. The first condition met fires the link; it recovers when all of them are over."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from lab.checkers.result import Link, LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import Series, first_target_to_reach, latest_time_s, peak_value, recovery_time_s
from lab.core.reasons import ReasonCode
from lab.history.history import Event, Sample


@dataclass(frozen=True, slots=True)
class Condition:
    """A threshold on a series fires a link when it is reached.

    Args:
        series: samples after the steady phase.
        bound: the condition is met at or above this threshold.
        calm: the condition is over at or below this value.
        description: description, with `{peak}` for the largest value.
        sustained_s: minimum duration in seconds.
        began_at_s: returns when the problem began, given the sample that met the condition. By default it began at that sample.
        summary: the description for the summary of the run, if it must name its subject there.
        explained_by: the links that can cause this condition, the likeliest first; None for all causes of the link.
    """

    series: Series
    bound: float
    calm: float
    description: str
    sustained_s: float = 0.0
    began_at_s: Callable[[Sample], float] = lambda sample: sample.at_s
    summary: str = ""
    explained_by: Sequence[int] | None = None

    def first_sample(self) -> Sample | None:
        """Return the sample that met the condition, or None if it was never met."""
        reached = first_target_to_reach(self.series, self.bound, self.sustained_s)
        return next((point for point in self.series if (point.at_s, point.target) == reached and (point.value or 0) >= self.bound), None)

    def fill_in(self, text: str) -> str:
        """Return the description or the summary with its figure."""
        return text.format(peak=f"{peak_value(self.series) or 0:,.0f}")


def judge_conditions(link: Link, conditions: Sequence[Condition], times: RunTimes, calm: str, **fields: Any) -> LinkResult:
    """Return the result, with these `fields`, of a link that fires when one of `conditions` is met. `calm` is the reason if none is."""
    met = [(sample, condition) for condition in conditions if (sample := condition.first_sample())]
    if not met:
        return link.result("quiet", calm, **fields)
    met.sort(key=lambda pair: pair[1].began_at_s(pair[0]))
    first_sample, first = met[0]
    fired_at_s = round(max(first.began_at_s(first_sample), times.steady_end_s), 4)
    back_s = latest_time_s([recovery_time_s(condition.series, condition.calm, sample.at_s) for sample, condition in met])
    reason = "; ".join(condition.fill_in(condition.description) for _, condition in met)
    evidence = fields.setdefault("evidence", {})
    evidence["first_condition"] = first.fill_in(first.summary or first.description)
    if first.explained_by is not None:
        evidence["explained_by"] = list(first.explained_by)
    return link.result("fired", reason, fired_at_s=fired_at_s, recovered_at_s=back_s, **fields)


def passed_age_at_s(age: Sample, threshold_s: float) -> float:
    """Return when an age in seconds, which `age` measured later, passed the threshold."""
    return age.at_s - ((age.value or 0) - threshold_s)


def consecutive_failures(points: Series) -> list[Sample]:
    """Return the number of consecutive failures at each request, which is 0 if the request was answered."""
    counted: list[Sample] = []
    failures = 0
    for point in points:
        if point.asked:
            failures = failures + 1 if point.value is None else 0
            counted.append(Sample(point.at_s, float(failures)))
    return counted


def is_unanswered(sample: Event, _: LinkResult) -> bool:
    """Return whether the sample is a request that got no answer. The signature fits `Link.shown_if`."""
    return sample["value"] is None and sample.reason_code != ReasonCode.NOT_ASKED
