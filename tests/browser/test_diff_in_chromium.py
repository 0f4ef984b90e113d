"""Tests the comparison page in Chromium."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.checkers.judge import judge
from lab.report.diff.page import render_diff_page
from lab.report.diff.sides import align_run
from tests.browser.pages import (
    NEEDS_CHROMIUM,
    VIEWS,
    accessibility_violations,
    open_page,
    unfold_charts,
    write_file,
)
from tests.support import histories

pytestmark = NEEDS_CHROMIUM


@pytest.fixture(scope="module")
def page_of_two(tmp_path_factory: pytest.TempPathFactory) -> Path:
    told = [getattr(histories, name)().history() for name in ("cascade", "contained")]
    sides = [
        align_run(letter, f"run-{letter}", history, judge(history, None))
        for letter, history in zip("AB", told, strict=True)
    ]
    return write_file(tmp_path_factory.mktemp("diff") / "diff.html", render_diff_page(*sides))


@pytest.fixture
def opened(browser, page_of_two: Path, request: pytest.FixtureRequest) -> Iterator:
    with open_page(browser, page_of_two.as_uri(), getattr(request, "param", VIEWS[0])) as page:
        unfold_charts(page)
        yield page


@pytest.mark.parametrize("opened", VIEWS, indirect=True)
def test_diff_page_has_no_console_errors_requests_or_accessibility_violations(
    opened, page_of_two: Path
) -> None:
    charts = opened.locator(".chart").count()
    assert charts >= 20
    assert opened.locator(".overview").count() == 2
    assert opened.locator(".chart canvas").count() == charts
    assert opened.console_messages == []
    assert opened.requested_urls == [page_of_two.as_uri()]
    assert opened.evaluate("document.documentElement.scrollWidth <= innerWidth")
    assert accessibility_violations(opened) == []


def test_the_cursor_tells_both_runs_at_the_same_moment_after_the_release(opened) -> None:
    opened.locator("#panel-pods-2 .chart").focus()
    opened.evaluate("lab.pointAt(60)")
    assert opened.locator(".clock").first.inner_text() == "at +60.0 s"
    assert opened.locator("#panel-pods-2 .value").all_inner_texts() == ["14 pods", "50 pods"]
