"""Checks that the site built by `make docs` opens from a folder, without any network request."""

import shutil
from collections.abc import Iterator

import pytest

from lab.core.paths import project
from scripts.manual.chromium import CHROMIUM
from tests.browser.pages import accessibility_violations

SITE = project() / "site"

pytestmark = [
    pytest.mark.docs,
    pytest.mark.skipif(not SITE.exists(), reason="not built: make docs"),
]


@pytest.fixture(scope="module")
def browser() -> Iterator:
    playwright = pytest.importorskip("playwright.sync_api")
    if not shutil.which(CHROMIUM):
        pytest.skip("no chromium on this machine: apt-get install chromium-headless-shell")
    with playwright.sync_playwright() as running:
        opened = running.chromium.launch(
            executable_path=CHROMIUM,
            args=["--no-sandbox", "--disable-gpu", "--allow-file-access-from-files"],
        )
        yield opened
        opened.close()


@pytest.mark.parametrize(
    "name",
    [
        "index.html",
        "cascade/chain.html",
        "cascade/evidence.html",
        "cascade/your-platform.html",
        "shippers/tutorial.html",
        "reference/commands.html",
    ],
)
@pytest.mark.parametrize("width", [1280, 390])
def test_a_page_works_offline_fits_the_window_and_is_accessible(
    browser, name: str, width: int
) -> None:
    page = browser.new_page(viewport={"width": width, "height": 800})
    requested: list[str] = []
    errors: list[str] = []
    page.on("request", lambda request: requested.append(request.url))
    page.on("requestfailed", lambda request: errors.append(request.url))
    page.on("pageerror", lambda error: errors.append(str(error)))
    page.goto((SITE / name).as_uri())
    page.wait_for_load_state("networkidle")
    assert [url for url in requested if not url.startswith(("file:", "data:", "blob:"))] == []
    assert errors == []
    assert page.evaluate("document.documentElement.scrollWidth") <= width
    assert accessibility_violations(page) == []
    page.close()


def test_the_search_works_without_a_server(browser) -> None:
    page = browser.new_page(offline=True)
    page.goto(f"{(SITE / 'index.html').as_uri()}?q=kubeconfig")
    page.wait_for_selector(
        ".md-search-result a[href*='start/concepts.html']", state="attached", timeout=120_000
    )
    page.close()
