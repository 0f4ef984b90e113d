"""Judges a shipper test: an outcome for each shipper in each scenario, whether its metrics admit a loss, the advice, and the exit code."""

import json
from collections.abc import Iterable, Iterator, Sequence
from typing import Literal

from pydantic import Field

from lab.checkers.result import VerdictPart
from lab.core.formatting import pluralize
from lab.shippers.metrics import METRICS, series_selector
from lab.shippers.results import (
    Count,
    Exploration,
    Harm,
    PlannedScenario,
    PlannedShipper,
    ScenarioResult,
    Scrape,
    ShipperOutcome,
    ShipperTest,
    Status,
)
from lab.shippers.scorecard.advice import Advice, advise
from lab.shippers.scorecard.cost import CostVerdict, judge_cost
from lab.shippers.scorecard.loss_extent import describe_extent

Outcome = Literal["failed", "unknown", "accepted", "passed", "skipped"]
"""A scenario is skipped if it does not apply to the shipper's destination."""
OUTCOMES_WORST_FIRST: tuple[Outcome, ...] = ("failed", "unknown", "accepted", "passed", "skipped")
EXIT_CODES: dict[Outcome, int] = {"failed": 1, "unknown": 3, "accepted": 0, "passed": 0, "skipped": 0}
ADMITTED_SHARE_MIN = 0.5
"""A counter admits a loss if it shows this share of it. It cannot be exact, because it also counts other pods' lines."""


class MetricsAnswer(VerdictPart):
    """Says whether a team would have known of a loss from the shipper's own metrics."""

    admitted: Literal["yes", "partly", "no", "unknown"]
    sentence: str
    alert_on: str | None = Field(None, description="the metric that showed the loss or the trouble, if one did")


def check_own_metrics(shipper: PlannedShipper, scrapes: Sequence[Scrape], missing: int) -> MetricsAnswer:
    """Compare the scrapes of one shipper in one scenario with the number of lines that went missing there."""
    if (metrics := METRICS.get(shipper.program)) is None:
        return MetricsAnswer(admitted="unknown", sentence="The lab cannot read the metrics of this program.")
    if not shipper.has_metrics:
        return MetricsAnswer(admitted="no", sentence="No: the config does not turn its metrics on.")
    if len(scrapes) < 2:
        return MetricsAnswer(admitted="unknown", sentence="Its metrics did not answer at the pod's address.")
    rises = {name: _counter_increase(scrapes, name) for name in (*metrics.losses, *metrics.warnings)}
    if counter := max((name for name in metrics.losses if rises[name]), key=rises.__getitem__, default=None):
        is_whole = sum(rises[name] for name in metrics.losses) >= ADMITTED_SHARE_MIN * missing
        sentence = f"{'Yes' if is_whole else 'Partly'}: {counter} rose by {rises[counter]:,.0f}. Alert on it."
        return MetricsAnswer(admitted="yes" if is_whole else "partly", sentence=sentence, alert_on=counter)
    if warning := next((name for name in metrics.warnings if rises[name]), None):
        sentence = (
            f"No metric counted a lost line. {series_selector(warning)} rose by {rises[warning]:,.0f}, so alert on that as a warning."
        )
        return MetricsAnswer(admitted="no", sentence=sentence, alert_on=warning)
    return MetricsAnswer(admitted="no", sentence="No: none of the metrics that the lab read showed a drop, an error or a retry.")


def _counter_increase(scrapes: Sequence[Scrape], name: str) -> float:
    """Return how far a metric rose above its first value. It starts at 0 in every later process."""
    peaks: dict[str, float] = {}
    for scrape in scrapes:
        peaks[scrape.process] = max(peaks.get(scrape.process, 0.0), scrape.values.get(name, 0.0))
    return sum(peaks.values()) - scrapes[0].values.get(name, 0.0)


class ScenarioVerdict(VerdictPart):
    """Holds the verdict on one shipper in one scenario."""

    scenario: str
    outcome: Outcome
    count: Count | None = Field(None, description="where the lines went; null if they were not counted")
    happened: bool = Field(False, description="the lab has proof that the scenario happened")
    evidence: str = Field("", description="what the lab observed of the scenario")
    notes: list[str] = Field(default_factory=list, description="why the outcome is unknown, and what else affected it")
    metrics: MetricsAnswer | None = Field(None, description="whether the shipper's metrics admitted the loss; null without a loss")
    output: str = Field("", description="the topics or hosts of the output whose count this is, if the config has several outputs")
    outputs: dict[str, Count] = Field(default_factory=dict, description="the count of each output, if the config has several")
    silent_outputs: list[str] = Field(default_factory=list, description="the outputs that got no line, and are not tested")
    excess_duplicates: int = Field(0, description="the duplicates above the limit, in the output with the most")
    extent: str = Field("", description="the loss in terms that do not depend on the scenario's length")
    worst_case: bool = Field(False, description="the loss occurred in a worst case that the lab forces")
    copy_of: str = Field("", description="the scenario that ran on all nodes, if this is the result of one of them")
    harm: Harm = Field("", description="what the shipper did wrong, apart from losing lines")
    repeats: int = Field(0, description="how often the lines around a rejected one arrived again")

    @property
    def is_loss(self) -> bool:
        """Return whether the shipper is known to have lost lines or to be stuck, whether or not that is accepted."""
        return self.outcome in {"failed", "accepted"} and self.count is not None and bool(self.count.missing or self.count.stuck)


