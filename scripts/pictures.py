"""Takes the manual's pictures of a result: `.venv/bin/python scripts/pictures.py runs/example`.

The folder may hold a run, a shipper test or a sweep. The script opens its page in Chromium, and
overwrites the matching files in docs/pictures. A run of `cascade` also gives the overview and the
animated replay. The script needs Chromium and the development packages.
"""

import json
import shutil
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from playwright.sync_api import Browser, Page, sync_playwright

from lab.core.paths import project
from scripts.manual.recording import record_replay

PICTURES_FOLDER = project() / "docs" / "pictures"
PAGE_WIDTH_PX = 1040
OVERVIEW_WIDTH_PX = 1160
WINDOW_HEIGHT_PX = 900
MARGIN_PX = 12


@dataclass(frozen=True, slots=True)
class PageTop:
    """Describes a picture of the top of a page.

    Args:
        marker_file: the file by which the kind of result is recognized.
        page_file: the page in the result's folder.
        last_element: the CSS selector of the element with which the picture ends.
        picture_file: the name of the picture.
    """

    marker_file: str
    page_file: str
    last_element: str
    picture_file: str


PAGE_TOPS = (
    PageTop("sweep.html", "sweep.html", "main > section", "sweep.png"),
    PageTop("summary.md", "report.html", "#scorecard tbody tr:nth-child(4)", "scorecard.png"),
)
"""A sweep and a shipper test each give one picture."""

CHART_PICTURES = {
    "cascade": {
        "chain-logs": ("kafka", "shipped", "backlog"),
        "chain-nodes": ("throttled", "lease", "strips"),
        "chain-consul": ("pods", "poison", "agents"),
        "chain-platform": ("logins", "backends", "failed"),
    },
    "shared-runtime": {"shared-runtime": ("throttled", "status", "listed", "strips")},
}
"""The pictures of each experiment by name, and the report's charts that each picture shows."""

CHARTS_SECTION = "section.zooms"
KEEP_ONLY_CHARTS_JS = """(names) => {
  const section = document.querySelector("section.zooms");
  const find = (name) => section.querySelector(`#panel-${name}, #${name}`);
  section.replaceChildren(section.querySelector("#ruler"), ...names.map(find).filter(Boolean));
  lab.charts.filter(({ holder }) => holder.isConnected).forEach(lab.draw);
  section.style.marginTop = "40px";
  for (const button of section.querySelectorAll("button.plain")) button.remove();
}"""
"""Reduces a report's charts to the time axis and the named ones, and removes their buttons."""


def take_pictures(browser: Browser, folder: Path) -> None:
    """Take every picture that the manual shows of the result in this folder."""
    page = browser.new_page(viewport={"width": PAGE_WIDTH_PX, "height": WINDOW_HEIGHT_PX})

    for top in PAGE_TOPS:
        if (folder / top.marker_file).exists():
            screenshot_page_top(page, folder, top)
            return

    verdict = json.loads((folder / "verdict.json").read_text(encoding="utf-8"))
    experiment = verdict["experiment"]
    report = folder / "report.html"
    if experiment == "cascade":
        screenshot_overview(browser, report, PICTURES_FOLDER / "overview.png")
        record_replay(browser, folder, PICTURES_FOLDER / "cascade.gif")

    for name, charts in CHART_PICTURES[experiment].items():
        screenshot_charts(page, report, charts, PICTURES_FOLDER / f"{name}.png")


def screenshot_page_top(page: Page, folder: Path, top: PageTop) -> None:
    """Take a result's page from its top to the end of `top.last_element`."""
    _open(page, folder / top.page_file)
    bottom_px = _edge_px(page, top.last_element, "bottom")
    _screenshot_band(page, 0, bottom_px, PICTURES_FOLDER / top.picture_file)


def screenshot_overview(browser: Browser, report: Path, picture: Path) -> None:
    """Take the summary and the overview of a report, at twice the resolution."""
    page = browser.new_page(
        viewport={"width": OVERVIEW_WIDTH_PX, "height": WINDOW_HEIGHT_PX}, device_scale_factor=2
    )
    page.goto(report.as_uri())
    page.locator(".mode").evaluate("button => button.remove()")

    height_px = _edge_px(page, "#overview", "bottom") + MARGIN_PX
    page.screenshot(
        path=picture, clip={"x": 0, "y": 0, "width": OVERVIEW_WIDTH_PX, "height": height_px}
    )
    page.close()


def screenshot_charts(page: Page, report: Path, charts: Sequence[str], picture: Path) -> None:
    """Take the named charts of a report, one below the other."""
    _open(page, report)
    page.evaluate(KEEP_ONLY_CHARTS_JS, charts)

    top_px = _edge_px(page, CHARTS_SECTION, "top") - MARGIN_PX
    bottom_px = _edge_px(page, CHARTS_SECTION, "bottom")
    _screenshot_band(page, top_px, bottom_px, picture)


def _open(page: Page, file: Path) -> None:
    page.goto(file.as_uri())
    page.wait_for_load_state("networkidle")


def _edge_px(page: Page, selector: str, edge: str) -> float:
    """Return how far the "top" or "bottom" edge of an element is from the top of the page."""
    script = f"element => element.getBoundingClientRect().{edge} + scrollY"
    return float(page.locator(selector).first.evaluate(script))


def _screenshot_band(page: Page, top_px: float, bottom_px: float, picture: Path) -> None:
    """Take the whole width of the page between two heights, also beyond the window."""
    page.screenshot(
        path=picture,
        full_page=True,
        clip={"x": 0, "y": top_px, "width": PAGE_WIDTH_PX, "height": bottom_px - top_px},
    )


def main() -> None:
    """Take the pictures of the folder that the command line names."""
    folder = Path(sys.argv[1]).resolve()
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
        take_pictures(browser, folder)
        browser.close()


if __name__ == "__main__":
    main()
