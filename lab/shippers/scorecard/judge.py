"""Judges a shipper test, and defines the scorecard that is stored as verdict.json.

Each shipper gets an outcome in each scenario. It fails if it lost lines, got stuck, sent too many
duplicates or did other harm; the outcome is *accepted* instead if the user passed `--accept` for
that scenario. A *doubt* is a reason why the count of lines decides nothing, and makes the outcome
unknown. A shipper, and the test as a whole, get the worst outcome of their parts.
"""

import json
from collections.abc import Iterable, Iterator
from typing import Literal

from pydantic import Field

from lab.checkers.result import VerdictPart
from lab.core.formatting import pluralize
from lab.shippers.results import (
    Count,
    Exploration,
    Harm,
    PlannedScenario,
    PlannedShipper,
    ScenarioResult,
    ShipperOutcome,
    ShipperTest,
    Status,
)
from lab.shippers.scorecard.advice import Advice, advise
from lab.shippers.scorecard.cost import CostVerdict, judge_cost
from lab.shippers.scorecard.loss_extent import describe_extent
from lab.shippers.scorecard.own_metrics import MetricsAnswer, check_own_metrics

Outcome = Literal["failed", "unknown", "accepted", "passed", "skipped"]
"""A scenario is skipped if it does not apply to the shipper's destination."""
OUTCOMES_WORST_FIRST: tuple[Outcome, ...] = ("failed", "unknown", "accepted", "passed", "skipped")
EXIT_CODES: dict[Outcome, int] = {
    "failed": 1,
    "unknown": 3,
    "accepted": 0,
    "passed": 0,
    "skipped": 0,
}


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
    def is_loss(self) -> bool:
        """Return whether the shipper surely lost lines or was stuck, even if that is accepted."""
        if self.outcome not in {"failed", "accepted"} or self.count is None:
            return False
        return _is_incomplete(self.count)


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

    def to_json(self) -> str:
        return json.dumps(self.model_dump(mode="json"), indent=2, ensure_ascii=False) + "\n"


def judge_shipper_test(test: ShipperTest) -> Scorecard:
    """Return the verdict. A known loss fails the test even if other parts of it are unknown."""
    shippers = [_judge_shipper(test, shipper) for shipper in test.plan.shippers]
    outcomes = [shipper.outcome for shipper in shippers]

    reasons = []
    if test.status != "completed":
        is_running = test.status == "running"
        state = "has not finished, or was killed" if is_running else f"was {test.status}"
        ending = f": {test.reason}" if test.reason else "."
        reasons.append(f"The test {state}{ending}")
        outcomes.append("unknown")

    outcome = worst_outcome(outcomes)
    return Scorecard(
        status=test.status,
        outcome=outcome,
        exit_code=EXIT_CODES[outcome],
        reasons=reasons,
        shippers=shippers,
        untried=list(test.plan.untried),
        exploration=test.exploration,
    )


def worst_outcome(outcomes: Iterable[Outcome]) -> Outcome:
    """Return the worst of the outcomes, which is unknown if there are none."""
    return min(outcomes, key=OUTCOMES_WORST_FIRST.index, default="unknown")


def _judge_shipper(test: ShipperTest, shipper: PlannedShipper) -> ShipperVerdict:
    verdicts = [_judge_scenario(test, shipper, scenario) for scenario in test.plan.scenarios]
    cost = judge_cost(test, shipper)

    outcomes = [verdict.outcome for verdict in verdicts]
    outcomes += [figure.outcome for figure in cost if figure.outcome != "passed"]

    losses = _scenarios_with_loss(verdicts)
    explainable = _scenarios_with_loss(verdict for verdict in verdicts if verdict.happened)
    return ShipperVerdict(
        name=shipper.name,
        program=shipper.program,
        kind=shipper.kind,
        outcome=worst_outcome(outcomes),
        scenarios=verdicts,
        advice=advise(shipper, losses, explainable),
        servers=list(shipper.servers),
        cost=cost,
    )


def _scenarios_with_loss(verdicts: Iterable[ScenarioVerdict]) -> list[str]:
    """Return the names of the scenarios with a loss. One that ran on all nodes is named once."""
    names = [verdict.copy_of or verdict.scenario for verdict in verdicts if verdict.is_loss]
    return list(dict.fromkeys(names))


def _judge_scenario(
    test: ShipperTest, shipper: PlannedShipper, scenario: PlannedScenario
) -> ScenarioVerdict:
    name = scenario.name
    result = test.results.get(name)
    measured = result.shippers.get(shipper.name) if result else None

    # That a scenario does not apply is known either from the plan, or only once it has run.
    skip_reason = shipper.not_applicable.get(name)
    if not skip_reason and measured and not measured.proof.applies:
        skip_reason = measured.proof.evidence
    if skip_reason:
        note = f"It does not apply, because {skip_reason}."
        return ScenarioVerdict(scenario=name, outcome="skipped", notes=[note])

    if result is None or measured is None:
        note = "Its lines were not counted."
        return ScenarioVerdict(
            scenario=name, outcome="unknown", notes=[note], copy_of=scenario.copy_of
        )
    return _judge_count(test, shipper, scenario, result, measured)


