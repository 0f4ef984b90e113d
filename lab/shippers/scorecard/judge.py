"""Judges a shipper test: decides for each log shipper and scenario whether it has passed.

A shipper fails a scenario if it lost lines, stopped sending, sent too many duplicates or did other
harm. If there is a reason to distrust the count of lines, such as an overloaded machine, the
outcome is unknown instead. The code calls such a reason a *doubt*.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from lab.core.formatting import pluralize
from lab.shippers.results import (
    PlannedScenario,
    PlannedShipper,
    ScenarioResult,
    ShipperOutcome,
    ShipperTest,
)
from lab.shippers.scorecard.advice import advise
from lab.shippers.scorecard.cost import judge_cost
from lab.shippers.scorecard.loss_extent import describe_extent
from lab.shippers.scorecard.own_metrics import check_own_metrics
from lab.shippers.scorecard.verdicts import (
    Outcome,
    ScenarioVerdict,
    Scorecard,
    ShipperVerdict,
    worst_outcome,
)

EXIT_CODES = {"failed": 1, "unknown": 3, "accepted": 0, "passed": 0, "skipped": 0}
RECONNECT_S = 15.0
"""After a pause between retries, a shipper needs this long to reconnect and to deliver."""


@dataclass(frozen=True, slots=True)
class _Case:
    """Holds what a test has measured of one shipper in one scenario.

    `result` is that of the whole scenario, and `measured` is this shipper's part of it.
    """

    test: ShipperTest
    shipper: PlannedShipper
    scenario: PlannedScenario
    result: ScenarioResult
    measured: ShipperOutcome

    @property
    def doubt(self) -> str | None:
        """Return a sentence that says why the count decides nothing, or None if it is trusted."""
        count = self.measured.count
        if not count.written:
            return "No line was written."
        if count.is_incomplete:
            return _doubt_about_loss(self)
        if not self.measured.proof.happened:
            return "The scenario did not happen as planned, so it proves nothing."
        return None

    @property
    def is_loss(self) -> bool:
        return self.measured.count.is_incomplete and self.doubt is None

    @property
    def is_accepted(self) -> bool:
        return self.scenario.base_name in self.test.plan.accepted

    @property
    def duplicates(self) -> int:
        """Return the duplicates of the output with the most."""
        return max(count.duplicates for count in self.measured.all_counts)

    @property
    def excess_duplicates(self) -> int:
        limit = self.test.plan.duplicates_max
        return 0 if limit is None else max(0, self.duplicates - limit)


def judge_shipper_test(test: ShipperTest) -> Scorecard:
    """Return the verdict. A known loss fails the test even if other parts of it are unknown."""
    shippers = [_judge_shipper(test, shipper) for shipper in test.plan.shippers]
    outcomes = [shipper.outcome for shipper in shippers]

    reasons = []
    if test.status != "completed":
        reasons.append(_describe_early_end(test))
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


def _describe_early_end(test: ShipperTest) -> str:
    if test.status == "running":
        sentence = "The test has not finished, or was killed"
    else:
        sentence = f"The test was {test.status}"
    return f"{sentence}: {test.reason}" if test.reason else f"{sentence}."


def _judge_shipper(test: ShipperTest, shipper: PlannedShipper) -> ShipperVerdict:
    verdicts = [_judge_scenario(test, shipper, scenario) for scenario in test.plan.scenarios]
    cost = judge_cost(test, shipper)

    # A cost can make the outcome worse, but cannot turn a skipped test into a passed one.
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
    names = [verdict.base_scenario for verdict in verdicts if verdict.is_loss]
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
    return _judge_case(_Case(test, shipper, scenario, result, measured))


def _judge_case(case: _Case) -> ScenarioVerdict:
    measured = case.measured
    count = measured.count

    outcome = _decide_outcome(case)
    notes = [*_loss_notes(case), *_output_notes(case), *_cause_notes(case)]
    if case.is_accepted and outcome == "passed":
        notes.append("A loss is accepted here, but there was none.")

    metrics = None
    extent = ""
    if case.is_loss:
        metrics = check_own_metrics(case.test, case.shipper, case.scenario.name, count.missing)
        extent = describe_extent(case.test, case.scenario, count)

    return ScenarioVerdict(
        scenario=case.scenario.name,
        outcome=outcome,
        count=count,
        happened=measured.proof.happened,
        evidence=_as_sentence(measured.proof.evidence),
        notes=notes,
        metrics=metrics,
        output=_worst_output_title(measured),
        outputs=measured.outputs,
        silent_outputs=list(measured.silent_outputs),
        excess_duplicates=case.excess_duplicates,
        extent=extent,
        harm=measured.proof.harm,
        repeats=measured.proof.repeats,
        worst_case=case.is_loss and bool(case.scenario.worst_case),
        copy_of=case.scenario.copy_of,
    )


def _worst_output_title(measured: ShipperOutcome) -> str:
    """Return the output whose count stands for the shipper, or "" if it has only one."""
    return next((title for title, count in measured.outputs.items() if count == measured.count), "")


def _decide_outcome(case: _Case) -> Outcome:
    failure: Outcome = "accepted" if case.is_accepted else "failed"
    if case.measured.proof.harm:  # Harm does not depend on the count, so no doubt affects it.
        return failure
    if case.doubt:
        return "unknown"
    if case.is_loss or case.excess_duplicates:
        return failure
    return "passed"


def _doubt_about_loss(case: _Case) -> str | None:
    count = case.measured.count
    result = case.result
    if count.cut:  # A truncated line is a loss whatever else happened.
        return None

    if count.still_arriving and not count.stuck:
        return (
            f"Lines were still arriving after a wait of {result.waited_s:.0f} s, "
            "so the missing ones may only be late."
        )

    # A lack of CPU explains lines that are not sent yet, and files that were not read in time.
    is_only_behind = not count.lost
    may_have_missed_files = case.scenario.needs_speed and not result.steps_had_spare_cpu
    if result.saturation and (is_only_behind or may_have_missed_files):
        return "The shipper may only have lacked CPU: test fewer shippers at once."
    return None


def _loss_notes(case: _Case) -> Iterator[str]:
    measured = case.measured
    count = measured.count

    if measured.proof.harm:
        yield measured.proof.evidence
    if case.doubt:
        yield case.doubt

    if case.shipper.filters and count.lost:
        yield (
            "The config's filters do not explain this: the lab excuses only a sampler's share, "
            "and what is written above a rate limit."
        )

    pause_s = measured.longer_pause_s
    if pause_s and (count.lost or count.never_arrived):
        yield (
            f"It may pause {pause_s:,.0f} s between retries, so some lines may still come; "
            f"--wait {pause_s + RECONNECT_S:.0f} covers that."
        )


def _output_notes(case: _Case) -> Iterator[str]:
    measured = case.measured
    joined = max(output.joined for output in measured.all_counts)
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

    if case.excess_duplicates:
        duplicates = pluralize(case.duplicates, "duplicate")
        yield f"There were {duplicates}, and the limit is {case.test.plan.duplicates_max:,}."


def _cause_notes(case: _Case) -> Iterator[str]:
    measured = case.measured
    if case.is_loss and case.scenario.worst_case:
        yield f"This is a worst case. {case.scenario.worst_case}"
    if case.is_loss and not measured.proof.happened:
        yield "The scenario did not happen as planned, so the loss may have another cause."
    if case.result.saturation and measured.count.is_incomplete:
        yield _as_sentence(case.result.saturation)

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
    return text[0].upper() + text[1:].rstrip(".") + "." if text else ""
