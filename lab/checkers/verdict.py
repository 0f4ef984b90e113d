"""Defines the verdict of a run, as it is stored in verdict.json."""

import json
from typing import Any, Literal

from pydantic import Field

from lab.checkers.blast_radius import BlastRadius
from lab.checkers.claims import Claims
from lab.checkers.doubts.run import Answer
from lab.checkers.limits import LimitResult
from lab.checkers.links.table import LINKS
from lab.checkers.machine import LabCost
from lab.checkers.neighbour import NeighbourVerdict
from lab.checkers.pool import Pool
from lab.checkers.quota import QuotaResult
from lab.checkers.recovery import Recovery
from lab.checkers.requests import RequestSummary
from lab.checkers.result import LinkResult, VerdictPart
from lab.checkers.shippers import Logs, ShipperResult
from lab.checkers.time_lapse import Backlog
from lab.experiments.neighbour import ExpectedState

RunStatus = Literal["completed", "aborted", "interrupted"]


class ExpectedVerdict(VerdictPart):
    """Holds the result that the experiment expects."""

    verdict: Literal["held", "deviated"]
    links: list[int]
    neighbour: ExpectedState = "unasked"
    backlog_may_grow: bool = Field(True, exclude_if=bool, description="missing unless a growing backlog of logs fails the run")
    limits_only: bool = Field(False, exclude_if=lambda is_set: not is_set, description="missing unless the limits alone decide the verdict")


class DoubtResult(VerdictPart):
    """Holds something other than the experiment that could explain the result. docs/reference/verdict.md lists the names."""

    name: str
    reason: str
    failure_periods_s: list[tuple[float, float]] = Field(
        default_factory=list, exclude_if=lambda found: not found, description="periods in which it could explain failures"
    )
    quiet_periods_s: list[tuple[float, float]] = Field(
        default_factory=list, exclude_if=lambda found: not found, description="periods in which it could explain quiet links or kept limits"
    )
    links: list[int] = Field(default_factory=list, exclude_if=lambda found: not found, description="the links that it made unknown")
    limits: list[str] = Field(default_factory=list, exclude_if=lambda found: not found, description="the limits that it made unknown")


class Metastable(VerdictPart):
    """Says whether the failure outlasted its cause. `verdict` is null if that is unknown."""

    verdict: bool | None
    reason: str
    judged_at_s: float | None = None
    recovered_at_s: float | None = Field(
        None, description="time when all links from 3 on had recovered; null if they did not before the run ended"
    )


class Evidence(VerdictPart):
    """Holds the figures behind the verdict."""

    claims: Claims | None
    strict_order: bool = Field(description="the links also fired in the order of their numbers")
    out_of_order: list[str]
    pool: Pool | None = Field(None, description="recovery of the gossip pool after agents were killed; null if none were")
    neighbour: NeighbourVerdict | None = Field(None, description="verdict on the second cluster; null if there was none")
    blast_radius: BlastRadius | None = Field(
        None, exclude_if=lambda found: found is None, description="pods that stopped answering; only in runs with several clusters"
    )


class Verdict(VerdictPart):
    """Holds the verdict of one run. Times are seconds on the run clock."""

    schema_version: Literal[1] = 1
    experiment: str
    status: RunStatus
    verdict: Answer
    expected: ExpectedVerdict
    as_expected: bool = Field(
        description="true if the run completed without doubts, verdict, links, their order and the neighbour are as expected, "
        "no limit was broken, and the backlog did not keep growing if that is forbidden"
    )
    expectation_unknown: bool = Field(
        False,
        exclude_if=lambda is_set: not is_set,
        description="missing unless the verdict is the expected one, and only doubts keep the run from being as expected",
    )
    reasons: list[str]
    doubts: list[DoubtResult] = Field(
        default_factory=list, exclude_if=lambda found: not found, description="the reasons that are doubts; missing if there are none"
    )
    warnings: list[str]
    links: list[LinkResult]
    limits: list[LimitResult] = Field(
        default_factory=list, exclude_if=lambda found: not found, description="the experiment's limits; missing if it has none"
    )
    metastable: Metastable
    recovery: Recovery | None = Field(
        None, exclude_if=lambda found: found is None, description="missing unless the run has a runbook, was held, or ended early"
    )
    backlog: Backlog | None = Field(
        None, exclude_if=lambda found: found is None, description="missing unless the experiment has workload.backlog_s"
    )
    quota: QuotaResult | None = Field(None, exclude_if=lambda found: found is None, description="missing unless Kafka had a quota")
    logs: Logs | None
    shippers: list[ShipperResult] = Field(
        default_factory=list, exclude_if=lambda found: not found, description="shippers that were measured from outside; missing if none"
    )
    requests: RequestSummary | None
    fidelity: Any = Field(description="how the lab differs from the real system, from the first event of the run")
    lab: LabCost
    evidence: Evidence

    def to_json(self) -> str:
        """Return the text of verdict.json."""
        return json.dumps(self.model_dump(mode="json"), indent=2, ensure_ascii=False) + "\n"

    @classmethod
    def from_json(cls, text: str) -> "Verdict":
        """Parse the output of `to_json`.

        Raises:
            pydantic.ValidationError: the text is not a verdict.
        """
        return cls.model_validate_json(text)

    @property
    def is_inconclusive(self) -> bool:
        """Return whether the run cannot tell if the platform behaves as expected, so that it has to be repeated."""
        if any(limit.status == "broken" for limit in self.limits):
            return False
        return self.verdict == "unknown" or self.expectation_unknown

    def as_measured(self) -> "Verdict":
        """Return a copy whose links are as they were before any doubt."""
        return self.model_copy(update={"links": [result.as_measured() for result in self.links]})

    @property
    def has_missing_lines(self) -> bool:
        """Return whether a shipper lost lines or left them undelivered. Such a run is never shown as a success."""
        return any(result.missing_by_shipper for result in self.shippers)

    def link(self, number: int) -> LinkResult:
        """Return the result of one link. It is unmeasured if the stored verdict does not have the link."""
        missing = LINKS[number].result("unmeasured", "the run was judged without it")
        return next((result for result in self.links if result.link == number), missing)


def schema_text() -> str:
    """Return the JSON Schema of verdict.json, as published in verdict.schema.json."""
    schema = {"$schema": "https://json-schema.org/draft/2020-12/schema", **Verdict.model_json_schema(mode="serialization")}
    return json.dumps(schema, indent=2) + "\n"
