"""Tests the run list, the error page and the links between pages in Chromium."""

import shutil
from pathlib import Path

import pytest

from lab.adapters.clock import SystemClock
from lab.backends.judging import judge_and_report
from lab.checkers.judge import judge
from lab.cli.main import main
from lab.core.paths import project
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


def test_new_runs_appear_with_their_own_time_and_keep_the_choice(browser, tmp_path):
    store_dated(tmp_path / "first", "2020-03-01T09:30:00+00:00")
    store_dated(tmp_path / "second", "2020-03-02T09:30:00+00:00")

    with serve_runs(tmp_path) as address, open_page(browser, "about:blank") as page:
        page.clock.install()
        page.goto(address)
        page.get_by_label("compare second as A").check()

        # A simulated run records no date, so only a folder that the lab has named has one.
        for name in ("20200303T101500Z-simulated", "copied"):
            store_dated(tmp_path / name, None)
        page.clock.run_for(5000)
        page.get_by_role("link", name="copied", exact=True).wait_for()

        times = page.locator(".runs tbody td:first-of-type").all_inner_texts()
        assert times[:2] == ["not recorded", "2020-03-03 10:15"]
        assert page.locator("[name=a]:checked:focus").get_attribute("value") == "second"


def test_the_link_to_the_list_covers_no_title(browser, tmp_path):
    store_dated(tmp_path / "run", "2020-03-01T09:30:00+00:00")
    with serve_runs(tmp_path) as site, open_page(browser, f"{site}runs/run/report.html") as page:
        for width in (390, 1100, 1366):
            page.set_viewport_size({"width": width, "height": 768})
            link = page.get_by_role("link", name="All runs").bounding_box()
            title = page.locator(".kicker").bounding_box()
            assert (
                link["y"] + link["height"] <= title["y"] or link["x"] + link["width"] <= title["x"]
            )

        page.get_by_role("button", name="Large screen").click()
        page.locator("#all-runs").wait_for(state="hidden")


def test_comparison_without_a_choice_says_what_to_do(browser, tmp_path):
    with serve_runs(tmp_path) as address, open_page(browser, f"{address}diff") as page:
        cause, advice = page.locator(".sentence").all_inner_texts()
        assert cause == "Cause: fewer than two are chosen"
        assert "mark one run as A and another as B" in advice


def test_list_leads_to_a_sweep_whose_dots_lead_to_reports_and_logs(browser, tmp_path, monkeypatch):
    def run(_backends, experiment, folder, *_, **__):
        recording = "cured" if experiment.runbook[0].key == "new" else "failed-cure"
        shutil.copytree(project() / "tests/data/recorded" / recording, folder, dirs_exist_ok=True)
        (folder / "experiment.json").write_text(experiment.model_dump_json())
        (folder / "logs").mkdir()
        (folder / "logs/consul-0.log").write_text(f"log of {folder.name}")
        judge_and_report(folder)

    FakeBackends(monkeypatch, outcome=None)
    monkeypatch.setattr(FakeBackends, "_run", run)
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path / "cache"))
    sweep = tmp_path / "runs/keys"
    command = ["lab", "sweep", "incident", "--vary=runbook.0.key=new,unchanged", "--repeat=1"]
    monkeypatch.setattr("sys.argv", [*command, f"--out={sweep}"])
    with pytest.raises(SystemExit):
        main()
    expected = {name: {"consul-0": f"log of {name}"} for name in ("01-new", "01-unchanged")}

    with serve_runs(sweep.parent) as address, open_page(browser, address) as page:
        assert "2 runs: 2 deviated" in page.locator(".runs tbody tr").inner_text()
        page.get_by_role("link", name="keys", exact=True).click()
        assert follow_dots_to_reports_and_logs(page) == expected

        # The site renders the pages that are missing, and links to no log that is gone.
        for page_file in sweep.rglob("*.html"):
            page_file.unlink()
        shutil.rmtree(sweep / "01-new/logs")
        page.goto(f"{address}runs/keys/report.html")
        assert follow_dots_to_reports_and_logs(page) == expected | {"01-new": {}}
