"""Renders the page that compares a patched deployment with its original.

The verdicts on the two, which are called *sides*, come from the test that chose the patch and from
an optional later test on a busy node. Each row links to its chart in the report of such a test.
"""

from collections.abc import Mapping
from urllib.parse import quote

from lab.shippers.fixes.results import EXIT_CODES, PATCH_FILE, FixResult
from lab.shippers.proof import wording
from lab.shippers.proof.comparison import Comparison, diff_lines, has_patch_without_secrets
from lab.shippers.results import ShipperTest
from lab.shippers.scorecard.page import TableRow, scorecard_rows
from lab.shippers.scorecard.verdicts import ShipperVerdict
from lab.shippers.scorecard.wording import COST_TITLES
from lab.shippers.template import render_template


def render_fix_page(comparison: Comparison) -> str:
    """Return the HTML page. The same result always gives the same bytes."""
    result = comparison.result
    reports = _report_links(result)
    return render_template(
        "fix.html.j2",
        comparison=comparison,
        wording=wording,
        exit_code=EXIT_CODES[result.outcome],
        diff=diff_lines(result.diff),
        patch_file=PATCH_FILE if has_patch_without_secrets(comparison.folder) else None,
        rows=_rows(comparison, reports),
        cost_titles=COST_TITLES,
        reports=reports,
    )


def _report_links(result: FixResult) -> dict[str, str]:
    folders = [result.test, result.busy_test]  # The name is empty for a test that did not run.
    for fix in result.fixes:
        folders += [pair.test for pair in fix.pairs]
    return {folder: f"./{quote(folder)}/report.html" for folder in folders if folder}


def _rows(comparison: Comparison, reports: Mapping[str, str]) -> list[TableRow]:
    """Return a row for each scenario. One that ran in both tests links to the later test."""
    result = comparison.result
    tests_by_folder = {result.test: comparison.test, result.busy_test: comparison.busy_test}
    rows = {}
    for folder, test in tests_by_folder.items():
        if test is None:
            continue

        sides = [_with_scenarios_of(test, side) for side in comparison.sides]
        for row in scorecard_rows(test, sides, charts_page=reports[folder]):
            rows[row.scenario.name] = row
    return list(rows.values())


def _with_scenarios_of(test: ShipperTest, side: ShipperVerdict) -> ShipperVerdict:
    """Reduce a verdict that merges two tests to the scenarios of one, in that test's order."""
    by_name = {verdict.scenario: verdict for verdict in side.scenarios}
    verdicts = [by_name[scenario.name] for scenario in test.plan.scenarios]
    return side.model_copy(update={"scenarios": verdicts})
