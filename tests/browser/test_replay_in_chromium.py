"""Plays the replay of a recorded incident in Chromium. The tests set the browser's clock."""

from contextlib import contextmanager
from pathlib import Path

import pytest
from playwright.sync_api import expect

from tests.browser.pages import (
    NEEDS_CHROMIUM,
    accessibility_violations,
    move_player,
    open_page,
    serve_runs,
    unfold_charts,
)

pytestmark = NEEDS_CHROMIUM
RECORDED = Path(__file__).parents[1] / "data" / "recorded"
expect.set_options(timeout=30_000)


@pytest.fixture(scope="module")
def address():
    with serve_runs(RECORDED) as site:
        yield f"{site}runs/cured/replay"


@contextmanager
def replay_with_stopped_clock(browser, address):
    with open_page(browser, "about:blank") as page:
        page.clock.install(time=0)
        page.clock.pause_at(3600)
        page.goto(address)
        yield page


def expect_moment(page, moment):
    """Check the player's time, and wait until the board's clock has it too."""
    expect(page.locator("#position")).to_have_text(moment)
    expect(page.locator(".incident-clock")).to_have_text(f"{moment} from Kafka's return")


def play_for(page, seconds):
    page.clock.fast_forward(1000 * seconds)


def test_player_plays_pauses_changes_speed_and_keeps_the_moment_in_its_address(browser, address):
    with replay_with_stopped_clock(browser, address) as page:
        expect_moment(page, "-70 s")
        assert "of +533" in page.locator(".position").inner_text()
        play_for(page, 4)
        expect_moment(page, "-50 s")

        page.get_by_label("Speed").select_option("20")
        play_for(page, 5)
        expect_moment(page, "+50 s")

        page.get_by_role("button", name="Pause").click()
        with open_page(browser, f"{address}?speed=60") as other:
            other.get_by_role("button", name="Next mark").click()
        play_for(page, 5)
        expect_moment(page, "+50 s")

        page.reload()
        play_for(page, 5)
        expect_moment(page, "+50 s")
        page.keyboard.press("Space")
        play_for(page, 1)
        expect_moment(page, "+70 s")

        play_for(page, 60)
        expect_moment(page, "+533 s")
        assert page.locator(".state .good").inner_text() == "Platform recovered"
        assert page.get_by_role("button", name="Play", exact=True).is_visible()
        assert page.locator("#overview .nodes strong").is_visible()

        page.get_by_role("button", name="Restart").click()
        expect_moment(page, "-70 s")
        assert page.locator("#overview .nodes strong").is_hidden()
        assert page.console_messages == []


def test_player_waits_while_the_server_is_away(browser, address):
    with replay_with_stopped_clock(browser, address) as page:
        page.context.set_offline(True)
        play_for(page, 2)
        expect(page.locator("#connection")).to_be_visible()

        page.context.set_offline(False)
        play_for(page, 30)
        expect_moment(page, "-60 s")
        expect(page.locator("#connection")).to_be_hidden()


def test_marks_and_keys_move_the_replay_and_the_page_keeps_its_state(browser, address):
    with open_page(browser, f"{address}?at=-70") as page:
        page.get_by_role("button", name="Kafka returns, at 0").click()
        expect_moment(page, "0 s")
        page.keyboard.press("n")
        page.keyboard.press("n")
        expect_moment(page, "+22 s")
        assert page.locator(".box.down").count() == 1
        page.locator(".marks .action").click()
        expect_moment(page, "+169 s")
        assert page.locator(".action-chip").is_visible()
        assert accessibility_violations(page) == []

        unfold_charts(page)
        page.evaluate("lab.setView(0, 60)")
        line = page.locator("#panel-backlog .toggle").first
        line.click()
        for key, moment in (("p", "+167 s"), ("ArrowLeft", "+157 s"), ("n", "+167 s")):
            page.keyboard.press(key)
            expect_moment(page, moment)
        expect(line).to_be_focused()
        assert (line.get_attribute("aria-pressed"), page.evaluate("lab.view()")) == (
            "false",
            [0, 60],
        )

        page.set_viewport_size({"width": 390, "height": 844})
        page.wait_for_function("() => document.documentElement.scrollWidth <= innerWidth")
        assert page.console_messages == []


COVERED_PARTS = """() => {
  const box = (element) => element.getBoundingClientRect();
  const findAll = (selector) => [...document.querySelectorAll(selector)];
  const playerTop = box(document.getElementById("player")).top;
  return [
    ...findAll(".box :is(.box-name, .pods i)").filter((part) => box(part).bottom > box(part.closest(".box")).bottom),
    ...findAll(".lane, .symbols, .link-list li").filter((part) => box(part).bottom > playerTop + 1),
    ...findAll(".marks button + button").filter((mark) => box(mark).left < box(mark.previousElementSibling).right),
    ...findAll(".headline").filter((part) => part.scrollHeight > part.clientHeight + 4),
  ].map((part) => part.className);
}"""
DRAWN_ARROWS = """() => [...document.querySelectorAll(".arrows li")].map((arrow) => {
  const { left, right, bottom } = arrow.getBoundingClientRect();
  const nameAt = (x) => document.elementFromPoint(x, bottom + 12).closest(".box").querySelector("b").textContent;
  const ends = arrow.matches(".left") ? [right, left] : [left, right];
  return [arrow.querySelector("b").textContent, ...ends.map(nameAt)].join(" ");
})"""


def test_large_screen_shows_a_room_where_the_pods_go(browser, address):
    with open_page(browser, f"{address}?at=152#large") as page:
        page.set_viewport_size({"width": 1366, "height": 768})
        page.wait_for_function(f"() => ({COVERED_PARTS})().length === 0")
        assert sorted(page.evaluate(DRAWN_ARROWS)) == [
            "1 pod Pending worker2",
            "1 pod worker5 Pending",
            "2 pods worker5 worker2",
            "3 pods Pending worker4",
        ]
        assert page.locator(".pod-key").is_visible()
        name = page.locator(".box-name b").first
        assert name.evaluate("name => parseFloat(getComputedStyle(name).fontSize)") >= 18

        move_player(page, 205)  # The redeployment fills the nodes with terminating pods.
        page.wait_for_function(f"() => ({COVERED_PARTS})().length === 0")
        page.keyboard.press("PageUp")
        expect_moment(page, "+169 s")

        page.keyboard.press("Escape")
        page.locator("html:not(.large)").wait_for()
        expect_moment(page, "+169 s")

        # The browser's Back button leaves it too, although the address has another moment by then.
        page.get_by_role("button", name="Large screen").click()
        move_player(page, 300)
        page.wait_for_url("**at=300#large")
        page.evaluate("history.back()")
        page.locator("html:not(.large)").wait_for()