class ShipperVerdict(VerdictPart):
    """Holds the verdict on one shipper."""

    name: str
    program: str
    kind: str = Field("config", description="the kind of input: chart, manifests or config")
    outcome: Outcome
    scenarios: list[ScenarioVerdict]
    advice: list[Advice]
    servers: list[str] = Field(default_factory=list, description="the servers that the lab ran for its outputs")
    cost: list[CostVerdict] = Field(default_factory=list, description="what it used on one node; empty if that was not measured")


class Scorecard(VerdictPart):
    """Holds the verdict of a shipper test, as it is stored in verdict.json."""

    schema_version: Literal[1] = 1
    kind: Literal["shipper-test"] = "shipper-test"
    status: Status
    outcome: Outcome
    exit_code: int
    reasons: list[str] = Field(description="why the test as a whole is incomplete")
    shippers: list[ShipperVerdict]
    untried: list[str] = Field(default_factory=list, description="the built-in scenarios that apply, but were not selected")
    exploration: Exploration | None = Field(None, description="what --explore found")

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
    outcome = worst_outcome([*(one.outcome for one in verdicts), *(one.outcome for one in cost if one.outcome != "passed")])
    return ShipperVerdict(
        name=shipper.name,
        program=shipper.program,
        kind=shipper.kind,
        outcome=outcome,
        scenarios=verdicts,
        advice=advise(shipper, _losses(verdicts), _losses(one for one in verdicts if one.happened)),
        servers=list(shipper.servers),
        cost=cost,
    )


def _judge_scenario(test: ShipperTest, shipper: PlannedShipper, scenario: PlannedScenario) -> ScenarioVerdict:
    result = test.results.get(scenario.name)
    measured = result.shippers.get(shipper.name) if result else None
    if reason := shipper.not_applicable.get(scenario.name) or (measured and not measured.proof.applies and measured.proof.evidence):
        return ScenarioVerdict(scenario=scenario.name, outcome="skipped", notes=[f"It does not apply, because {reason}."])
    if result is None or measured is None:
        return ScenarioVerdict(scenario=scenario.name, outcome="unknown", notes=["Its lines were not counted."], copy_of=scenario.copy_of)
    count, is_accepted = measured.count, scenario.original in test.plan.accepted
    doubt = _doubt(scenario, result, measured)
    is_loss = not doubt and bool(count.missing or count.stuck)
    duplicates = max(one.duplicates for one in (count, *measured.outputs.values()))
    excess = 0 if test.plan.duplicates_max is None else max(0, duplicates - test.plan.duplicates_max)
    harm = measured.proof.harm
    has_failed = harm or (not doubt and (is_loss or excess))
    outcome: Outcome = ("accepted" if is_accepted else "failed") if has_failed else "unknown" if doubt else "passed"
    notes = [*([measured.proof.evidence] if harm else []), *([doubt] if doubt else []), *_count_notes(shipper, measured)]
    if excess:
        notes.append(f"There were {pluralize(duplicates, 'duplicate')}, and the limit is {test.plan.duplicates_max:,}.")
    if is_loss and scenario.worst_case:
        notes.append(f"This is a worst case. {scenario.worst_case}")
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
        output=next((title for title, one in measured.outputs.items() if one == count), ""),
        outputs=measured.outputs,
        silent_outputs=list(measured.silent_outputs),
        excess_duplicates=excess,
        extent=describe_extent(test, scenario, count) if is_loss else "",
        harm=harm,
        repeats=measured.proof.repeats,
        worst_case=is_loss and bool(scenario.worst_case),
        copy_of=scenario.copy_of,
    )


def _count_notes(shipper: PlannedShipper, measured: ShipperOutcome) -> Iterator[str]:
    """Yield what a reader must know about filters, joined lines and outputs to rely on the count."""
    count = measured.count
    if shipper.filters and count.lost:
        yield "The config's filters do not explain this: the lab excuses only a sampler's share, and what is written above a rate limit."
    if (count.lost or count.never_arrived) and (pause_s := measured.longer_pause_s):
        yield f"It may pause {pause_s:,.0f} s between retries, so some lines may still come; --wait {pause_s + 15:.0f} covers that."
    if joined := max(one.joined for one in (count, *measured.outputs.values())):
        yield f"{pluralize(joined, 'line')} arrived appended to the line before, so check the config's multiline rules."
    for title in measured.silent_outputs:
        yield f"The output to {title} got no line, so it is not tested. If it is meant for other pods, make the writers match those."


def _doubt(scenario: PlannedScenario, result: ScenarioResult, measured: ShipperOutcome) -> str:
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
    if result.saturation and (not count.lost or (scenario.needs_speed and not result.steps_had_spare_cpu)):
        return "The shipper may only have lacked CPU: test fewer shippers at once."
    return ""


def _losses(verdicts: Iterable[ScenarioVerdict]) -> list[str]:
    return list(dict.fromkeys(verdict.copy_of or verdict.scenario for verdict in verdicts if verdict.is_loss))


def _as_sentence(text: str) -> str:
    return f"{text[:1].upper()}{text[1:].rstrip('.')}." if text else ""
