"""Take the documentation's screenshots of a run, a sweep or a search for edges: `.venv/bin/python scripts/pictures.py runs/example`.

Needs Chromium and the development packages.
"""

import json
import shutil
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from playwright.sync_api import Page, sync_playwright

from lab.core.paths import project

WIDTH = 1040
MARGIN = 12
CHARTS = {
    "cascade": {
        "chain-logs": ("kafka", "shipped", "backlog"),
        "chain-nodes": ("throttled", "lease", "strips"),
        "chain-consul": ("pods", "members", "agents"),
        "chain-platform": ("logins", "backends", "failed"),
    },
    "shared-runtime": {"shared-runtime": ("throttled", "status", "listed", "strips")},
}
"""The report's charts in each picture of an experiment."""
PAGES = {"edge.html": ("edge", "main"), "sweep.html": ("remedies", "main > section")}
"""For the pages of several runs: the picture, and the part at whose end it stops."""
KEEP = """(names) => {
  const section = document.querySelector("section.zooms");
  for (const part of [...section.children]) {
    const wanted = part.matches(".ruler") || names.some((name) => part.id === `panel-${name}` || part.matches(`.${name}`));
    if (!wanted) part.remove();
  }
  section.style.marginTop = "40px";
  for (const button of section.querySelectorAll("button.plain")) button.remove();
}"""


def take_top(page: Page, report: str, picture: Path, down_to: str = "section.time") -> None:
    """Take the page from the top to the end of a part, by default the chain."""
    page.goto(report)
    page.wait_for_load_state("networkidle")
    bottom = _bottom(page, down_to)
    page.screenshot(path=picture, full_page=True, clip={"x": 0, "y": 0, "width": WIDTH, "height": bottom})


def take_charts(page: Page, report: str, folder: Path, pictures: Mapping[str, Sequence[str]]) -> None:
    """Take one picture for each group of charts."""
    for name, charts in pictures.items():
        page.goto(report)
        page.wait_for_load_state("networkidle")
        page.evaluate(KEEP, charts)
        top = _top(page, "section.zooms") - MARGIN
        size = {"x": 0, "y": top, "width": WIDTH, "height": _bottom(page, "section.zooms") - top}
        page.screenshot(path=folder / f"{name}.png", full_page=True, clip=size)


def take_all(page: Page, folder: Path) -> None:
    """Take the pictures of what is in this folder."""
    docs = project() / "docs"
    for name, (picture, down_to) in PAGES.items():
        if (folder / name).exists():
            take_top(page, (folder / name).as_uri(), docs / f"{picture}.png", down_to)
            return
    experiment = json.loads((folder / "verdict.json").read_text(encoding="utf-8"))["experiment"]
    report = (folder / "report.html").as_uri()
    if experiment == "cascade":
        take_top(page, report, docs / "cascade.png")
    take_charts(page, report, docs, CHARTS[experiment])


def _top(page: Page, place: str) -> float:
    return float(page.locator(place).first.evaluate("part => part.getBoundingClientRect().top + scrollY"))


def _bottom(page: Page, place: str) -> float:
    return float(page.locator(place).first.evaluate("part => part.getBoundingClientRect().bottom + scrollY"))


if __name__ == "__main__":
    with sync_playwright() as running:
        browser = running.chromium.launch(executable_path=shutil.which("chromium"))
        take_all(browser.new_page(viewport={"width": WIDTH, "height": 900}), Path(sys.argv[1]).resolve())
        browser.close()
