"""Defines the scorecard of a shipper test, which is stored as verdict.json.

A `Scorecard` has a verdict on each log shipper, and that has a verdict for each scenario, such as
a rolling update or an outage. Each level gets the worst outcome of its parts.
"""

import json
from collections.abc import Iterable, Sequence
from typing import Literal, NamedTuple

from pydantic import Field

from lab.checkers.result import VerdictPart
from lab.shippers.results import Count, Exploration, Harm, Status
from lab.shippers.scorecard.advice import Advice
from lab.shippers.scorecard.cost import CostVerdict
from lab.shippers.scorecard.own_metrics import MetricsAnswer

Outcome = Literal["failed", "unknown", "accepted", "passed", "skipped"]
"""`accepted` is a failure in a scenario that the user has named with `--accept`. A scenario is
`skipped` if it does not apply to the shipper's destination."""
OUTCOMES_WORST_FIRST: tuple[Outcome, ...] = ("failed", "unknown", "accepted", "passed", "skipped")


class ScenarioVerdict(VerdictPart):
    """Holds the verdict on one shipper in one scenario."""

    scenario: str
    outcome: Outcome
    count: Count | None = Field(
        None, description="where the lines went; null if they were not counted"
    )
    happened: bool = Field(False, description="the lab has proof that the scenario happened")
    evidence: str = Field("", description="what the lab observed of the scenario")
    notes: list[str] = Field(
        default_factory=list, description="why the outcome is unknown, and what else affected it"
    )
    metrics: MetricsAnswer | None = Field(
        None, description="whether the shipper's metrics admitted the loss; null without a loss"
    )
    output: str = Field(
        "",
        description=(
            "the topics or hosts of the output whose count this is, "
            "if the config has several outputs"
        ),
    )
    outputs: dict[str, Count] = Field(
        default_factory=dict, description="the count of each output, if the config has several"
    )
    silent_outputs: list[str] = Field(
        default_factory=list, description="the outputs that got no line, and are not tested"
    )
    excess_duplicates: int = Field(
        0, description="the duplicates above the limit, in the output with the most"
    )
    extent: str = Field(
        "", description="the loss in terms that do not depend on the scenario's length"
    )
    worst_case: bool = Field(
        False, description="the loss occurred in a worst case that the lab forces"
    )
    copy_of: str = Field(
        "", description="the scenario that ran on all nodes, if this is the result of one of them"
    )
    harm: Harm = Field("", description="what the shipper did wrong, apart from losing lines")
    repeats: int = Field(0, description="how often the lines around a rejected one arrived again")

    @property
    def base_scenario(self) -> str:
        """Return the scenario's name without a node's suffix: `outage` for `outage-node1`."""
        return self.copy_of or self.scenario

    @property
    def is_loss(self) -> bool:
        """Return whether the shipper surely lost lines or was stuck, even if that is accepted."""
        if self.outcome not in {"failed", "accepted"} or self.count is None:
            return False
        return self.count.is_incomplete

    @property
    def shows_harm(self) -> bool:
        """Return whether the evidence tells of harm, or of repeats that are too few to be harm."""
        return bool(self.harm or self.repeats)

    @property
    def needs_explanation(self) -> bool:
        """Return whether the lines were counted, and the result is more than a plain pass."""
        return self.count is not None and (self.outcome != "passed" or bool(self.notes))

    def is_of(self, scenario: str) -> bool:
        """Return whether this is the verdict in a scenario, or in one node's copy of it."""
        return scenario in (self.scenario, self.copy_of)


class ShipperVerdict(VerdictPart):
    """Holds the verdict on one shipper."""

    name: str
    program: str
    kind: str = Field("config", description="the kind of input: chart, manifests or config")
    outcome: Outcome
    scenarios: list[ScenarioVerdict]
    advice: list[Advice]
    servers: list[str] = Field(
        default_factory=list, description="the servers that the lab ran for its outputs"
    )
    cost: list[CostVerdict] = Field(
        default_factory=list, description="what it used on one node; empty if that was not measured"
    )


class Scorecard(VerdictPart):
    """Holds the verdict of a shipper test, as it is stored in verdict.json."""

    schema_version: Literal[1] = 1
    kind: Literal["shipper-test"] = "shipper-test"
    status: Status
    outcome: Outcome
    exit_code: int
    reasons: list[str] = Field(description="why the test as a whole is incomplete")
    shippers: list[ShipperVerdict]
    untried: list[str] = Field(
        default_factory=list, description="the built-in scenarios that apply, but were not selected"
    )
    exploration: Exploration | None = Field(None, description="what --explore found")

    def shipper(self, name: str) -> ShipperVerdict:
        return next(shipper for shipper in self.shippers if shipper.name == name)

    def to_json(self) -> str:
        return json.dumps(self.model_dump(mode="json"), indent=2, ensure_ascii=False) + "\n"


class ScenarioRow(NamedTuple):
    """Holds the verdicts on several shippers in one scenario."""

    scenario: str
    verdicts: tuple[ScenarioVerdict, ...]


def rows_by_scenario(shippers: Sequence[ShipperVerdict]) -> list[ScenarioRow]:
    """Put shippers of the same test side by side, with a row for each scenario."""
    rows = zip(*(shipper.scenarios for shipper in shippers), strict=True)
    return [ScenarioRow(verdicts[0].scenario, verdicts) for verdicts in rows]


def worst_outcome(outcomes: Iterable[Outcome]) -> Outcome:
    """Return the worst of the outcomes, which is unknown if there are none."""
    return min(outcomes, key=OUTCOMES_WORST_FIRST.index, default="unknown")
