"""Makes the manual's pictures of a run, a shipper test or a sweep: `.venv/bin/python scripts/pictures.py runs/example`.

For a run of `cascade` it also takes the overview and records the live page. It needs Chromium and the development packages.
"""

import io
import json
import shutil
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from urllib.parse import urlsplit

from PIL import Image
from playwright.sync_api import Browser, Page, Route, sync_playwright

from lab.adapters.clock import SystemClock
from lab.core.paths import project
from lab.results.routes import ReportSite
from lab.results.run_index import ListedRun, RunIndex

PAGE_WIDTH_PX, OVERVIEW_WIDTH_PX = 1040, 1160
TOP_MARGIN_PX = 12
CHARTS_BY_PICTURE = {
    "cascade": {
        "chain-logs": ("kafka", "shipped", "backlog"),
        "chain-nodes": ("throttled", "lease", "strips"),
        "chain-consul": ("pods", "members", "agents"),
        "chain-platform": ("logins", "backends", "failed"),
    },
    "shared-runtime": {"shared-runtime": ("throttled", "status", "listed", "strips")},
}
"""Each picture of an experiment shows these charts of the report."""
PAGE_TOP_PICTURES = {
    "sweep.html": ("sweep.html", "sweep", "main > section"),
    "summary.md": ("report.html", "scorecard", "#scorecard tbody tr:nth-child(4)"),
}
"""A folder with one of these files gives one picture: the page, the picture's name, and the part with which it ends."""
KEEP_ONLY_CHARTS_JS = """(names) => {
  const section = document.querySelector("section.zooms");
  const parts = names.map((name) => section.querySelector(`#panel-${name}, #${name}`)).filter(Boolean);
  section.replaceChildren(section.querySelector("#ruler"), ...parts);
  lab.charts.filter(({ holder }) => holder.isConnected).forEach(lab.draw);
  section.style.marginTop = "40px";
  for (const button of section.querySelectorAll("button.plain")) button.remove();
}"""
RECORDING_BYTES_MAX = 1_000_000
RECORDING_SPEED = 13
"""Each frame of the recording is this many seconds of the run."""
FRAME_MS, LAST_FRAME_MS = 300, 4000
SEEK_ANIMATIONS_JS = (
    "share => document.getAnimations().map((each) => { each.pause(); each.currentTime = share * each.effect.getTiming().duration; }).length"
)


class SteppedClock(SystemClock):
    """Jumps ahead instead of sleeping, so that a recording does not depend on the speed of the machine."""

    def __init__(self) -> None:
        self._now_s = 0.0

    def now_s(self) -> float:
        return self._now_s

    def sleep(self, seconds: float) -> None:
        self._now_s += seconds