def _judge_count(
    test: ShipperTest,
    shipper: PlannedShipper,
    scenario: PlannedScenario,
    result: ScenarioResult,
    measured: ShipperOutcome,
) -> ScenarioVerdict:
    count = measured.count
    proof = measured.proof
    doubt = _find_doubt(scenario, result, measured)
    is_loss = not doubt and _is_incomplete(count)
    is_accepted = scenario.original in test.plan.accepted

    limit = test.plan.duplicates_max
    duplicates = max(output.duplicates for output in (count, *measured.outputs.values()))
    excess = 0 if limit is None else max(0, duplicates - limit)

    outcome: Outcome = "unknown" if doubt else "passed"
    has_certain_excess = excess and not doubt
    if proof.harm or is_loss or has_certain_excess:
        outcome = "accepted" if is_accepted else "failed"

    notes = [proof.evidence] if proof.harm else []
    if doubt:
        notes.append(doubt)
    notes += _count_notes(shipper, measured)
    if excess:
        sent = pluralize(duplicates, "duplicate")
        notes.append(f"There were {sent}, and the limit is {limit:,}.")
    notes += _cause_notes(scenario, result, measured, is_loss=is_loss)
    if is_accepted and outcome == "passed":
        notes.append("A loss is accepted here, but there was none.")

    metrics = None
    extent = ""
    if is_loss:
        in_scenario = [scrape for scrape in test.scrapes if scrape.scenario == scenario.name]
        scrapes = [scrape for scrape in in_scenario if scrape.shipper == shipper.name]
        metrics = check_own_metrics(shipper, scrapes, count.missing)
        extent = describe_extent(test, scenario, count)

    worst_outputs = [title for title, output in measured.outputs.items() if output == count]
    return ScenarioVerdict(
        scenario=scenario.name,
        outcome=outcome,
        count=count,
        happened=proof.happened,
        evidence=_as_sentence(proof.evidence),
        notes=notes,
        metrics=metrics,
        output=worst_outputs[0] if worst_outputs else "",
        outputs=measured.outputs,
        silent_outputs=list(measured.silent_outputs),
        excess_duplicates=excess,
        extent=extent,
        harm=proof.harm,
        repeats=proof.repeats,
        worst_case=is_loss and bool(scenario.worst_case),
        copy_of=scenario.copy_of,
    )


def _is_incomplete(count: Count) -> bool:
    return bool(count.missing or count.stuck)


def _find_doubt(scenario: PlannedScenario, result: ScenarioResult, measured: ShipperOutcome) -> str:
    """Return the reason why the count decides nothing, or an empty text."""
    count = measured.count
    if not count.written:
        return "No line was written."

    if not _is_incomplete(count) and not measured.proof.happened:
        return "The scenario did not happen as planned, so it proves nothing."

    # A cut line is a loss whatever else happened.
    if count.cut or not _is_incomplete(count):
        return ""

    if count.still_arriving and not count.stuck:
        return (
            f"Lines were still arriving after a wait of {result.waited_s:.0f} s, "
            "so the missing ones may only be late."
        )

    # A lack of CPU explains lines that are not sent yet, and files that were not read in time.
    may_have_been_too_slow = scenario.needs_speed and not result.steps_had_spare_cpu
    if result.saturation and (not count.lost or may_have_been_too_slow):
        return "The shipper may only have lacked CPU: test fewer shippers at once."
    return ""


def _count_notes(shipper: PlannedShipper, measured: ShipperOutcome) -> Iterator[str]:
    """Yield what a reader must know about filters, pauses and outputs to rely on the count."""
    count = measured.count
    if shipper.filters and count.lost:
        yield (
            "The config's filters do not explain this: the lab excuses only a sampler's share, "
            "and what is written above a rate limit."
        )

    pause_s = measured.longer_pause_s
    if pause_s and (count.lost or count.never_arrived):
        wait_s = pause_s + 15  # The shipper also needs time to reconnect after its pause.
        yield (
            f"It may pause {pause_s:,.0f} s between retries, so some lines may still come; "
            f"--wait {wait_s:.0f} covers that."
        )

    joined = max(output.joined for output in (count, *measured.outputs.values()))
    if joined:
        yield (
            f"{pluralize(joined, 'line')} arrived appended to the line before, "
            "so check the config's multiline rules."
        )

    for title in measured.silent_outputs:
        yield (
            f"The output to {title} got no line, so it is not tested. "
            "If it is meant for other pods, make the writers match those."
        )


def _cause_notes(
    scenario: PlannedScenario, result: ScenarioResult, measured: ShipperOutcome, *, is_loss: bool
) -> Iterator[str]:
    if is_loss and scenario.worst_case:
        yield f"This is a worst case. {scenario.worst_case}"
    if is_loss and not measured.proof.happened:
        yield "The scenario did not happen as planned, so the loss may have another cause."
    if result.saturation and _is_incomplete(measured.count):
        yield _as_sentence(result.saturation)

    if measured.oom_killed:
        yield (
            "The container was killed for exceeding its memory limit: "
            "raise the limit, or buffer on disk."
        )
    elif measured.restarts == 1:
        yield "The container restarted on its own, once."
    elif measured.restarts:
        yield f"The container restarted on its own, {measured.restarts} times."


def _as_sentence(text: str) -> str:
    if not text:
        return ""
    return text[0].upper() + text[1:].rstrip(".") + "."
