"""Opens the page of a shipper fix in Chromium."""

import pytest

from lab.shippers.proof.stored import JudgedFix
from tests.browser.pages import NEEDS_CHROMIUM, accessibility_violations, open_page
from tests.support.shipper_fixes import DIFF, store_fix

pytestmark = NEEDS_CHROMIUM
BACKGROUND = "line => getComputedStyle(line).backgroundColor"


def address(folder, **changes):
    JudgedFix.read(store_fix(folder, **changes)).write_files()
    return (folder / "report.html").as_uri()


@pytest.mark.parametrize("view", [(1280, "light"), (1280, "dark"), (390, "light"), (390, "dark")])
def test_page_shows_both_scorecards_and_the_coloured_diff(browser, tmp_path, view):
    with open_page(browser, address(tmp_path, name="<img src=x onerror=alert(1)>"), view) as page:
        states = page.locator("#scorecard td").evaluate_all(
            "cells => cells.map((cell) => cell.className)"
        )
        assert states == ["failed", "passed", *["failed"] * 6]
        assert page.locator("#cost tbody tr").first.locator("td").all_text_contents() == [
            "20\u00a0MB in scenario outage",
            "35\u00a0MB in scenario outage",
        ]
        assert page.locator(".diff").text_content() == DIFF.replace("\r", "")
        assert (
            len(
                {
                    page.locator(f".diff .{kind}").first.evaluate(BACKGROUND)
                    for kind in ("added", "removed", "context")
                }
            )
            == 3
        )
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
        assert page.locator("#scorecard").evaluate("box => box.scrollWidth <= box.clientWidth")
        assert (
            page.console_messages,
            page.locator("img").count(),
            accessibility_violations(page),
        ) == ([], 0, [])
        page.get_by_role("link", name="rolling-update").click()
        assert page.locator(":target h3").inner_text() == "rolling-update"


def test_page_without_a_patch_names_the_worse_scenario(browser, tmp_path):
    with open_page(
        browser, address(tmp_path, outcome="no fix", worse=("long-lines",), diff="")
    ) as page:
        assert page.get_by_role("region", name="Scenarios that got worse").locator(
            "h3"
        ).all_inner_texts() == ["long-lines"]
        assert (
            page.locator("#patch").count(),
            page.console_messages,
            accessibility_violations(page),
        ) == (0, [], [])
