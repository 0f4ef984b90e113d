"""Defines a link of the cascade, and the result of its check.

A `Link` declares one step of the failure. Its check returns a `LinkResult`, which is stored in
verdict.json. The *measure* of a link is its main figure, such as the age of a lease, and its
*evidence* holds further figures that explain the result.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal, Self

from pydantic import BaseModel, ConfigDict, Field

from lab.checkers.run_times import RunTimes
from lab.core.formatting import unwrap
from lab.history.history import Event, History, Sample

Status = Literal["fired", "quiet", "unknown", "unmeasured"]
"""A link is unknown if its measurement failed or a doubt could explain its result. It is unmeasured
if the run has no such measurement."""
DOUBTED = "doubted"
"""The evidence of a link that a doubt made unknown has the replaced fields under this key."""


def _unwrap_description(schema: dict[str, Any]) -> None:
    """Keep the line breaks of a model's docstring out of the published schema."""
    if "description" in schema:
        schema["description"] = unwrap(schema["description"])


class VerdictPart(BaseModel):
    """All data in verdict.json derives from this class."""

    model_config = ConfigDict(extra="forbid", frozen=True, json_schema_extra=_unwrap_description)


class SteadyRange(VerdictPart):
    """Holds the normal range of a measure: the 1st and 99th percentile of `n` samples of the steady
    phase.
    """

    low: float
    high: float
    n: int = Field(ge=1)


class LinkResult(VerdictPart):
    """Holds the result for one link.

    Times are seconds on the run clock, and null if the link did not fire.
    """

    link: int
    title: str
    status: Status
    measure: str = Field(description="what was measured, in words")
    steady: SteadyRange | None = Field(None, description="range of the measure in the steady phase")
    fired_at_s: float | None = None
    after: int | None = Field(None, description="the fired link that caused this one")
    lag_s: float | None = Field(None, description="seconds from `after` to this link")
    peak: float | None = Field(
        None, description="largest value of the measure after the steady phase"
    )
    unit: str
    recovered_at_s: float | None = Field(
        None,
        description="time from which on the measure stayed in its steady range; "
        "null if it did not recover before the run ended",
    )
    reason: str = Field(description="reason for the status, in one sentence")
    evidence: dict[str, Any] = Field(default_factory=dict)

    @property
    def is_doubted(self) -> bool:
        """Return whether the link is unknown because a doubt could explain its result."""
        return DOUBTED in self.evidence

    def as_doubted(self, reason: str) -> Self:
        """Return an unknown result, which keeps what was measured in its evidence."""
        changes = {
            "status": "unknown",
            "reason": reason,
            "fired_at_s": None,
            "after": None,
            "lag_s": None,
            "recovered_at_s": None,
        }
        measured = {name: getattr(self, name) for name in changes}
        return self.model_copy(update={**changes, "evidence": {**self.evidence, DOUBTED: measured}})

    def as_measured(self) -> Self:
        """Return the result as it was before any doubt."""
        evidence = dict(self.evidence)
        measured = evidence.pop(DOUBTED, {})
        return self.model_copy(update={**measured, "evidence": evidence})


def find_result(results: Iterable[LinkResult], number: int) -> LinkResult:
    """Return the result of the link with this number, which must be among the results."""
    return next(result for result in results if result.link == number)


def _title_and_reason(result: LinkResult, _: RunTimes) -> str:
    return f"{result.title} ({result.reason})"


@dataclass(frozen=True, slots=True, kw_only=True)
class Link:
    """Declares one link of the cascade.

    Args:
        number: identifies the link in experiment files, verdicts and exports.
        title: its name in verdicts and reports.
        short: its name in the live view, of at most 10 characters.
        measure: what the steady range and the peak measure, in words.
        unit: the unit of the measure.
        causes: the links that can cause it. A result's evidence `explained_by` can narrow them.
        series: a run without a probe for this series leaves the link unmeasured, which does not
            affect the verdict. It is empty if every run measures the link.
        sources: the series that must have no gaps for the link to be quiet. The first is that of
            the measure, and a run may lack the others.
        used_samples: returns the samples of the first source, if the link leaves some out.
        shown_by: the kinds of events, or the series, that `lab why` shows as proof that it fired.
        shown_if: the same for series of which only some samples are proof, with a test for those.
        check: judges a history. It is None for link 10, which is judged from the other links.
        describe: says what happened if the link fired, for the summary of a run. It is None if the
            summary begins or ends with the link.
    """

    number: int
    title: str
    short: str
    measure: str
    unit: str
    causes: Collection[int]
    series: str = ""
    sources: Sequence[str] = ()
    used_samples: Callable[[History], Sequence[Sample]] | None = None
    shown_by: Collection[str] = ()
    shown_if: Mapping[str, Callable[[Event, LinkResult], bool]] = field(default_factory=dict)
    check: Callable[[History, RunTimes], LinkResult] | None
    describe: Callable[[LinkResult, RunTimes], str] | None = _title_and_reason

    def result(self, status: Status, reason: str, **fields: Any) -> LinkResult:
        """Return a result with the link's title, measure and unit, and any further fields."""
        return LinkResult(
            link=self.number,
            title=self.title,
            status=status,
            measure=self.measure,
            unit=self.unit,
            reason=reason,
            **fields,
        )


@dataclass(frozen=True, slots=True)
class Measurement:
    """Holds the figures that a link reports whatever its status is, and makes a result of them.

    A check may add to the `evidence` until it asks for the result.
    """

    link: Link
    steady: SteadyRange
    peak: float | None
    evidence: dict[str, Any]

    def fired(self, reason: str, fired_at_s: float, recovered_at_s: float | None) -> LinkResult:
        return self._result("fired", reason, fired_at_s=fired_at_s, recovered_at_s=recovered_at_s)

    def quiet(self, reason: str) -> LinkResult:
        return self._result("quiet", reason)

    def unknown(self, reason: str) -> LinkResult:
        return self._result("unknown", reason)

    def _result(self, status: Status, reason: str, **times_s: float | None) -> LinkResult:
        return self.link.result(
            status, reason, steady=self.steady, peak=self.peak, evidence=self.evidence, **times_s
        )
