"""Renders the page that compares a patched deployment with its original."""

from collections.abc import Mapping
from typing import Any
from urllib.parse import quote

from lab.shippers.fixes.results import EXIT_CODES
from lab.shippers.proof import wording
from lab.shippers.proof.comparison import Comparison, diff_lines
from lab.shippers.scorecard.page import scorecard_rows
from lab.shippers.scorecard.wording import COST_TITLES
from lab.shippers.template import render_template


def render_fix_page(comparison: Comparison) -> str:
    """Render the page deterministically. It links to the report of each test that the result names."""
    result = comparison.result
    tests = dict.fromkeys([result.test, result.busy_test, *(pair.test for fix in result.fixes for pair in fix.pairs)])
    reports = {name: f"./{quote(name)}/report.html" for name in tests if name}
    return render_template(
        "fix.html.j2",
        None,
        comparison=comparison,
        wording=wording,
        exit_code=EXIT_CODES[result.outcome],
        diff=list(diff_lines(result.diff)),
        rows=_rows(comparison, reports),
        cost_titles=COST_TITLES,
        reports=reports,
    )


def _rows(comparison: Comparison, reports: Mapping[str, str]) -> list[dict[str, Any]]:
    """Return the rows of both tests, each with a link to its own charts."""
    rows: dict[str, dict[str, Any]] = {}
    for name, test in ((comparison.result.test, comparison.test), (comparison.result.busy_test, comparison.busy_test)):
        if test is None:
            continue
        by_name = [{one.scenario: one for one in side.scenarios} for side in comparison.sides]
        own = [[verdicts[one.name] for one in test.plan.scenarios] for verdicts in by_name]
        sides = [side.model_copy(update={"scenarios": verdicts}) for side, verdicts in zip(comparison.sides, own, strict=True)]
        for row in scorecard_rows(test, sides, charts_page=reports[name]):
            rows[row["scenario"].name] = row
    return list(rows.values())
