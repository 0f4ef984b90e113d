"""Exports a shipper test as JUnit for a build server, and as CSV for a spreadsheet."""

from collections.abc import Iterator, Mapping

from lab.core.spreadsheet import csv_text
from lab.report.exports.junit import JunitCase, Outcome, render_junit_xml
from lab.shippers.results import Count, ShipperTest
from lab.shippers.scorecard.verdicts import ScenarioVerdict, Scorecard, ShipperVerdict
from lab.shippers.scorecard.wording import COST_TITLES, explain, summarize

_JUNIT_OUTCOMES: Mapping[str, Outcome] = {
    "failed": "failure",
    "unknown": "error",
    "accepted": "skipped",
    "passed": "passed",
    "skipped": "skipped",
}
"""An accepted loss is skipped, because a build server shows a passed case in green."""


def export_junit(test: ShipperTest, card: Scorecard) -> dict[str, bytes]:
    """Return `junit.xml`, with a case for each scenario and each limit of each shipper.

    A test that did not finish gets one more case, which is an error.
    """
    cases = []
    for shipper in card.shippers:
        cases += [_scenario_case(test, shipper, verdict) for verdict in shipper.scenarios]
    for shipper in card.shippers:
        cases += _limit_cases(shipper)
    if card.reasons:  # These say why the test is incomplete.
        cases.append(JunitCase("the test finished", "error", "\n".join(card.reasons)))

    commit = str(test.plan.git.get("commit", "unknown"))
    facts = {"command": test.plan.command, "commit": commit, "outcome": card.outcome}
    times = {"time": f"{test.end_s:.3f}"}
    if test.plan.started_utc:  # JUnit's schema allows no time zone.
        times["timestamp"] = test.plan.started_utc[: len("YYYY-MM-DDThh:mm:ss")]
    return {"junit.xml": render_junit_xml("shipper-test", cases, facts, summarize(card), times)}


def _scenario_case(
    test: ShipperTest, shipper: ShipperVerdict, verdict: ScenarioVerdict
) -> JunitCase:
    message = " ".join(explain(verdict))
    if verdict.outcome == "accepted":
        message = f"The loss is accepted. {message}"

    for advice in shipper.advice:
        if verdict.base_scenario in advice.scenarios:
            # Each of the advice's config lines ends with a line break.
            message += f"\n{advice.cause} {advice.instruction}\n{advice.lines}{advice.note}"

    result = test.results.get(verdict.scenario)
    duration_s = max(result.at_s - result.began_s, 0.0) if result else 0.0
    name = f"{shipper.name}: {verdict.scenario}"
    return JunitCase(name, _JUNIT_OUTCOMES[verdict.outcome], message, duration_s)


def _limit_cases(shipper: ShipperVerdict) -> Iterator[JunitCase]:
    for cost in shipper.cost:
        # The limit on duplicates is checked in the cases of the scenarios.
        if cost.limit and cost.name != "duplicates":
            name = f"{shipper.name}: {COST_TITLES[cost.name]}"
            yield JunitCase(name, _JUNIT_OUTCOMES[cost.outcome], cost.text)


def export_csv(test: ShipperTest, card: Scorecard) -> dict[str, bytes]:
    """Return `scorecard.csv` with the final counts, and `lines.csv` with the lines over time."""
    return {"scorecard.csv": _counts_csv(card).encode(), "lines.csv": _samples_csv(test).encode()}


def _counts_csv(card: Scorecard) -> str:
    rows = []
    for shipper in card.shippers:
        for verdict in shipper.scenarios:
            # The cells stay empty for a scenario whose lines were not counted.
            figures = [getattr(verdict.count, name, None) for name in Count.model_fields]
            rows.append((shipper.name, verdict.scenario, verdict.outcome, *figures))
    return csv_text(("shipper", "scenario", "outcome", *Count.model_fields), rows)


def _samples_csv(test: ShipperTest) -> str:
    rows = []
    for scenario, samples in test.lines.items():
        for sample in samples:
            for shipper_name, arrived in sample.arrived.items():
                rows.append((sample.at_s, shipper_name, scenario, sample.written, arrived))
    return csv_text(("at_s", "shipper", "scenario", "written", "arrived"), rows)
