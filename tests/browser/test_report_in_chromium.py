"""Tests the report in Chromium."""

import itertools
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.cli.example_command import RECORDED_RUN_FOLDER
from lab.report.folder import read_and_judge
from lab.report.run.page import render_report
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
def report(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return write_file(
        tmp_path_factory.mktemp("report") / "report.html",
        render_report(*histories.cascade().judged()),
    )


@pytest.fixture
def opened(browser, report: Path, request: pytest.FixtureRequest) -> Iterator:
    with open_page(browser, report.as_uri(), getattr(request, "param", VIEWS[0])) as page:
        unfold_charts(page)
        page.evaluate("lab.setView(...lab.whole)")
        yield page


COLOURS = """canvas => { const d = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height).data;
    const seen = new Set(); for (let i = 0; i < d.length; i += 4) seen.add(d[i] << 16 | d[i+1] << 8 | d[i+2]); return seen.size; }"""


@pytest.mark.parametrize("opened", VIEWS, indirect=True)
def test_charts_draw_without_console_errors_requests_or_accessibility_violations(
    opened, report: Path
) -> None:
    charts = opened.locator(".chart").count()
    assert charts >= 12
    assert opened.locator(".chart canvas").count() == charts
    assert all(canvas.evaluate(COLOURS) > 5 for canvas in opened.locator(".chart canvas").all())
    assert all(
        "peak" in (chart.get_attribute("aria-label") or "")
        for chart in opened.locator(".chart").all()
    )
    assert opened.evaluate("document.documentElement.scrollWidth <= innerWidth")
    opened.evaluate("for (const part of document.querySelectorAll('details')) part.open = true")
    opened.locator("#panel-pods .plain").click()
    assert accessibility_violations(opened) == []
    assert opened.console_messages == []
    assert opened.requested_urls == [report.as_uri()]


@pytest.mark.parametrize(("width", "height"), [(1366, 768), (390, 1200)])
def test_the_summary_and_the_whole_overview_fit_the_first_screen(
    browser, tmp_path: Path, width: int, height: int
) -> None:
    report = write_file(
        tmp_path / "report.html", render_report(*read_and_judge(RECORDED_RUN_FOLDER))
    )
    with open_page(browser, report.as_uri(), (width, "light")) as page:
        page.set_viewport_size({"width": width, "height": height})
        assert page.locator("#overview .lane:not(.axis, .action)").count() == 9
        assert (
            page.locator("#overview").evaluate("part => part.getBoundingClientRect().bottom")
            <= height
        )
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
        assert page.locator(".chart:visible").count() == 0
        assert accessibility_violations(page) == []
        page.set_viewport_size({"width": 1280, "height": 720})
        page.get_by_role("button", name="Large screen").click()
        page.locator("html.large").wait_for()
        for last in (".sentence", "#overview", ".link-list li:last-child"):
            assert (
                0
                < page.locator(last).evaluate("part => part.getBoundingClientRect().bottom")
                <= 720
            )


def test_a_legend_gives_the_peak_of_the_time_shown(opened) -> None:
    value = opened.locator("#panel-pods .legend li", has_text="terminating").locator(".value")
    assert value.inner_text() == "peak 40 pods"
    opened.get_by_role("button", name="steady", exact=True).click()
    assert value.inner_text() == "peak 0 pods"


def test_a_long_word_breaks_on_a_phone(browser, tmp_path: Path) -> None:
    story = histories.baseline().asking(title="Donaudampfschifffahrt" * 9, hypothesis="x" * 200)
    page = write_file(tmp_path / "report.html", render_report(*story.judged()))
    with open_page(browser, page.as_uri(), (390, "light")) as opened:
        assert opened.evaluate("document.documentElement.scrollWidth <= innerWidth")


def test_axes_are_aligned_with_the_timeline(opened) -> None:
    edges = "selector => [...document.querySelectorAll(selector)].map(e => { const b = e.getBoundingClientRect(); return [b.left, b.right]; })"
    plots = opened.evaluate(edges, ".plot, .track") + opened.evaluate(edges, ".u-over")
    assert max(left for left, _ in plots) - min(left for left, _ in plots) <= 1.5
    assert max(right for _, right in plots) - min(right for _, right in plots) <= 1.5


def test_the_cursor_shows_the_values_of_all_charts_clear_of_their_axes(opened) -> None:
    over = opened.locator("#panel-pods .u-over")
    over.scroll_into_view_if_needed()
    over.hover(position={"x": 400, "y": 40})
    assert opened.locator(".clock").first.inner_text().startswith("at ")
    assert opened.locator(".value.live").count() > 20
    opened.mouse.move(5, 5)
    assert opened.locator(".value.live").count() == 0
    opened.evaluate("lab.pointAt(40)")
    reach = """[...document.querySelectorAll(".panel")].map(panel => Math.max(...[...panel.querySelectorAll(".value.live")]
        .map(value => value.getBoundingClientRect().right)) - panel.querySelector(".chart").getBoundingClientRect().left)"""
    assert max(opened.evaluate(reach)) <= 10  # pixels; the longest word at an axis leaves as much


def test_the_cursor_follows_the_keyboard_too(opened) -> None:
    opened.locator("#panel-agents .chart").focus()
    for _ in range(12):
        opened.keyboard.press("Shift+ArrowRight")
    assert opened.locator(".clock").first.inner_text() == "at +30.0 s"
    running = opened.locator("#panel-pods .legend li", has_text="running").locator(".value")
    assert running.inner_text() == "14 pods"
    opened.keyboard.press("Escape")
    assert opened.locator(".clock").first.inner_text() == "seconds from Kafka's return"


PAPER = 703
"""Columns of pixels: A4 between the page's own margins."""


@pytest.mark.parametrize("opened", [(1280, "dark"), (390, "light")], indirect=True)
def test_print_layout_is_aligned_and_uses_light_colours(opened) -> None:
    opened.evaluate("dispatchEvent(new Event('beforeprint'))")
    opened.emulate_media(media="print")
    opened.set_viewport_size({"width": PAPER, "height": 1000})
    assert opened.evaluate("document.documentElement.scrollWidth") <= PAPER
    edges = "which => [...document.querySelectorAll(which)].map(e => { const b = e.getBoundingClientRect(); return [b.left, b.right]; })"
    plots = opened.evaluate(edges, ".time .plot") + opened.evaluate(edges, ".u-over")
    for side in zip(*plots, strict=True):
        assert max(side) - min(side) <= 1.5
    rows = opened.evaluate(
        """[...document.querySelectorAll(".zooms .fold > .row")].map(row => [row.getBoundingClientRect().top,
        Math.max(...[...row.querySelectorAll("td, canvas, li, p")].map(part => part.getBoundingClientRect().bottom))])"""
    )
    assert len(rows) > 12
    assert all(bottom <= top + 1 for (_, bottom), (top, _) in itertools.pairwise(rows))
    kept = "e => [getComputedStyle(e).printColorAdjust, getComputedStyle(document.body).color]"
    for place in (".shade", ".strip i", ".badge", ".swatch"):
        assert opened.locator(place).first.evaluate(kept) == ["exact", "rgb(29, 33, 38)"]
    assert opened.locator(".log tbody tr:visible").count() == 30
    opened.pdf()
    assert opened.console_messages == []


def visible_range(page) -> list[float]:
    return [round(float(at), 1) for at in page.evaluate("lab.view()")]


def test_the_page_opens_on_the_incident_and_overview_and_chain_have_the_same_scale(
    browser, report: Path
) -> None:
    with open_page(browser, report.as_uri(), VIEWS[0]) as page:
        begin_s, end_s = visible_range(page)
        assert begin_s == -75  # This is 30 s before the outage.
        assert page.get_by_role("button", name="incident").get_attribute("aria-pressed") == "true"
        page.evaluate("lab.pointAt(17)")  # The first node is lost at this time.
        plot, dot, cursor = (
            page.locator(f"#chain .chain {part}").nth(place).bounding_box()
            for part, place in (("svg", 0), (".fired:is(circle)", 3), (".now", 0))
        )
        expected_x = plot["x"] + plot["width"] * (17 - begin_s) / (end_s - begin_s)
        lost = page.locator("#overview .nodes .down").first.bounding_box()
        assert [dot["x"] + dot["width"] / 2, cursor["x"], lost["x"]] == pytest.approx(
            [expected_x] * 3, abs=2
        )
        page.get_by_role("button", name="all", exact=True).click()
        assert visible_range(page) == [-90, 195]


def test_zoom_applies_to_charts_strips_and_ruler(opened) -> None:
    opened.get_by_role("button", name="flood", exact=True).click()
    assert visible_range(opened) == [0, 75]
    assert (
        opened.get_by_role("button", name="flood", exact=True).get_attribute("aria-pressed")
        == "true"
    )
    assert opened.evaluate(
        "lab.charts.every(({plot}) => plot.scales.x.min === 0 && plot.scales.x.max === 75)"
    )
    strip, lost = (
        opened.locator(f"#strips li:nth-child(3) {part}").bounding_box()
        for part in (".strip", ".ready-Unknown")
    )
    assert (lost["x"] - strip["x"]) / strip["width"] == pytest.approx((112 - 95) / 75, abs=0.01)
    assert opened.locator(".zooms .ruler .at").first.inner_text() == "0 s"
    opened.get_by_role("button", name="all", exact=True).click()
    assert visible_range(opened) == [-90, 195]


def test_dragging_over_a_chart_zooms_and_a_double_click_shows_all_again(opened) -> None:
    over = opened.locator("#panel-shipped .u-over")
    over.scroll_into_view_if_needed()
    box = over.bounding_box()
    opened.mouse.move(box["x"] + box["width"] / 4, box["y"] + 30)
    opened.mouse.down()
    opened.mouse.move(box["x"] + box["width"] / 2, box["y"] + 30, steps=4)
    opened.mouse.up()
    begin_s, end_s = visible_range(opened)
    assert begin_s == pytest.approx(285 / 4 - 90, abs=1)
    assert end_s == pytest.approx(285 / 2 - 90, abs=1)
    over.dblclick()
    assert visible_range(opened) == [-90, 195]


def test_a_chart_is_zoomed_by_keys_and_says_what_it_shows(opened) -> None:
    chart = opened.locator("#panel-members .chart")
    chart.focus()
    for key in ("Home", "Shift+ArrowRight", "+"):
        opened.keyboard.press(key)
    assert visible_range(opened) == [-85, 57.5]
    assert chart.get_attribute("aria-valuenow") == "-80.0"
    assert (
        chart.get_attribute("aria-valuetext")
        == "at -80.0 s: alive 53 members, failed 0 members, left 0 members, marked as failed, but running 0 members"
    )
    opened.keyboard.press("Escape")
    assert visible_range(opened) == [-90, 195]


def test_a_name_switches_its_line_off_and_on_and_the_stack_closes(opened) -> None:
    top = "lab.charts.find(({panel}) => panel.id === 'pods').panel.lines[0].y.at(-1)"
    pending = opened.locator("#panel-pods .toggle", has_text="pending")
    assert opened.evaluate(top) == 40
    pending.click()
    assert pending.get_attribute("aria-pressed") == "false"
    assert opened.evaluate(top) == 26
    pending.click()
    assert opened.evaluate(top) == 40


def test_raw_numbers_are_one_click_away_and_can_be_saved(opened) -> None:
    opened.get_by_role("button", name="Numbers of Pods by state").click()
    table = opened.locator("#numbers-pods table")
    assert table.locator("th").all_inner_texts() == [
        "at (s)",
        "terminating (pods)",
        "pending (pods)",
        "running (pods)",
        "evicted so far (pods)",
    ]
    row = table.locator('tbody tr:has(td:first-child:text-is("55")) td').all_inner_texts()
    assert row == ["55", "20", "26", "14", "20"]
    with opened.expect_download() as saved:
        opened.get_by_role("button", name="Save as CSV").click()
    lines = Path(saved.value.path()).read_text(encoding="utf-8").splitlines()
    assert lines[0].startswith('"at_s","terminating (pods)"')
    assert "55,20,26,14,20" in lines


def test_event_log_moves_the_cursor_and_filters_by_text_and_time(opened) -> None:
    rows = opened.locator(".log tbody tr:not([hidden])")
    assert rows.count() == 44
    opened.locator(".find input").fill("nodenotready worker2")
    assert rows.count() == 1
    rows.get_by_role("button").click()
    assert opened.locator(".clock").first.inner_text() == "at +17.1 s"
    assert opened.locator(".log .near").count() == 1
    opened.locator(".find input").fill("")
    opened.get_by_role("button", name="observation", exact=True).click()
    assert rows.count() == 0


def test_each_link_says_what_led_to_it_back_to_the_step(opened) -> None:
    opened.locator(".chain a", has_text="Pods evicted").click()
    row = opened.locator("#link-4")
    assert row.evaluate("row => row.matches(':target')")
    row.locator("summary").click()
    told = row.locator(".path li").all_inner_texts()
    assert "evicting" in told[0]
    assert "node worker2 was lost" in told[1]
    assert "timeline step" in told[-1]
