"""Uses the pages of real runs in Chromium: the live page with its buttons, and a sweep with its reports and logs."""

import pytest
from playwright.sync_api import expect

from lab.core import paths
from lab.runner.control import CONTROL_FOLDER_NAME, PAGE_ADDRESS_FILE
from scripts.manual.chromium import CHROMIUM
from tests.browser.conftest import browser  # noqa: F401  # This is a fixture.
from tests.browser.pages import follow_dots_to_reports_and_logs, open_page, serve_runs
from tests.cluster.background import running_small
from tests.cluster.command import CLEAN, DEADLINE_S, SMALL_EXPERIMENT, lab, status, wait_for

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.needs(CHROMIUM)]
ADDRESS_FILE = paths.STATE / CONTROL_FOLDER_NAME / PAGE_ADDRESS_FILE
TIMEOUT_MS = 1000 * DEADLINE_S


def test_buttons_of_the_live_page_act_on_the_run_and_end_it(up, browser, tmp_path):  # noqa: F811
    up()
    with running_small(tmp_path, "hold=true") as run:
        run.await_event("phase", phase="recovery", state="begin")
        wait_for(ADDRESS_FILE.exists)
        address = ADDRESS_FILE.read_text()  # `lab act --open` would also start the user's browser.

        with open_page(browser, address) as page:
            page.set_default_timeout(TIMEOUT_MS)
            page.get_by_role("button", name="Start scale-app").click()
            run.await_event("action", action="scale-app", change="witnessed")
            expect(page.locator("#state-scale-app")).to_contain_text(
                "pods left", timeout=TIMEOUT_MS
            )

            page.get_by_role("button", name="Release scale-app").click()
            page.get_by_role("button", name="End the run").click()
            page.locator("#links").wait_for()  # The page ends as the report.

        run.process.wait(DEADLINE_S)
    assert status() == CLEAN


def test_dots_of_a_sweep_lead_to_its_reports_and_their_logs(up, browser, tmp_path):  # noqa: F811
    up()
    sweep = tmp_path / "outages"
    options = ("--vary", "outage_s=40,50", "--repeat", "1", "--out", str(sweep))
    answer = lab("sweep", SMALL_EXPERIMENT, *options, timeout_s=1800)
    assert answer.code == 0, answer.text

    with serve_runs(tmp_path) as address, open_page(browser, address) as page:
        page.get_by_role("link", name="outages", exact=True).click()
        logs_by_run = follow_dots_to_reports_and_logs(page)

    assert len(logs_by_run) == 2
    for name, logs in logs_by_run.items():
        assert set(logs) == {file.stem for file in (sweep / name / "logs").glob("*.log")}
        assert any(logs.values())
