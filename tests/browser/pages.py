"""Opens pages in Chromium and records their console messages and requests."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from axe_playwright_python.sync_playwright import Axe

from lab.adapters.clock import SystemClock
from lab.adapters.site import LocalSite, listen
from lab.results.routes import ReportSite
from lab.results.run_index import RunIndex
from scripts.manual.chromium import CHROMIUM

ARGS = [
    "--no-sandbox",
    "--disable-gpu",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
]
NEEDS_CHROMIUM = [pytest.mark.browser, pytest.mark.needs(CHROMIUM)]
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


@contextmanager
def serve_runs(folder: Path, clock: Any = None) -> Iterator[str]:
    """Serve the site of `lab serve` on a free port, and yield its address."""
    site = LocalSite(ReportSite(RunIndex(folder, clock or SystemClock())).answer, listen(0))
    threading.Thread(target=site.serve, args=(0.02,)).start()
    try:
        yield site.address
    finally:
        site.close()


def move_player(page: Any, moment_s: float) -> None:
    """Drag the slider of a replay to a moment, and wait until the page shows it."""
    page.locator("#moment").fill(f"{moment_s:g}")
    page.locator(f'#player[data-shown="{moment_s:g}"]').wait_for()


def follow_dots_to_reports_and_logs(page: Any) -> dict[str, dict[str, str]]:
    """Click each run's dot on a sweep's page, and then each log of its report. Return the logs' texts by run and name."""
    sweep = page.url
    hrefs = page.locator(".figure .runs a").evaluate_all(
        "dots => dots.map(dot => dot.getAttribute('href'))"
    )

    logs_by_run = {}
    for href in sorted(set(hrefs)):
        page.goto(sweep)
        page.locator(f'.figure .runs a[href="{href}"]').first.click()
        page.locator("#overview").wait_for()
        page.wait_for_load_state()  # The list of logs is at the end of a long page.

        logs = logs_by_run[href.removesuffix("/report.html")] = {}
        for name in page.locator("#service-logs a").all_inner_texts():
            with page.expect_navigation() as navigation:
                page.locator("#service-logs").get_by_role("link", name=name, exact=True).click()
            assert navigation.value.status == 200
            logs[name] = navigation.value.text()
            page.go_back()
    return logs_by_run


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
