"""Exports a shipper test as JUnit and as CSV."""

from collections.abc import Mapping

from lab.core.spreadsheet import csv_text
from lab.report.exports.junit import JunitCase, Outcome, render_junit_xml
from lab.shippers.results import Count, ShipperTest
from lab.shippers.scorecard.judge import ScenarioVerdict, Scorecard, ShipperVerdict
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
    """Return `junit.xml`, with a case for each scenario and each limit of each shipper, and one more if the test did not finish."""
    cases = [_junit_case(test, shipper, verdict) for shipper in card.shippers for verdict in shipper.scenarios]
    limited = [(shipper, cost) for shipper in card.shippers for cost in shipper.cost if cost.limit and cost.name != "duplicates"]
    cases += [JunitCase(f"{one.name}: {COST_TITLES[cost.name]}", _JUNIT_OUTCOMES[cost.outcome], cost.text) for one, cost in limited]
    if card.reasons:
        cases.append(JunitCase("the test finished", "error", "\n".join(card.reasons)))
    facts = {"command": test.plan.command, "commit": str(test.plan.git.get("commit", "unknown")), "outcome": card.outcome}
    times = {"time": f"{test.end_s:.3f}", **({"timestamp": test.plan.started_utc[:19]} if test.plan.started_utc else {})}
    return {"junit.xml": render_junit_xml("shipper-test", cases, facts, summarize(card), times)}


def _junit_case(test: ShipperTest, shipper: ShipperVerdict, verdict: ScenarioVerdict) -> JunitCase:
    name = verdict.copy_of or verdict.scenario
    advice = [f"{one.cause} {one.instruction}\n{one.lines}{one.note}" for one in shipper.advice if name in one.scenarios]
    message = "\n".join([("The loss is accepted. " if verdict.outcome == "accepted" else "") + " ".join(explain(verdict)), *advice])
    result = test.results.get(verdict.scenario)
    took_s = max(result.at_s - result.began_s, 0.0) if result else 0.0
    return JunitCase(f"{shipper.name}: {verdict.scenario}", _JUNIT_OUTCOMES[verdict.outcome], message, took_s)


def export_csv(test: ShipperTest, card: Scorecard) -> dict[str, bytes]:
    """Return `scorecard.csv` with the counts, and `lines.csv` with the written and arrived lines over time."""
    counts = [
        (shipper.name, one.scenario, one.outcome, *(getattr(one.count, name, None) for name in Count.model_fields))
        for shipper in card.shippers
        for one in shipper.scenarios
    ]
    samples = [
        (sample.at_s, shipper, scenario, sample.written, arrived)
        for scenario, series in test.lines.items()
        for sample in series
        for shipper, arrived in sample.arrived.items()
    ]
    return {
        "scorecard.csv": csv_text(("shipper", "scenario", "outcome", *Count.model_fields), counts).encode(),
        "lines.csv": csv_text(("at_s", "shipper", "scenario", "written", "arrived"), samples).encode(),
    }
