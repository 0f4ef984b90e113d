"""Tests that the report of a one-hour run opens quickly."""

import time
from pathlib import Path

from lab.report.run.page import render_report
from tests.browser.pages import NEEDS_CHROMIUM, open_page, write_file
from tests.support import histories

RENDERED_S_MAX = 5.0
BYTES_MAX = 2_000_000
pytestmark = NEEDS_CHROMIUM


def test_an_hour_is_a_small_page_that_is_drawn_in_time(browser, tmp_path: Path) -> None:
    history, verdict = histories.hour().judged()
    begun_s = time.process_time()
    page = write_file(tmp_path / "report.html", render_report(history, verdict))
    assert time.process_time() - begun_s <= RENDERED_S_MAX
    assert len(history.events) > 150_000
    assert page.stat().st_size <= BYTES_MAX
    with open_page(browser, "about:blank") as opened:
        session = opened.context.new_cdp_session(opened)
        session.send("Performance.enable", {"timeDomain": "threadTicks"})
        opened.goto(page.as_uri())
        drawn = opened.locator(".chart canvas").count()
        metrics = {
            each["name"]: each["value"]
            for each in session.send("Performance.getMetrics")["metrics"]
        }
    assert drawn >= 12
    assert 0 < metrics["TaskDuration"] <= RENDERED_S_MAX
