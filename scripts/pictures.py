"""Takes every picture of the manual again: `.venv/bin/python scripts/pictures.py`.

The script makes the results that the manual shows, from the lab's recordings and the simulator. It
opens their pages in Chromium, and overwrites the files in docs/pictures. It needs Chromium and the
development packages, but no Docker.
"""

import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory

from playwright.sync_api import Browser, Page, sync_playwright

from lab.core.paths import project
from scripts.manual.chromium import CHROMIUM
from scripts.manual.recording import record_replay

PICTURES_FOLDER = project() / "docs" / "pictures"
PAGE_WIDTH_PX = 1040
OVERVIEW_WIDTH_PX = 1160
WINDOW_HEIGHT_PX = 900
MARGIN_PX = 12

SWEEP = "sweep cascade --world sim --fix sidecar-limit --fix no-eviction"
"""This is the command that docs/experiments/sweeps.md shows above its picture."""

CHART_PICTURES = {
    "chain-logs": ("kafka", "shipped", "backlog"),
    "chain-nodes": ("throttled", "lease", "strips"),
    "chain-consul": ("pods", "poison", "agents"),
    "chain-platform": ("logins", "backends", "failed"),
    "cure": ("poison", "logins", "strips"),
}
"""The pictures of the incident by name, and the report's charts that each one shows."""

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
    """Make each result in this empty folder, and take its pictures."""
    page = browser.new_page(viewport={"width": PAGE_WIDTH_PX, "height": WINDOW_HEIGHT_PX})

    incident = _make_result("example", folder / "example")
    report = incident / "report.html"
    screenshot_overview(browser, report, PICTURES_FOLDER / "overview.png")
    for name, charts in CHART_PICTURES.items():
        screenshot_charts(page, report, charts, PICTURES_FOLDER / f"{name}.png")
    record_replay(browser, incident, PICTURES_FOLDER / "cascade.gif")

    scorecard = _make_result("example --shippers", folder / "shippers") / "report.html"
    screenshot_page_top(page, scorecard, "#scorecard tbody tr:nth-child(4)", "scorecard.png")

    sweep = _make_result(SWEEP, folder / "fixes") / "sweep.html"
    screenshot_page_top(page, sweep, "main > section", "sweep.png")


def _make_result(arguments: str, out: Path) -> Path:
    command = [sys.executable, "-m", "lab.cli", *arguments.split(), "--out", out.name]
    subprocess.run(command, cwd=out.parent, check=True, stdout=subprocess.DEVNULL)
    return out


def screenshot_page_top(page: Page, file: Path, last_element: str, picture_name: str) -> None:
    """Take a page from its top to the end of the element with this CSS selector."""
    _open(page, file)
    bottom_px = _edge_px(page, last_element, "bottom")
    _screenshot_band(page, 0, bottom_px, PICTURES_FOLDER / picture_name)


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
    """Take all pictures."""
    with sync_playwright() as playwright, TemporaryDirectory() as folder:
        browser = playwright.chromium.launch(executable_path=CHROMIUM)
        take_pictures(browser, Path(folder))
        browser.close()


if __name__ == "__main__":
    main()
