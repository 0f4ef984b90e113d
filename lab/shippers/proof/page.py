"""Renders the page that compares a patched deployment with its original."""

from urllib.parse import quote

from lab.report.template import render_template
from lab.shippers.fixes.results import EXIT_CODES
from lab.shippers.proof import wording
from lab.shippers.proof.comparison import Comparison
from lab.shippers.proof.diff import diff_lines
from lab.shippers.scorecard.page import scorecard_rows
from lab.shippers.scorecard.wording import COST_TITLES


def render_fix_page(comparison: Comparison) -> str:
    """Render the page deterministically. It links to the report of each test that the result names."""
    result, test = comparison.result, comparison.test
    tests = dict.fromkeys([result.test, *(pair.test for fix in result.fixes for pair in fix.pairs)])
    reports = {name: f"./{quote(name)}/report.html" for name in tests if name}
    return render_template(
        "fix.html.j2",
        None,
        comparison=comparison,
        wording=wording,
        exit_code=EXIT_CODES[result.outcome],
        diff=list(diff_lines(result.diff)),
        rows=scorecard_rows(test, comparison.sides, charts_page=reports[result.test]) if test else [],
        cost_titles=COST_TITLES,
        reports=reports,
    )
