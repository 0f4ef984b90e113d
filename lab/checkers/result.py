"""Defines a link of the cascade, and the result of its check.

A `Link` declares one step of the failure, such as "nodes become NotReady". It *fires* if that step
happened, and is *quiet* otherwise. Its check returns a `LinkResult`, which goes into verdict.json.
The *measure* of a link is its main figure, such as the age of a lease, and its *evidence* holds
further figures. A *doubt* is something other than the experiment that could explain the result.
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

# Besides a link's own figures, its evidence can have these keys, which other code acts on.
CAUSING_FAULTS = "faults"
"""The names of the faults that fired the link directly, without an earlier link."""
RANKED_CAUSES = "explained_by"
"""The numbers of the links that could have caused this one, the likeliest first."""
DOUBTED = "doubted"
"""The fields as they were measured, before a doubt made the link unknown."""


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

    link: int  # It is the `Link.number`.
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
    def causing_faults(self) -> Sequence[str]:
        return self.evidence.get(CAUSING_FAULTS) or ()

    @property
    def ranked_causes(self) -> Sequence[int] | None:
        return self.evidence.get(RANKED_CAUSES)

    @property
    def is_doubted(self) -> bool:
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
        evidence = self.evidence | {DOUBTED: measured}
        return self.model_copy(update={**changes, "evidence": evidence})

    def as_measured(self) -> Self:
        """Undo `as_doubted`. A result without a doubt stays as it is."""
        evidence = dict(self.evidence)
        measured = evidence.pop(DOUBTED, {})
        return self.model_copy(update={**measured, "evidence": evidence})


def find_result(results: Iterable[LinkResult], number: int) -> LinkResult:
    """Return the result of the link with this number, which must be among the results."""
    return next(result for result in results if result.link == number)


SampleTest = Callable[[Event, LinkResult], bool]
"""Tells whether a sample shows the failure that the link's result reports."""


def _title_and_reason(result: LinkResult, _: RunTimes) -> str:
    return f"{result.title} ({result.reason})"


@dataclass(frozen=True, slots=True, kw_only=True)
class Link:
    """Declares one link of the cascade. `links/broker_away.py` has the simplest example."""

    # What the link is called
    number: int
    title: str
    short: str
    """The title for the live view, of at most 10 characters."""
    measure: str
    """The main figure in words, such as "nodes that are not Ready"."""
    unit: str

    # How it is judged
    check: Callable[[History, RunTimes], LinkResult] | None
    """Only link 10, "does not calm down", has none. It is judged from the other links' results."""
    causes: Collection[int]
    """The numbers of the links that can cause this one."""
    needs_probe_for: str | None = None
    """A series that not every run records. In a run without its probe, the link is unmeasured."""
    sources: Sequence[str] = ()
    """The series that the check reads, beginning with that of the measure. A gap in one of them
    could hide a failure, and so makes a quiet link unknown."""
    used_samples: Callable[[History], Sequence[Sample]] | None = None
    """If the check ignores some samples of its first source, this returns the rest. The ignored
    samples then count as gaps."""

    # How a fired link is reported
    shown_by: Collection[str] = ()
    """The series or kinds of events from which the command `lab why` quotes an event as proof."""
    shown_if: Mapping[str, SampleTest] = field(default_factory=dict)
    """More series for `lab why`, each with a test for the samples that are worth quoting."""
    describe: Callable[[LinkResult, RunTimes], str] | None = _title_and_reason
    """Returns the link's clause in a run's summary. None leaves the link out of these clauses, as
    for Kafka's outage, with which the summary begins anyway."""

    def result(self, status: Status, reason: str, **fields: Any) -> LinkResult:
        return LinkResult(
            link=self.number,
            title=self.title,
            status=status,
            measure=self.measure,
            unit=self.unit,
            reason=reason,
            **fields,
        )


@dataclass(slots=True)
class Measurement:
    """Builds a link's result from the figures that it reports whatever its status is.

    A check may add to the `evidence` until then. Without figures, it calls `Link.result` instead.
    """

    link: Link
    steady: SteadyRange
    peak: float | None
    evidence: dict[str, Any]

    def rank_causes(self, links: Iterable[int]) -> None:
        """Record the links that could have caused this one, the likeliest first."""
        self.evidence[RANKED_CAUSES] = list(dict.fromkeys(links))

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
