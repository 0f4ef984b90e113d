"""Defines the verdict of a run, as it is stored in verdict.json.

The file's format is released. The docstrings and descriptions of these models are published in
verdict.schema.json, and the order of their fields is that of the file. An optional field is left
out of the file in runs that it does not apply to. `judge.py` fills in the verdict.

The platform *held* its steady state, or *deviated* from it. That follows from the *links*, the
numbered steps of the cascade, which fire or stay quiet, or from the *limits*, the experiment's
SLOs. Link 3 is the loss of nodes, with which the failure of the platform begins.
"""

import json
from typing import Any, Literal, Self

from pydantic import Field

from lab.checkers.blast_radius import BlastRadius
from lab.checkers.claims import Claims
from lab.checkers.doubts.run import Answer
from lab.checkers.lab_cost import LabCost
from lab.checkers.limits import LimitResult
from lab.checkers.links.table import LINKS
from lab.checkers.neighbour import NeighbourVerdict
from lab.checkers.periods import Period
from lab.checkers.pool import Pool
from lab.checkers.quota import QuotaResult
from lab.checkers.recovery import Recovery
from lab.checkers.requests import RequestSummary
from lab.checkers.result import LinkResult, VerdictPart
from lab.checkers.shippers import Logs, ShipperResult
from lab.checkers.time_lapse import Backlog
from lab.experiments.model import ExpectedRecovery
from lab.experiments.neighbour import ExpectedState

RunStatus = Literal["completed", "aborted", "interrupted"]


def _optional_list(description: str) -> Any:
    return Field(default_factory=list, exclude_if=lambda items: not items, description=description)


def _optional_part(description: str) -> Any:
    return Field(None, exclude_if=lambda part: part is None, description=description)


def _optional_flag(description: str, *, default: bool) -> Any:
    return Field(default, exclude_if=lambda flag: flag == default, description=description)


class ExpectedVerdict(VerdictPart):
    """Holds the result that the experiment expects."""

    verdict: Literal["held", "deviated"]
    links: list[int]
    neighbour: ExpectedState = "unasked"
    backlog_may_grow: bool = _optional_flag(
        "missing unless a growing backlog of logs fails the run", default=True
    )
    limits_only: bool = _optional_flag(
        "missing unless the limits alone decide the verdict", default=False
    )
    recovery: ExpectedRecovery | None = _optional_part("missing unless the experiment states it")


class DoubtResult(VerdictPart):
    """Holds something other than the experiment that could explain the result.

    docs/reference/doubts.md lists the names.
    """

    name: str
    reason: str
    failure_periods_s: list[Period] = _optional_list("periods in which it could explain failures")
    quiet_periods_s: list[Period] = _optional_list(
        "periods in which it could explain quiet links or kept limits"
    )
    links: list[int] = _optional_list("the links that it made unknown")
    limits: list[str] = _optional_list("the limits that it made unknown")


class Metastable(VerdictPart):
    """Says whether the failure outlasted its cause. `verdict` is null if that is unknown."""

    verdict: bool | None
    reason: str
    judged_at_s: float | None = None
    recovered_at_s: float | None = Field(
        None,
        description="time when all links from 3 on had recovered; "
        "null if they did not before the run ended",
    )


class Evidence(VerdictPart):
    """Holds the figures behind the verdict."""

    claims: Claims | None
    strict_order: bool = Field(description="the links also fired in the order of their numbers")
    out_of_order: list[str]
    pool: Pool | None = Field(
        None, description="recovery of the gossip pool after agents were killed; null if none were"
    )
    neighbour: NeighbourVerdict | None = Field(
        None, description="verdict on the second cluster; null if there was none"
    )
    blast_radius: BlastRadius | None = _optional_part(
        "pods that stopped answering; only in runs with several clusters"
    )


class Verdict(VerdictPart):
    """Holds the verdict of one run. Times are seconds on the run clock."""

    schema_version: Literal[1] = 1
    experiment: str
    status: RunStatus
    verdict: Answer
    expected: ExpectedVerdict
    as_expected: bool = Field(
        description="true if the run completed without doubts, verdict, links, their order, "
        "the recovery and the neighbour are as expected, no limit was broken, "
        "and the backlog did not keep growing if that is forbidden"
    )
    expectation_unknown: bool = _optional_flag(
        "missing unless the verdict is the expected one, "
        "and only doubts or unknown results keep the run from being as expected",
        default=False,
    )

    reasons: list[str]
    doubts: list[DoubtResult] = _optional_list(
        "the reasons that are doubts; missing if there are none"
    )
    warnings: list[str]
    links: list[LinkResult]
    limits: list[LimitResult] = _optional_list("the experiment's limits; missing if it has none")

    metastable: Metastable
    recovery: Recovery | None = _optional_part(
        "missing unless the run has a runbook or expected.recovery, was held, or ended early"
    )
    backlog: Backlog | None = _optional_part("missing unless the experiment has workload.backlog_s")
    quota: QuotaResult | None = _optional_part("missing unless Kafka had a quota")
    logs: Logs | None
    shippers: list[ShipperResult] = _optional_list(
        "shippers that were measured from outside; missing if none"
    )
    requests: RequestSummary | None
    fidelity: Any = Field(
        description="how the lab differs from the real system, from the first event of the run"
    )
    lab: LabCost
    evidence: Evidence

    def to_json(self) -> str:
        return json.dumps(self.model_dump(mode="json"), indent=2, ensure_ascii=False) + "\n"

    @classmethod
    def from_json(cls, text: str) -> Self:
        """Parse the output of `to_json`.

        Raises:
            pydantic.ValidationError: the text is not a verdict.
        """
        return cls.model_validate_json(text)

    @property
    def is_inconclusive(self) -> bool:
        """Return whether the run cannot tell if the platform is as expected, and needs a repeat."""
        if any(limit.status == "broken" for limit in self.limits):
            return False  # A broken limit fails the run, whatever else is unknown.
        return self.verdict == "unknown" or self.expectation_unknown

    @property
    def comparison(self) -> str:
        """Return how the run compares with its expectation, in the words for its exit code."""
        if self.is_inconclusive:
            return "inconclusive"
        return "as expected" if self.as_expected else "NOT as expected"

    @property
    def has_missing_lines(self) -> bool:
        """Return whether a shipper lost or kept back lines. Such a run never shows as a success."""
        return any(result.missing_by_shipper != 0 for result in self.shippers)

    def as_measured(self) -> Self:
        """Return a copy whose links are as they were before a doubt made them unknown."""
        return self.model_copy(update={"links": [result.as_measured() for result in self.links]})

    def link(self, number: int) -> LinkResult:
        """Return the result of one link. It is unmeasured if the stored verdict lacks the link."""
        absent = LINKS[number].result("unmeasured", "the run was judged without it")
        return next((result for result in self.links if result.link == number), absent)


def schema_text() -> str:
    """Return the JSON Schema of verdict.json, as published in verdict.schema.json."""
    schema = {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        **Verdict.model_json_schema(mode="serialization"),
    }
    return json.dumps(schema, indent=2) + "\n"
