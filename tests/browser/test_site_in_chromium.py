"""Tests the run list and the error page in Chromium."""

from pathlib import Path

import pytest

from lab.adapters.clock import SystemClock
from lab.checkers.judge import judge
from lab.results.routes import ReportSite
from lab.results.run_index import RunIndex
from tests.browser.pages import (
    NEEDS_CHROMIUM,
    VIEWS,
    accessibility_violations,
    open_page,
    write_file,
)
from tests.support import histories

pytestmark = NEEDS_CHROMIUM
ADDRESSES = {"list": "/", "nothing": "/runs/none/report.html"}


@pytest.fixture(scope="module")
def pages(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    place = tmp_path_factory.mktemp("site")
    for number, name in enumerate(("baseline", "cascade", "unknown")):
        history = getattr(histories, name)().history()
        run = histories.store(history, place / "runs" / f"2026011{number}T000000Z-{name}")
        write_file(run / "verdict.json", judge(history, None).to_json())
    site = ReportSite(RunIndex(place / "runs", SystemClock()))
    return {
        name: write_file(place / f"{name}.html", site.answer(address).body.decode())
        for name, address in ADDRESSES.items()
    }


@pytest.mark.parametrize("view", VIEWS)
@pytest.mark.parametrize("name", ADDRESSES)
def test_site_has_no_console_errors_requests_or_accessibility_violations(
    browser, pages: dict[str, Path], name: str, view
) -> None:
    with open_page(browser, pages[name].as_uri(), view) as page:
        assert page.console_messages == []
        assert page.requested_urls == [pages[name].as_uri()]
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
        assert accessibility_violations(page) == []


def test_two_runs_are_chosen_with_the_keyboard(browser, pages: dict[str, Path]) -> None:
    with open_page(browser, pages["list"].as_uri()) as page:
        first = page.locator("input[name=a]").first
        first.focus()
        page.keyboard.press("Space")
        assert first.is_checked()
        assert page.locator("input[name=b]:checked").count() == 1
