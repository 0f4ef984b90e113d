"""Opens the page of a shipper fix in Chromium."""

import subprocess

import pytest

from lab.shippers.proof.stored import JudgedFix
from tests.browser.pages import NEEDS_CHROMIUM, accessibility_violations, open_page, serve_runs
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


VALUES = "volume: {secret: {secretName: root}}\nretries: 1\n"
PATCH = (
    "diff --git a/values.yaml b/values.yaml\n--- a/values.yaml\n+++ b/values.yaml\n@@ -1,2 +1,2 @@\n"
    " volume: {secret: {secretName: root}}\n-retries: 1\n+retries: 9\n"
)


@pytest.mark.needs("git")
@pytest.mark.parametrize("stored_diff", [PATCH, PATCH.replace("{secretName:", "***")])
def test_patch_applies_when_it_is_copied_or_saved(browser, tmp_path, stored_diff):
    (store_fix(tmp_path / "fix", diff=stored_diff) / "fix.patch").write_text(PATCH)
    (tmp_path / "values.yaml").write_text(VALUES)

    with serve_runs(tmp_path) as site, open_page(browser, f"{site}runs/fix/report.html") as page:
        page.context.grant_permissions(["clipboard-read", "clipboard-write"])
        page.locator(".diff").select_text()
        page.keyboard.press("Control+C")
        copied = page.evaluate("navigator.clipboard.readText()")
        subprocess.run(["git", "apply", "--check"], input=copied.encode(), cwd=tmp_path, check=True)

        page.evaluate("navigator.clipboard.writeText('')")
        page.get_by_role("button", name="Copy the patch").click()
        page.get_by_text("The patch is copied.").wait_for()
        assert page.evaluate("navigator.clipboard.readText()") == PATCH

        with page.expect_download() as download:
            page.get_by_role("link", name="Save fix.patch").click()
        assert download.value.path().read_text() == PATCH
