"""Opens pages in Chromium and records their console messages and requests."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from axe_playwright_python.sync_playwright import Axe

CHROMIUM = shutil.which("chromium")
ARGS = [
    "--no-sandbox",
    "--disable-gpu",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
]
NEEDS_CHROMIUM = [pytest.mark.browser, pytest.mark.needs("chromium")]
VIEWS = [(1280, "light"), (390, "dark")]
"""These views cover both widths and both colour schemes."""


@contextmanager
def open_page(browser: Any, address: str, view: tuple[int, str] = (1280, "light")) -> Iterator[Any]:
    """Open a page at a width and a colour scheme, and record its `console_messages` and `requested_urls`."""
    width, scheme = view
    page = browser.new_page(
        viewport={"width": width, "height": 900 if width > 400 else 844}, color_scheme=scheme
    )
    page.console_messages, page.requested_urls = [], []
    page.on("console", lambda message: page.console_messages.append(message.text))
    page.on("pageerror", lambda error: page.console_messages.append(str(error)))
    page.on("request", lambda requested_urls: page.requested_urls.append(requested_urls.url))
    page.goto(address)
    yield page
    page.close()


def unfold_charts(page: Any) -> None:
    """Open every fold, and wait until its charts have been drawn at their width."""
    page.evaluate("for (const fold of document.querySelectorAll('.fold')) fold.open = true")
    page.wait_for_function(
        "() => lab.charts.every(({plot, holder}) => plot.width > 0 && plot.width === holder.clientWidth)"
    )
    page.evaluate("new Promise((drawn) => requestAnimationFrame(() => setTimeout(drawn)))")


def accessibility_violations(page: Any) -> list[str]:
    """Return the serious and critical findings of axe-core, each with its place and reason."""
    found = Axe().run(page).response["violations"]
    return [
        f"{rule['id']}: {node['target']} {node['failureSummary']}"
        for rule in found
        if rule["impact"] in {"serious", "critical"}
        for node in rule["nodes"]
    ]


def write_file(path: Path, text: str) -> Path:
    """Write the text and return the path."""
    path.write_text(text, encoding="utf-8")
    return path
