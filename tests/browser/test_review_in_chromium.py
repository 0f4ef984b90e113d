"""Tests what a reader takes from a report into a review: its top, its overview and its first page."""

import io

import pytest
from PIL import Image

from lab.backends.judging import JudgedRun
from lab.report.run.page import render_report
from tests.browser.pages import NEEDS_CHROMIUM, open_page, write_file
from tests.support import histories
from tests.support.recordings import recorded, with_experiment

pytestmark = NEEDS_CHROMIUM
BOTTOM = "part => part.getBoundingClientRect().bottom"
LETTER_PX = (725, 965)
"""US Letter has this size between the page's margins."""


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    """Provide the recorded cascade with two limits, of which one is broken."""
    limits = [
        {"name": "fast reads", "series": "agent_read_ms", "max": 1},
        {"name": "few evictions", "series": "evictions_total", "max": 1000},
    ]
    history = with_experiment(recorded("queries"), limits=limits)
    run = JudgedRun.read(histories.store(history, tmp_path_factory.mktemp("review") / "run"))
    run.write_files()
    return run


def test_missed_link_is_named_at_the_top_and_on_the_large_screen(browser, tmp_path):
    expected = {"verdict": "deviated", "links": [0, 1, 2, 3, 7]}
    story = histories.cascade().with_platform().asking(expected=expected)
    report = write_file(tmp_path / "report.html", render_report(*story.judged()))

    with open_page(browser, report.as_uri()) as page:
        reason = page.locator("header").get_by_text("link 7 (Vault down) was expected to fire")
        assert reason.is_visible()

        page.get_by_role("button", name="Large screen").click()
        page.locator("html.large").wait_for()
        assert reason.is_visible()
        assert page.locator("#overview .symbols").evaluate(BOTTOM) <= page.viewport_size["height"]


def test_page_saves_the_same_overview_as_the_export(browser, run):
    saved = {}
    with open_page(browser, run.report.as_uri(), (1280, "dark")) as page:
        for form in ("SVG", "PNG"):
            with page.expect_download() as download:
                page.locator("#overview").get_by_text(form, exact=True).click()
            saved[download.value.suggested_filename.rpartition("-")[2]] = (
                download.value.path().read_bytes()
            )
        assert page.console_messages == []

    assert saved["overview.svg"] == run.export("svg")["overview.svg"]
    from_page = Image.open(io.BytesIO(saved["overview.png"])).convert("RGB")
    exported = Image.open(io.BytesIO(run.export("png")["overview.png"])).convert("RGB")
    assert from_page.size == exported.size

    def red_pixels(image):
        return next(n for n, colour in image.getcolors(2**24) if colour == (0xBF, 0x3B, 0x2B))

    assert red_pixels(from_page) == pytest.approx(red_pixels(exported), rel=0.2)


def test_first_printed_page_has_the_result_the_overview_and_the_experiment(browser, run):
    width, height = LETTER_PX
    with open_page(browser, run.report.as_uri()) as page:
        page.evaluate("dispatchEvent(new Event('beforeprint'))")
        page.emulate_media(media="print")
        page.set_viewport_size({"width": width, "height": height})

        assert "replacement pods went to" in " ".join(
            page.locator("header, .about").all_inner_texts()
        )
        for part in ("h1", "#top-reasons", "#overview", ".about .hypothesis"):
            assert 0 < page.locator(part).last.evaluate(BOTTOM) <= height
        assert (
            page.locator(".about").evaluate("part => getComputedStyle(part).breakAfter") == "page"
        )
