"""Follows a replayed run in Chromium, through the real server. The test sets the replay's clock, so nothing waits for real time."""

import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.backends.judging import judge_and_report
from tests.browser.pages import NEEDS_CHROMIUM, accessibility_violations, open_page, serve_runs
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


@pytest.fixture
def replay(tmp_path: Path) -> Iterator[tuple[str, SteppedClock, Path]]:
    story = histories.cascade().asking(title="<img src=x onerror=alert(1)>")
    folder = judge_and_report(histories.store(story.history(), tmp_path / "run")).folder
    clock = SteppedClock()
    with serve_runs(tmp_path, clock) as address:
        yield f"{address}runs/run/replay?speed=1", clock, folder / "report.html"


def test_page_follows_the_run_survives_a_lost_connection_and_ends_as_the_report(
    browser, replay
) -> None:
    address, clock, report = replay
    with open_page(browser, address) as page:
        clock.advance(20)
        page.wait_for_function(f"() => lab.charts.length > 12 && {LAST_POINT} >= -73")
        assert page.locator(".big strong").first.inner_text() == "Steady state"
        assert page.locator("h1").inner_text() == "<img src=x onerror=alert(1)>"
        assert page.locator(".link-list li:not(.waiting), .box.down").count() == 0

        clock.advance(55)
        page.locator("#link-0.active").wait_for()
        assert "Kafka away" in page.locator(".fault-chip").inner_text()
        assert page.locator("#link-3.waiting").count() == 1
        assert page.console_messages == []

        page.context.set_offline(True)
        page.locator("#connection").wait_for()
        clock.advance(55)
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
        for last in (".link-list li:last-child", "#overview", ".boxes"):
            # An update replaces the list, so the element is found and measured in one call.
            assert (
                360
                < page.evaluate(
                    "last => document.querySelector(last).getBoundingClientRect().bottom", last
                )
                <= 720
            )
        page.get_by_role("button", name="Full page").click()

        clock.advance(200)
        page.locator("#links").wait_for()
        assert all(url.startswith(address) for url in page.requested_urls)
        assert [
            message
            for message in page.console_messages
            if "ERR_INTERNET_DISCONNECTED" not in message
        ] == []
        assert page.locator(".chart canvas").count() == page.locator(".chart").count()
        assert page.get_by_role("link", name="All runs").count() == 1
        with open_page(browser, report.as_uri()) as stored:
            assert page.evaluate(MAIN_TEXT) == stored.evaluate(MAIN_TEXT)


HIDDEN_PARTS = """() => {
  const bottom = (element) => element.getBoundingClientRect().bottom;
  const clipped = [...document.querySelectorAll(".box :is(.box-name, .pods i, .meter, .count)")].filter(
    (part) => bottom(part) > Math.min(bottom(part.parentElement), bottom(part.closest(".box")), innerHeight) + 1);
  const boxesTop = document.querySelector(".boxes").getBoundingClientRect().top;
  const covered = [...document.querySelectorAll("#overview .lane")].filter((lane) => bottom(lane) > boxesTop);
  return [...clipped, ...covered].map((part) => part.className);
}"""


@pytest.mark.parametrize(("width", "height"), [(1920, 1080), (1280, 720)])
def test_large_screen_shows_every_node_and_pod(browser, tmp_path, width, height) -> None:
    histories.store(histories.cascade().with_platform().history(), tmp_path / "run")
    clock = SteppedClock()
    with (
        serve_runs(tmp_path, clock) as address,
        open_page(browser, f"{address}runs/run/replay?speed=1#large") as page,
    ):
        page.set_viewport_size({"width": width, "height": height})
        clock.advance(130)
        page.locator(".box.down .terminating").first.wait_for()
        page.locator("#overview .nodes .down").first.wait_for()

        assert page.locator(".pods i").count() >= histories.PODS
        assert page.evaluate(HIDDEN_PARTS) == []
