"""Clicks the live page's buttons in Chromium, against a held run on a fake platform and a recorded one."""

import gzip

from playwright.sync_api import expect

from tests.browser.pages import NEEDS_CHROMIUM, accessibility_violations, open_page
from tests.browser.test_live_page_in_chromium import follow
from tests.browser.test_replay_in_chromium import RECORDED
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
        expect(page.locator(".action-chip")).to_contain_text("Scale the app")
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


def test_buttons_follow_a_recorded_incident_and_keep_the_focus_as_the_page_grows(browser, tmp_path):
    recorded = gzip.decompress((RECORDED / "cured" / "history.jsonl.gz").read_bytes())
    (tmp_path / "run").mkdir()
    (tmp_path / "run/history.jsonl").write_bytes(recorded.replace(b'"hold":false', b'"hold":true'))

    with follow(browser, tmp_path / "run") as (page, run):
        title, state = page.locator(".state strong"), page.locator("#state-new-gossip-key")
        page.goto(f"{page.url}#secret=made-up")
        run.advance(284)  # It is 152 s after Kafka's return.
        expect(title).to_have_text("Gossip poisoned, platform failing", timeout=TIMEOUT_MS)
        assert "Vault is down." in page.locator(".headline").inner_text()
        assert state.inner_text() == "not started"

        start = page.get_by_role("button", name="Start new-gossip-key")
        start.focus()
        layout = page.locator("html").get_attribute("data-layout")
        run.advance(380)
        expect(title).to_have_text("Platform recovered", timeout=TIMEOUT_MS)
        assert page.locator("html").get_attribute("data-layout") != layout
        expect(state).to_contain_text("in place since +169 s; Consul's servers were restarted")
        expect(start).to_be_focused()
        assert page.console_messages == []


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
