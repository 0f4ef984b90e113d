"""Records the replay of a stored run as an animated GIF, for the README.

The replay's page polls its server for the next state of the run. Here, no server runs: the script
holds each poll back, takes a screenshot, and only then answers the poll. So each poll becomes one
frame, however slow the machine is.
"""

import io
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from PIL import Image
from playwright.sync_api import Browser, Page, Route

from lab.adapters.clock import SystemClock
from lab.results.routes import ReportSite
from lab.results.run_index import ListedRun, RunIndex

RECORDING_SPEED = 15
"""Each frame of the recording is this many seconds of the run."""
RECORDING_BYTES_MAX = 1_000_000
FRAME_MS = 300
LAST_FRAME_MS = 4000
PALETTE_COLORS = 96

SEEK_ANIMATIONS_JS = """(share) => document.getAnimations().map((animation) => {
  animation.pause();
  animation.currentTime = share * animation.effect.getTiming().duration;
}).length"""
"""Stops each animation of the page at a share of its length, and returns how many there are."""


@dataclass(frozen=True, slots=True)
class Frame:
    """Holds one screenshot, and the time for which the GIF shows it."""

    png: bytes
    duration_ms: int


class SteppedClock(SystemClock):
    """Jumps ahead instead of sleeping, so that the replay advances only when it is polled."""

    def __init__(self) -> None:
        self._now_s = 0.0

    def now_s(self) -> float:
        return self._now_s

    def sleep(self, seconds: float) -> None:
        self._now_s += seconds


def record_replay(browser: Browser, run: Path, picture: Path) -> None:
    """Record the large-screen mode of a run's replay, and save it as `picture`."""
    site = ReportSite(RunIndex(run.parent, SteppedClock()))
    held_polls: list[Route] = []

    def answer(route: Route) -> None:
        address = urlsplit(route.request.url)
        reply = site.answer(f"{address.path}?{address.query}")
        route.fulfill(status=reply.status, content_type=reply.kind, body=reply.body)

    def answer_or_hold(route: Route) -> None:
        if "wait=" in route.request.url:
            held_polls.append(route)
        else:
            answer(route)

    page = browser.new_page(viewport={"width": 1120, "height": 630}, color_scheme="dark")
    page.route("**/*", answer_or_hold)
    run_url = f"http://localhost/runs/{ListedRun(run.name).url_segment}"
    page.goto(f"{run_url}/replay?speed={RECORDING_SPEED}#large")

    frames: list[Frame] = []
    while not page.locator("#links").count():  # The list of links appears when the run has ended.
        if held_polls:
            frames += _capture_state(page)
            answer(held_polls.pop())
        else:
            page.wait_for_timeout(20)
    frames.append(Frame(page.screenshot(), LAST_FRAME_MS))
    page.close()

    _save_gif(frames[1:], picture)  # The first frame is from before the first answer to a poll.


def _capture_state(page: Page) -> list[Frame]:
    """Return one frame of the page, or three shorter ones while pods are moving."""
    if page.evaluate(SEEK_ANIMATIONS_JS, 0):
        shares = [0.35, 0.6, 1]
        duration_ms = FRAME_MS // 2
    else:
        shares = [1]
        duration_ms = FRAME_MS

    frames = []
    for share in shares:
        page.evaluate(SEEK_ANIMATIONS_JS, share)
        frames.append(Frame(page.screenshot(), duration_ms))
    return frames


def _save_gif(frames: Sequence[Frame], picture: Path) -> None:
    images = [Image.open(io.BytesIO(frame.png)).convert("RGB") for frame in frames]

    # With one palette for all frames, each frame only stores the pixels that have changed.
    palette = _common_palette(images)
    first, *others = (image.quantize(palette=palette, dither=Image.Dither.NONE) for image in images)
    first.save(
        picture,
        save_all=True,
        append_images=others,
        duration=[frame.duration_ms for frame in frames],
        loop=0,
        optimize=True,
    )

    size = picture.stat().st_size
    if size > RECORDING_BYTES_MAX:
        sys.exit(
            f"{picture} has {size:,} bytes, and the limit is {RECORDING_BYTES_MAX:,}. "
            "Raise RECORDING_SPEED."
        )


def _common_palette(images: Sequence[Image.Image]) -> Image.Image:
    """Choose the colors from a few evenly spaced frames, which are pasted onto one sheet."""
    samples = images[:: len(images) // 4]
    width, height = images[0].size

    sheet = Image.new("RGB", (width, height * len(samples)))
    for row, image in enumerate(samples):
        sheet.paste(image, (0, row * image.height))
    return sheet.quantize(PALETTE_COLORS, Image.Quantize.FASTOCTREE)
