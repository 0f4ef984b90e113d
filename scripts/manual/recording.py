"""Records the replay of a stored run as an animated GIF, for the README.

The script moves the paused player from moment to moment, and takes a screenshot once the page shows
that moment. So the frames are the same, however slow the machine is. No server runs, because the
script answers the page's requests itself.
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

FRAMES = 40
RECORDING_BYTES_MAX = 1_000_000
FRAME_MS = 500
LAST_FRAME_MS = 4000
PALETTE_COLORS = 96

MOVE_PLAYER_JS = """(slider, share) => {
  const [begin, end] = [Number(slider.min), Number(slider.max)];
  slider.value = share < 1 ? Math.ceil(begin + share * (end - begin)) : end;
  slider.dispatchEvent(new Event("input"));
  return slider.value;
}"""
"""Moves the player to a share of its length, and returns that moment."""


@dataclass(frozen=True, slots=True)
class Frame:
    """Holds one screenshot, and the time for which the GIF shows it."""

    png: bytes
    duration_ms: int


def record_replay(browser: Browser, run: Path, picture: Path) -> None:
    """Record the large-screen mode of a run's replay, and save it as `picture`."""
    site = ReportSite(RunIndex(run.parent, SystemClock()))

    def answer(route: Route) -> None:
        address = urlsplit(route.request.url)
        reply = site.answer(f"{address.path}?{address.query}")
        route.fulfill(status=reply.status, content_type=reply.kind, body=reply.body)

    page = browser.new_page(
        viewport={"width": 1120, "height": 630}, color_scheme="dark", reduced_motion="reduce"
    )
    page.route("**/*", answer)
    run_url = f"http://localhost/runs/{ListedRun(run.name).url_segment}"
    page.goto(f"{run_url}/replay?at=0#large")  # With a moment in its address, the player waits.

    frames = [Frame(_screenshot_at(page, step / FRAMES), FRAME_MS) for step in range(FRAMES)]
    frames.append(Frame(_screenshot_at(page, 1), LAST_FRAME_MS))
    page.close()

    _save_gif(frames, picture)


def _screenshot_at(page: Page, share: float) -> bytes:
    moment = page.locator("#moment").evaluate(MOVE_PLAYER_JS, share)
    page.locator(f'#player[data-shown="{moment}"]').wait_for()
    return page.screenshot()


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
            f"{picture} has {size:,} bytes, and the limit is {RECORDING_BYTES_MAX:,}. Lower FRAMES."
        )


def _common_palette(images: Sequence[Image.Image]) -> Image.Image:
    """Choose the colors from a few evenly spaced frames, which are pasted onto one sheet."""
    samples = images[:: len(images) // 4]
    width, height = images[0].size

    sheet = Image.new("RGB", (width, height * len(samples)))
    for row, image in enumerate(samples):
        sheet.paste(image, (0, row * image.height))
    return sheet.quantize(PALETTE_COLORS, Image.Quantize.FASTOCTREE)