def record_replay_gif(browser: Browser, run: Path, picture: Path) -> None:
    """Record the large-screen mode of a replay as an animated GIF. The script answers the page's requests itself, one per frame."""
    site = ReportSite(RunIndex(run.parent, SteppedClock()))
    page = browser.new_page(viewport={"width": 1120, "height": 630}, color_scheme="dark")
    polls: list[Route] = []

    def answer(route: Route) -> None:
        address = urlsplit(route.request.url)
        reply = site.answer(f"{address.path}?{address.query}")
        route.fulfill(status=reply.status, content_type=reply.kind, body=reply.body)

    page.route("**/*", lambda route: polls.append(route) if "wait=" in route.request.url else answer(route))
    page.goto(f"http://localhost/runs/{ListedRun(run.name).url_segment}/replay?speed={RECORDING_SPEED}#large")
    frames: list[tuple[bytes, int]] = []
    while not page.locator("#links").count():
        if not polls:
            page.wait_for_timeout(20)
            continue
        shares = (0.35, 0.6, 1) if page.evaluate(SEEK_ANIMATIONS_JS, 0) else (1,)  # Moving pods get two more frames.
        for share in shares:
            page.evaluate(SEEK_ANIMATIONS_JS, share)
            frames.append((page.screenshot(), FRAME_MS if len(shares) == 1 else FRAME_MS // 2))
        answer(polls.pop())
    frames.append((page.screenshot(), LAST_FRAME_MS))
    page.close()
    _save_gif(frames[1:], picture)


def _save_gif(frames: Sequence[tuple[bytes, int]], picture: Path) -> None:
    """Save the frames with one palette, so that each frame only stores the pixels that changed."""
    images = [Image.open(io.BytesIO(png)).convert("RGB") for png, _ in frames]
    samples = images[:: len(images) // 4]
    sheet = Image.new("RGB", (images[0].width, images[0].height * len(samples)))
    for row, image in enumerate(samples):
        sheet.paste(image, (0, row * image.height))
    palette = sheet.quantize(96, Image.Quantize.FASTOCTREE)
    first, *others = (image.quantize(palette=palette, dither=Image.Dither.NONE) for image in images)
    first.save(picture, save_all=True, append_images=others, duration=[duration_ms for _, duration_ms in frames], loop=0, optimize=True)
    if (size := picture.stat().st_size) > RECORDING_BYTES_MAX:
        sys.exit(f"{picture} has {size:,} bytes, and the limit is {RECORDING_BYTES_MAX:,}. Raise RECORDING_SPEED.")


def screenshot_page_top(page: Page, report: str, picture: Path, down_to: str) -> None:
    """Take the page from the top to the end of a part."""
    page.goto(report)
    page.wait_for_load_state("networkidle")
    bottom = _element_bottom_px(page, down_to)
    page.screenshot(path=picture, full_page=True, clip={"x": 0, "y": 0, "width": PAGE_WIDTH_PX, "height": bottom})


def screenshot_overview(browser: Browser, report: str, picture: Path) -> None:
    """Take the summary and the overview, at twice the resolution."""
    page = browser.new_page(viewport={"width": OVERVIEW_WIDTH_PX, "height": 900}, device_scale_factor=2)
    page.goto(report)
    page.locator(".mode").evaluate("button => button.remove()")
    bottom = _element_bottom_px(page, "#overview") + TOP_MARGIN_PX
    page.screenshot(path=picture, clip={"x": 0, "y": 0, "width": OVERVIEW_WIDTH_PX, "height": bottom})
    page.close()


def screenshot_charts(page: Page, report: str, folder: Path, pictures: Mapping[str, Sequence[str]]) -> None:
    """Take one picture for each group of charts."""
    for name, charts in pictures.items():
        page.goto(report)
        page.wait_for_load_state("networkidle")
        page.evaluate(KEEP_ONLY_CHARTS_JS, charts)
        top = _element_top_px(page, "section.zooms") - TOP_MARGIN_PX
        size = {"x": 0, "y": top, "width": PAGE_WIDTH_PX, "height": _element_bottom_px(page, "section.zooms") - top}
        page.screenshot(path=folder / f"{name}.png", full_page=True, clip=size)


def screenshot_folder(page: Page, folder: Path) -> None:
    """Take the pictures of what is in this folder."""
    pictures = project() / "docs" / "pictures"
    for marker, (name, picture, down_to) in PAGE_TOP_PICTURES.items():
        if (folder / marker).exists():
            screenshot_page_top(page, (folder / name).as_uri(), pictures / f"{picture}.png", down_to)
            return
    experiment = json.loads((folder / "verdict.json").read_text(encoding="utf-8"))["experiment"]
    report = (folder / "report.html").as_uri()
    if experiment == "cascade" and page.context.browser:
        screenshot_overview(page.context.browser, report, pictures / "overview.png")
        record_replay_gif(page.context.browser, folder, pictures / "cascade.gif")
    screenshot_charts(page, report, pictures, CHARTS_BY_PICTURE[experiment])


def _element_top_px(page: Page, place: str) -> float:
    return float(page.locator(place).first.evaluate("part => part.getBoundingClientRect().top + scrollY"))


def _element_bottom_px(page: Page, place: str) -> float:
    return float(page.locator(place).first.evaluate("part => part.getBoundingClientRect().bottom + scrollY"))


if __name__ == "__main__":
    with sync_playwright() as running:
        browser = running.chromium.launch(executable_path=shutil.which("chromium"))
        screenshot_folder(browser.new_page(viewport={"width": PAGE_WIDTH_PX, "height": 900}), Path(sys.argv[1]).resolve())
        browser.close()
