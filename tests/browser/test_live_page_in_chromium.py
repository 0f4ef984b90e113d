"""Follows a run in progress in Chromium, through the real server. The test writes the history and sets the clock, so nothing waits for real time."""

import itertools
import json
import threading
from contextlib import contextmanager
from unittest.mock import patch

import pytest

from lab.history.history import HISTORY_FILE, History
from lab.results.table import open_result
from tests.browser.pages import (
    NEEDS_CHROMIUM,
    accessibility_violations,
    open_page,
    serve_runs,
    unfold_charts,
)
from tests.support import histories
from tests.support.fakes import FakeClock

pytestmark = NEEDS_CHROMIUM
LAST_POINT = "Math.max(...lab.charts.find(({panel}) => panel.id === 'backlog').panel.lines[0].x)"
MAIN_TEXT = "document.querySelector('main').innerText"


class SteppedClock(FakeClock):
    """Stands still until the test moves it. A long poll waits briefly for that."""

    def __init__(self) -> None:
        super().__init__()
        self._moved = threading.Event()

    def sleep(self, seconds: float) -> None:
        self._moved.wait(0.5)
        self._moved.clear()

    def advance(self, seconds: float) -> None:
        super().sleep(seconds)
        self._moved.set()


class RunInProgress:
    """Empties a stored result's folder, and writes its history again as the test advances it."""

    def __init__(self, folder) -> None:
        self.clock = SteppedClock()
        self.report = folder / "report.html"
        self.report.unlink(missing_ok=True)
        self._report_text = open_result(folder).page()

        self._history = folder / HISTORY_FILE
        self._at_s = History.read(self._history).origin_s
        self._unwritten = self._history.read_text().splitlines(keepends=True)
        self._history.write_text("")
        self.advance(0)

    def advance(self, seconds: float) -> None:
        self._at_s += seconds
        with self._history.open("a") as history:
            while self._unwritten and json.loads(self._unwritten[0])["at_s"] <= self._at_s:
                history.write(self._unwritten.pop(0))
        if not self._unwritten:
            self.report.with_suffix(".new").write_text(self._report_text)
            self.report.with_suffix(".new").rename(self.report)
        self.clock.advance(seconds)


@contextmanager
def follow(browser, folder):
    """Yield the live page of the result in this folder, and the run that the test advances."""
    run = RunInProgress(folder)
    with (
        patch("time.thread_time", itertools.count(step=0.01).__next__),  # It paces the judging.
        serve_runs(folder.parent, run.clock) as address,
        open_page(browser, f"{address}runs/{folder.name}/report.html") as page,
    ):
        yield page, run


@pytest.fixture
def folder(tmp_path):
    story = histories.cascade().asking(title="<img src=x onerror=alert(1)>")
    return histories.store(story.history(), tmp_path / "run")


def test_page_follows_the_run_survives_a_lost_connection_and_ends_as_the_report(
    browser, folder
) -> None:
    with follow(browser, folder) as (page, run):
        address = page.url
        run.advance(20)
        page.wait_for_function(f"() => lab.charts.length > 12 && {LAST_POINT} >= -73")
        assert page.locator(".big strong").first.inner_text() == "Steady state"
        assert page.locator("h1").inner_text() == "<img src=x onerror=alert(1)>"
        assert page.locator(".link-list li:not(.waiting), .box.down").count() == 0

        run.advance(55)
        page.locator("#link-0.active").wait_for()
        assert "Kafka away" in page.locator(".fault-chip").inner_text()
        assert page.locator("#link-3.waiting").count() == 1
        assert page.console_messages == []

        page.context.set_offline(True)
        page.locator("#connection").wait_for()
        run.advance(55)
        page.context.set_offline(False)
        page.locator("#link-3.active").wait_for()
        assert page.locator("#connection").is_hidden()
        assert page.locator(".box.down .terminating").count() > 0
        assert page.locator(".big strong").first.inner_text() in ("Nodes NotReady", "Consul slow")
        page.locator("#overview .nodes .down").first.wait_for()
        assert page.evaluate(LAST_POINT) >= 37
        assert accessibility_violations(page) == []

        page.set_viewport_size({"width": 390, "height": 844})
        page.wait_for_function("() => document.documentElement.scrollWidth <= innerWidth")
        page.set_viewport_size({"width": 1280, "height": 720})
        page.get_by_role("button", name="Large screen").click()
        page.locator("html.large").wait_for()
        boxes, overview, links = (
            page.locator(part).bounding_box() for part in (".boxes", "#overview", ".link-list")
        )
        assert boxes["y"] + boxes["height"] < overview["y"]
        assert all(360 < part["y"] + part["height"] <= 720 for part in (overview, links))
        page.get_by_role("button", name="Full page").click()

        run.advance(200)
        page.locator("#links").wait_for()
        assert all(url.startswith(address) for url in page.requested_urls)
        assert [
            message
            for message in page.console_messages
            if "ERR_INTERNET_DISCONNECTED" not in message
        ] == []
        assert page.locator(".chart canvas").count() == page.locator(".chart").count()
        assert page.get_by_role("link", name="All runs").count() == 1
        with open_page(browser, run.report.as_uri()) as stored:
            assert page.evaluate(MAIN_TEXT) == stored.evaluate(MAIN_TEXT)


def test_page_keeps_its_state_when_it_gets_a_new_chart_and_when_it_ends(browser, tmp_path) -> None:
    story = histories.cascade()
    story.add(100, "sample", series="kafka_throttle_s", target="broker", value=1)
    with follow(browser, histories.store(story.history(), tmp_path / "run")) as (page, run):
        run.advance(75)
        page.locator("#link-0.active").wait_for()
        unfold_charts(page)
        page.evaluate("lab.setView(-50, -30)")
        page.locator("#panel-backlog .plain").click()
        line = page.locator("#panel-backlog .toggle").first
        line.click()

        for seconds, new_part in ((40, "#panel-throttle"), (300, "#links")):
            assert page.locator(new_part).count() == 0
            run.advance(seconds)
            page.locator(new_part).wait_for(state="attached")
            page.locator('#panel-backlog .toggle[aria-pressed="false"]:focus').wait_for()
            assert page.evaluate("lab.view()") == [-50, -30]
            assert page.locator("#numbers-backlog table").is_visible()
        assert page.console_messages == []
