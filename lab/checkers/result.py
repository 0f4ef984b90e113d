"""Defines a link of the chain and the result of its check."""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

from pydantic import BaseModel, ConfigDict, Field

from lab.checkers.run_times import RunTimes
from lab.history.history import Event, History, Sample

Status = Literal["fired", "quiet", "unknown", "unmeasured"]
"""A link is unknown if its measurement failed or a doubt could explain it, and unmeasured if the run has no such measurement."""
DOUBTED = "doubted"
"""The evidence of a link has this key if a doubt made it unknown. The value has the fields that the doubt replaced."""


class VerdictPart(BaseModel):
    """All data in verdict.json derives from this class."""

    model_config = ConfigDict(extra="forbid", frozen=True)


class SteadyRange(VerdictPart):
    """Holds the normal range of a measure: the 1st and 99th percentile of `n` samples of the steady phase."""

    low: float
    high: float
    n: int = Field(ge=1)


class LinkResult(VerdictPart):
    """Holds the result for one link. Times are seconds on the run clock, and null if the link did not fire."""

    link: int
    title: str
    status: Status
    measure: str = Field(description="what was measured, in words")
    steady: SteadyRange | None = Field(None, description="range of the measure in the steady phase")
    fired_at_s: float | None = None
    after: int | None = Field(None, description="the fired link that caused this one")
    lag_s: float | None = Field(None, description="seconds from `after` to this link")
    peak: float | None = Field(None, description="largest value of the measure after the steady phase")
    unit: str
    recovered_at_s: float | None = Field(
        None, description="time from which on the measure stayed in its steady range; null if it did not recover before the run ended"
    )
    reason: str = Field(description="reason for the status, in one sentence")
    evidence: dict[str, Any] = Field(default_factory=dict)

    @property
    def is_doubted(self) -> bool:
        """Return whether the link is unknown because a doubt could explain its result."""
        return DOUBTED in self.evidence

    def as_doubted(self, reason: str) -> "LinkResult":
        """Return an unknown result, which keeps what was measured in its evidence."""
        changes = {"status": "unknown", "reason": reason, "fired_at_s": None, "after": None, "lag_s": None, "recovered_at_s": None}
        measured = {name: getattr(self, name) for name in changes}
        return self.model_copy(update={**changes, "evidence": {**self.evidence, DOUBTED: measured}})

    def as_measured(self) -> "LinkResult":
        """Return the result as it was before any doubt."""
        evidence = dict(self.evidence)
        measured = evidence.pop(DOUBTED, {})
        return self.model_copy(update={**measured, "evidence": evidence})


@dataclass(frozen=True, slots=True, kw_only=True)
class Link:
    """Declares one link of the chain.

    Args:
        number: in experiment files, verdicts and exports.
        title: in verdicts and reports.
        short: in the live view, at most 10 characters.
        measure, unit: of the steady range and the peak.
        causes: numbers of the links that can cause it. The evidence `explained_by` of a result can narrow them down.
        series: without any sample of it, the run did not measure the link, which does not affect the verdict; "" if every run measures it.
        sources: series that must have no gaps for the link to be quiet. The first is that of its measure; a run may lack the others.
        used_samples: returns the samples of the first source that the link uses, if it leaves some out.
        shown_by: kinds of events, or series, that show that it fired.
        shown_if: the same by series, if only some of the samples show it.
        check: judges a history; None for link 10, which is judged from the others.
        describe: what happened if it fired, for the summary of a run; None if the summary begins or ends with it.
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
    describe: Callable[[LinkResult, RunTimes], str] | None = lambda result, _: f"{result.title} ({result.reason})"

    def result(self, status: Status, reason: str, **fields: Any) -> LinkResult:
        """Return a result with the title, measure and unit of the link."""
        return LinkResult(link=self.number, title=self.title, status=status, measure=self.measure, unit=self.unit, reason=reason, **fields)
