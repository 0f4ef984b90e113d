"""Judges a shipper test: an outcome for each shipper in each scenario, the advice, and the exit code."""

import json
from collections.abc import Iterable, Sequence
from typing import Literal

from pydantic import Field

from lab.checkers.own_metrics import MetricsAnswer, check_own_metrics
from lab.checkers.result import VerdictPart
from lab.shippers.advice.fixes import fixes_for, instruction, lines_to_add
from lab.shippers.results import Count, PlannedScenario, PlannedShipper, ScenarioResult, ShipperOutcome, ShipperTest, Status

Outcome = Literal["failed", "unknown", "accepted", "passed"]
OUTCOMES_WORST_FIRST: tuple[Outcome, ...] = ("failed", "unknown", "accepted", "passed")
EXIT_CODES: dict[Outcome, int] = {"failed": 1, "unknown": 3, "accepted": 0, "passed": 0}
SPEED_DEPENDENT_SCENARIOS = frozenset({"short-lived-pods", "backlog"})
"""In these the shipper must read a file before the kubelet removes it, so a machine without spare CPU can cause the loss."""


class ScenarioVerdict(VerdictPart):
    """Holds the verdict on one shipper in one scenario."""

    scenario: str
    outcome: Outcome
    count: Count | None = Field(None, description="where the lines went; null if they were not counted")
    happened: bool = Field(False, description="the lab has proof that the scenario happened")
    evidence: str = Field("", description="what the lab observed of the scenario")
    notes: list[str] = Field(default_factory=list, description="why the outcome is unknown, and what else affected it")
    metrics: MetricsAnswer | None = Field(None, description="whether the shipper's metrics admitted the loss; null without a loss")

    @property
    def is_loss(self) -> bool:
        """Return whether the shipper is known to have lost lines or to be stuck, whether or not that is accepted."""
        return self.outcome in {"failed", "accepted"}


class Advice(VerdictPart):
    """Explains the losses of some scenarios, and says what to change. `lines` has the settings, in the syntax of the input."""

    scenarios: list[str]
    cause: str
    instruction: str
    lines: str = ""
    note: str = ""


class ShipperVerdict(VerdictPart):
    """Holds the verdict on one shipper."""

    name: str
    program: str
    outcome: Outcome
    scenarios: list[ScenarioVerdict]
    advice: list[Advice]


class Scorecard(VerdictPart):
    """Holds the verdict of a shipper test, as it is stored in verdict.json."""

    schema_version: Literal[1] = 1
    kind: Literal["shipper-test"] = "shipper-test"
    status: Status
    outcome: Outcome
    exit_code: int
    reasons: list[str] = Field(description="why the test as a whole is incomplete")
    shippers: list[ShipperVerdict]

    def to_json(self) -> str:
        """Return the text of verdict.json."""
        return json.dumps(self.model_dump(mode="json"), indent=2, ensure_ascii=False) + "\n"


def judge_shipper_test(test: ShipperTest) -> Scorecard:
    """Return the verdict. A known loss fails the test even if other parts of it are unknown."""
    shippers = [_judge_shipper(test, shipper) for shipper in test.plan.shippers]
    reasons = []
    if test.status != "completed":
        state = "has not finished, or was killed" if test.status == "running" else f"was {test.status}"
        reasons.append(f"The test {state}{f': {test.reason}' if test.reason else '.'}")
    outcomes = [shipper.outcome for shipper in shippers]
    outcome = worst_outcome([*outcomes, "unknown"] if reasons else outcomes)
    return Scorecard(status=test.status, outcome=outcome, exit_code=EXIT_CODES[outcome], reasons=reasons, shippers=shippers)


def worst_outcome(outcomes: Iterable[Outcome]) -> Outcome:
    """Return the worst of the outcomes, which is unknown if there are none."""
    return min(outcomes, key=OUTCOMES_WORST_FIRST.index, default="unknown")


def _judge_shipper(test: ShipperTest, shipper: PlannedShipper) -> ShipperVerdict:
    verdicts = [_judge_scenario(test, shipper, scenario) for scenario in test.plan.scenarios]
    outcome = worst_outcome(verdict.outcome for verdict in verdicts)
    return ShipperVerdict(
        name=shipper.name, program=shipper.program, outcome=outcome, scenarios=verdicts, advice=_advise(shipper, verdicts)
    )


