"""Tests the run list, the error page and the links between pages in Chromium."""

import shutil
from pathlib import Path

import pytest

from lab.adapters.clock import SystemClock
from lab.backends.judging import judge_and_report
from lab.checkers.judge import judge
from lab.cli.main import main
from lab.results.routes import ReportSite
from lab.results.run_index import RunIndex
from tests.browser.pages import (
    NEEDS_CHROMIUM,
    VIEWS,
    accessibility_violations,
    follow_dots_to_reports_and_logs,
    open_page,
    serve_runs,
    write_file,
)
from tests.support import histories
from tests.support.shipper_fixes import store_fix
from tests.unit.cli.fake_backends import FakeBackends

pytestmark = NEEDS_CHROMIUM
ADDRESSES = {"list": "/", "nothing": "/runs/none/report.html"}


@pytest.fixture(scope="module")
def pages(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    place = tmp_path_factory.mktemp("site")
    for number, name in enumerate(("baseline", "cascade", "unknown")):
        history = getattr(histories, name)().history()
        run = histories.store(history, place / "runs" / f"2026011{number}T000000Z-{name}")
        write_file(run / "verdict.json", judge(history, None).to_json())
    site = ReportSite(RunIndex(place / "runs", SystemClock()))
    return {
        name: write_file(place / f"{name}.html", site.answer(address).body.decode())
        for name, address in ADDRESSES.items()
    }


@pytest.mark.parametrize("view", VIEWS)
@pytest.mark.parametrize("name", ADDRESSES)
def test_site_has_no_console_errors_requests_or_accessibility_violations(
    browser, pages: dict[str, Path], name: str, view
) -> None:
    with open_page(browser, pages[name].as_uri(), view) as page:
        assert page.console_messages == []
        assert page.requested_urls == [pages[name].as_uri()]
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
        assert accessibility_violations(page) == []


def test_two_runs_are_chosen_with_the_keyboard(browser, pages: dict[str, Path]) -> None:
    with open_page(browser, pages["list"].as_uri()) as page:
        first = page.locator("input[name=a]").first
        first.focus()
        page.keyboard.press("Space")
        assert first.is_checked()
        assert page.locator("input[name=b]:checked").count() == 1


def store_dated(folder: Path, started: str, story=histories.baseline) -> None:
    judge_and_report(histories.store(story().opened(started_utc=started).history(), folder))


def test_list_is_ordered_by_date_and_suggests_a_pair_that_can_be_compared(browser, tmp_path):
    store_dated(tmp_path / "a-newer", "2020-03-02T10:00:00+00:00", histories.cascade)
    store_dated(tmp_path / "b-older", "2020-03-01T09:30:00+00:00")
    store_fix(tmp_path / "fix")

    with serve_runs(tmp_path) as address, open_page(browser, address) as page:
        assert page.locator(".runs tbody th a").all_inner_texts() == ["fix", "a-newer", "b-older"]
        assert page.locator(".runs time").last.inner_text() == "2020-03-01 09:30"
        assert page.locator(".runs tbody th small").first.inner_text().endswith("for agent")

        page.get_by_role("button", name="Compare A and B").click()
        assert page.locator(".side small").all_inner_texts() == ["b-older", "a-newer"]
        page.get_by_role("link", name="All runs").click()
        page.get_by_role("link", name="a-newer", exact=True).click()
        page.get_by_role("link", name="All runs").click()
        assert page.url == address


def test_comparison_without_a_choice_says_what_to_do(browser, tmp_path):
    with serve_runs(tmp_path) as address, open_page(browser, f"{address}diff") as page:
        cause, advice = page.locator(".sentence").all_inner_texts()
        assert cause == "Cause: fewer than two are chosen"
        assert "mark one run as A and another as B" in advice


def test_list_leads_to_a_sweep_whose_dots_lead_to_reports_and_logs(browser, tmp_path, monkeypatch):
    def run(_backends, experiment, folder, *_, **__):
        story = histories.cascade() if experiment.workload.pods == 20 else histories.contained()
        story = story.add(1, "log_file", name="consul-0", lines=1)
        histories.store(story.add(1, "log_file", name="deleted", lines=1).history(), folder)
        (folder / "experiment.json").write_text(experiment.model_dump_json())
        (folder / "logs").mkdir()
        (folder / "logs/consul-0.log").write_text(f"log of {folder.name}")
        judge_and_report(folder)

    FakeBackends(monkeypatch, outcome=None)
    monkeypatch.setattr(FakeBackends, "_run", run)
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path / "cache"))
    sweep = tmp_path / "runs/pods"
    command = ["lab", "sweep", "cascade", "--vary=workload.pods=10,20", "--repeat=1"]
    monkeypatch.setattr("sys.argv", [*command, f"--out={sweep}"])
    with pytest.raises(SystemExit):
        main()
    expected = {name: {"consul-0": f"log of {name}"} for name in ("01-10", "01-20")}

    with serve_runs(sweep.parent) as address, open_page(browser, address) as page:
        page.get_by_role("link", name="pods", exact=True).click()
        assert follow_dots_to_reports_and_logs(page) == expected

        # The site renders the pages that are missing, and links to no log that is gone.
        for page_file in sweep.rglob("*.html"):
            page_file.unlink()
        shutil.rmtree(sweep / "01-10/logs")
        page.goto(f"{address}runs/pods/report.html")
        assert follow_dots_to_reports_and_logs(page) == expected | {"01-10": {}}
