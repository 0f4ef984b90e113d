"""Clicks the live page's buttons in Chromium, against a held run on a fake platform."""

from playwright.sync_api import expect

from tests.browser.pages import NEEDS_CHROMIUM, accessibility_violations, open_page
from tests.support.held_run import held_run

pytestmark = NEEDS_CHROMIUM
TIMEOUT_MS = 30_000


def test_buttons_are_locked_without_the_secret_and_act_with_it(browser, tmp_path):
    with held_run(tmp_path) as run, open_page(browser, run.address) as page:
        start, reply = (
            page.get_by_role("button", name="Start scale-app"),
            page.locator("#action-reply"),
        )
        assert start.is_disabled()
        assert "lab act --open" in page.locator("#actions-locked").inner_text()

        page.goto(run.unlocked_address)
        start.click()
        expect(page.locator("#state-scale-app")).to_contain_text(
            "the app has 0 of 10 pods left", timeout=TIMEOUT_MS
        )
        assert (run.agent.replicas, page.url) == (0, run.address)
        assert accessibility_violations(page) == []

        page.reload()
        page.get_by_role("button", name="Release scale-app").click()
        expect(page.locator("#state-scale-app")).to_contain_text(
            "being released", timeout=TIMEOUT_MS
        )
        page.get_by_role("button", name="End the run").click()
        expect(reply).to_contain_text("The run ends", timeout=TIMEOUT_MS)
        assert (run.agent.replicas, run.response.is_over) == (2, True)


def test_another_site_cannot_act_even_if_it_knows_the_secret(browser, tmp_path):
    (tmp_path / "other").mkdir()
    with held_run(tmp_path) as run, held_run(tmp_path / "other") as other:
        page = browser.new_context(bypass_csp=True).new_page()
        page.goto(other.address)
        send = """async ([address, secret]) => {
            const request = { method: "POST", headers: { Authorization: `Bearer ${secret}` }, body: '{"verb": "end", "action": ""}' };
            for (const mode of ["cors", "no-cors"]) await fetch(`${address}act`, { ...request, mode }).catch(() => null);
        }"""
        page.evaluate(send, [run.address, run.unlocked_address.partition("=")[2]])
        page.evaluate(send, [other.address, other.unlocked_address.partition("=")[2]])
        page.context.close()
        assert (run.response.is_over, other.response.is_over) == (False, True)