def _judge_scenario(test: ShipperTest, shipper: PlannedShipper, scenario: PlannedScenario) -> ScenarioVerdict:
    result = test.results.get(scenario.name)
    if result is None or (measured := result.shippers.get(shipper.name)) is None:
        return ScenarioVerdict(scenario=scenario.name, outcome="unknown", notes=["Its lines were not counted."])
    count, is_accepted = measured.count, scenario.name in test.plan.accepted
    doubt = _doubt(result, measured)
    is_loss = not doubt and bool(count.missing or count.stuck)
    outcome: Outcome = "unknown" if doubt else "passed" if not is_loss else "accepted" if is_accepted else "failed"
    notes = [doubt] if doubt else []
    if is_loss and not measured.proof.happened:
        notes.append("The scenario did not happen as planned, so the loss may have another cause.")
    if result.saturation and (count.missing or count.stuck):
        notes.append(_as_sentence(result.saturation))
    if measured.oom_killed:
        notes.append("The container was killed for exceeding its memory limit: raise the limit, or buffer on disk.")
    elif measured.restarts:
        notes.append(f"The container restarted on its own, {'once' if measured.restarts == 1 else f'{measured.restarts} times'}.")
    if is_accepted and outcome == "passed":
        notes.append("A loss is accepted here, but there was none.")
    scrapes = [scrape for scrape in test.scrapes if (scrape.scenario, scrape.shipper) == (scenario.name, shipper.name)]
    return ScenarioVerdict(
        scenario=scenario.name,
        outcome=outcome,
        count=count,
        happened=measured.proof.happened,
        evidence=_as_sentence(measured.proof.evidence),
        notes=notes,
        metrics=check_own_metrics(shipper, scrapes, count.missing) if is_loss else None,
    )


def _doubt(result: ScenarioResult, measured: ShipperOutcome) -> str:
    """Return the reason why the count decides nothing, or an empty text. A cut line is a loss whatever else happened."""
    count = measured.count
    if not count.written:
        return "No line was written."
    if not count.missing and not count.stuck:
        return "" if measured.proof.happened else "The scenario did not happen as planned, so it proves nothing."
    if count.cut:
        return ""
    if count.still_arriving and not count.stuck:
        return f"Lines were still arriving after a wait of {result.waited_s:.0f} s, so the missing ones may only be late."
    if result.saturation and (not count.lost or result.scenario in SPEED_DEPENDENT_SCENARIOS):
        return "The shipper may only have lacked CPU: stop other work, or test fewer shippers at once."
    return ""


def _advise(shipper: PlannedShipper, verdicts: Sequence[ScenarioVerdict]) -> list[Advice]:
    """Return advice for every scenario with a loss. Where the lab knows no cause, it says so."""
    losses = [verdict.scenario for verdict in verdicts if verdict.is_loss]
    explainable = [verdict.scenario for verdict in verdicts if verdict.is_loss and verdict.happened]
    advice = []
    for fix in fixes_for(shipper.program):
        if fix.name not in shipper.applied_fixes and (scenarios := [name for name in explainable if name in fix.scenarios]):
            lines = lines_to_add(fix, shipper)
            advice.append(Advice(scenarios=scenarios, cause=fix.cause, instruction=instruction(fix, shipper), lines=lines, note=fix.note))
    for fix in fixes_for(shipper.program):
        unexplained = [name for name in explainable if not any(name in each.scenarios for each in advice)]
        if fix.name in shipper.applied_fixes and (scenarios := [name for name in unexplained if name in fix.scenarios]):
            volume = f"Check that its state, such as {fix.state_folder}, is on a hostPath volume. " if fix.state_folder else ""
            cause = "The config already has the settings that the lab knows against this loss."
            advice.append(Advice(scenarios=scenarios, cause=cause, instruction=f"{volume}The report has the shipper's log.", note=fix.note))
    if rest := [name for name in losses if not any(name in each.scenarios for each in advice)]:
        cause = "The lab knows no cause of this loss, and has measured no setting that prevents it."
        hardened = f"Compare yours with the hardened config in manifests/shippers/{shipper.program}. " if fixes_for(shipper.program) else ""
        advice.append(Advice(scenarios=rest, cause=cause, instruction=f"{hardened}The report has the shipper's log."))
    return advice


def _as_sentence(text: str) -> str:
    return f"{text[:1].upper()}{text[1:].rstrip('.')}." if text else ""
