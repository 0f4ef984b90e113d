"""Renders the page that compares a patched deployment with its original.

The page has no charts. Its rows link to the reports of the tests, which lie in subfolders.
"""

from collections.abc import Mapping
from urllib.parse import quote

from lab.shippers.fixes.results import EXIT_CODES
from lab.shippers.proof import wording
from lab.shippers.proof.comparison import Comparison, diff_lines
from lab.shippers.results import ShipperTest
from lab.shippers.scorecard.page import TableRow, scorecard_rows
from lab.shippers.scorecard.verdicts import ShipperVerdict
from lab.shippers.scorecard.wording import COST_TITLES
from lab.shippers.template import render_template


def render_fix_page(comparison: Comparison) -> str:
    """Return the HTML page. The same result always gives the same bytes."""
    result = comparison.result
    tests = [result.test, result.busy_test]
    for fix in result.fixes:
        tests += [pair.test for pair in fix.pairs]
    reports = {name: f"./{quote(name)}/report.html" for name in tests if name}

    return render_template(
        "fix.html.j2",
        comparison=comparison,
        wording=wording,
        exit_code=EXIT_CODES[result.outcome],
        diff=diff_lines(result.diff),
        rows=_rows(comparison, reports),
        cost_titles=COST_TITLES,
        reports=reports,
    )


def _rows(comparison: Comparison, reports: Mapping[str, str]) -> list[TableRow]:
    """Return a row for each scenario. One that ran in both tests links to the later test."""
    result = comparison.result
    rows = {}
    for name, test in ((result.test, comparison.test), (result.busy_test, comparison.busy_test)):
        if test is None:
            continue

        sides = [_with_scenarios_of(test, side) for side in comparison.sides]
        for row in scorecard_rows(test, sides, charts_page=reports[name]):
            rows[row.scenario.name] = row
    return list(rows.values())


def _with_scenarios_of(test: ShipperTest, side: ShipperVerdict) -> ShipperVerdict:
    """Reduce a verdict that merges two tests to the scenarios of one, in that test's order."""
    by_name = {verdict.scenario: verdict for verdict in side.scenarios}
    verdicts = [by_name[scenario.name] for scenario in test.plan.scenarios]
    return side.model_copy(update={"scenarios": verdicts})
