"""Opens the report and the live page of a shipper test, and the live page of an experiment with shippers, in Chromium."""

import pytest

from lab.shippers.scorecard.stored import judge_folder
from tests.browser.pages import (
    NEEDS_CHROMIUM,
    VIEWS,
    accessibility_violations,
    move_player,
    open_page,
    serve_runs,
)
from tests.browser.test_live_page_in_chromium import MAIN_TEXT, follow
from tests.support import histories
from tests.support.shipper_tests import FLUENT_BIT, outcome, store

pytestmark = NEEDS_CHROMIUM
SHIPPERS = (
    FLUENT_BIT,
    FLUENT_BIT.model_copy(
        update={"name": "<img src=x onerror=alert(1)>", "program": "otel-collector"}
    ),
)
OUTCOMES = {
    "outage": [outcome(lost=200), outcome(duplicates=40)],
    "backlog": [outcome(lost=3), outcome(happened=False)],
    "topic-recreated": [outcome(), outcome(never_arrived=700, stuck=True)],
}
FAULT_IS_SHADED = """() => {
  const { plot } = lab.charts[0];
  const row = plot.ctx.getImageData(0, plot.valToPos(110, "y", true), plot.ctx.canvas.width, 1).data;
  const alpha = (at) => row[4 * Math.round(plot.valToPos(at, "x", true)) + 3];
  return alpha(35) > alpha(17);
}"""


@pytest.fixture
def folder(tmp_path):
    stored = store(tmp_path / "run", OUTCOMES, shippers=SHIPPERS, accepted=["backlog"])
    judge_folder(stored).write_files()
    return stored


@pytest.mark.parametrize("view", VIEWS)
def test_report_shows_the_scorecard_the_advice_and_a_chart_for_each_scenario(browser, folder, view):
    with open_page(browser, (folder / "report.html").as_uri(), view) as page:
        states = page.locator("#scorecard td").evaluate_all(
            "cells => cells.map((cell) => cell.className)"
        )
        assert states == ["failed", "passed", "accepted", "unknown", "passed", "failed"]
        assert page.locator("h1").inner_text() == "2 of 2 shippers lost lines."
        assert (page.locator("details.fold[open]").count(), accessibility_violations(page)) == (
            0,
            [],
        )
        page.locator("#results a").first.click()
        page.locator("#scorecard a").first.click()
        page.wait_for_function("() => lab.charts[0].plot.width > 200")
        assert "rdkafka.message.timeout.ms 0" in page.locator(".fix pre").first.inner_text()
        assert page.locator(".chart canvas").count() == 3
        assert page.evaluate("lab.charts[0].panel.lines.map((line) => line.y.at(-1))") == [
            800,
            1000,
            1000,
        ]
        assert page.evaluate(FAULT_IS_SHADED)
        page.get_by_role("button", name="round 2").click()
        assert page.evaluate("lab.view()") == [100, 200]
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
        assert (
            page.console_messages,
            page.locator("img").count(),
            accessibility_violations(page),
        ) == ([], 0, [])


def test_live_page_follows_the_test_and_ends_as_the_report(browser, folder):
    with follow(browser, folder) as (page, run):
        run.advance(41)
        page.locator("#scorecard .running", has_text="250 of 500 arrived").first.wait_for()
        assert "Kafka away" in page.locator("#progress").inner_text()
        assert page.locator("#scorecard .waiting").count() == 4
        assert page.evaluate(FAULT_IS_SHADED)
        run.advance(40)
        page.wait_for_function("() => lab.charts[0].panel.lines[2].x.at(-1) === 80")
        assert "Kafka away" not in page.locator("#progress").inner_text()
        run.advance(40)
        page.locator("#scorecard .failed").wait_for()
        assert accessibility_violations(page) == []
        run.advance(200)
        page.locator(".advice").first.wait_for()
        assert page.console_messages == []
        with open_page(browser, (folder / "report.html").as_uri()) as stored:
            page.wait_for_function("() => document.querySelectorAll('.chart canvas').length === 3")
            assert page.evaluate(MAIN_TEXT) == stored.evaluate(MAIN_TEXT)


def test_replay_moves_through_the_test_in_both_directions(browser, folder):
    with (
        serve_runs(folder.parent) as address,
        open_page(browser, f"{address}runs/run/replay?at=121") as page,
    ):
        assert page.locator("#scorecard .failed").count() == 1
        move_player(page, 41)
        assert page.locator("#scorecard .failed").count() == 0
        assert "250 of 500 arrived" in page.locator("#scorecard .running").first.inner_text()
        assert (page.locator(".chart canvas").count(), page.console_messages) == (3, [])


def test_live_page_of_an_experiment_shows_its_shippers(browser, tmp_path):
    story = histories.cascade()
    story.series(
        "shipper_undelivered_lines", "filebeat", lambda at_s: 7 if at_s < histories.OUTAGE else 4500
    )
    with follow(browser, histories.store(story.history(), tmp_path / "run")) as (page, run):
        run.advance(20)
        page.locator("#live-shippers li", has_text="7 lines").wait_for()
        run.advance(55)
        page.locator("#live-shippers li", has_text="4,500 lines").wait_for()
        assert (page.locator("#live-shippers b").inner_text(), page.console_messages) == (
            "filebeat",
            [],
        )
