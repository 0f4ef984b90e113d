"""Reads the reports of two recorded incidents in Chromium: one was cured, and the other was not."""

import shutil
import xml.etree.ElementTree as ET

import pytest

from lab.backends.judging import judge_and_report
from lab.core.paths import project
from tests.browser.pages import NEEDS_CHROMIUM, open_page, write_file

pytestmark = NEEDS_CHROMIUM
BOTTOM = "part => part.getBoundingClientRect().bottom"


@pytest.fixture(scope="module")
def runs(tmp_path_factory):
    place = tmp_path_factory.mktemp("incidents")
    return {
        name: judge_and_report(
            shutil.copytree(project() / "tests/data/recorded" / name, place / name)
        )
        for name in ("cured", "failed-cure")
    }


def words(locator):
    return " ".join(" ".join(locator.all_text_contents()).split())


def causes(page, link):
    return [
        " ".join(text.split())
        for text in page.locator(f"#link-{link} .path li").all_text_contents()
    ]


def test_the_first_screen_tells_the_incident_and_its_cure(browser, runs):
    with open_page(browser, runs["cured"].report.as_uri()) as page:
        page.set_viewport_size({"width": 1366, "height": 768})
        assert page.locator("#overview").evaluate(BOTTOM) <= 768
        assert words(page.locator("h1")).endswith(": nodes, Consul, Vault and deploys failed.")
        assert page.locator(".warnings").count() == 0  # The action restarted Consul on purpose.

        summary = words(page.locator("header .sentence"))
        assert "432 of 2,372 user requests failed (all of them after the operator had" in summary
        assert "chose to redeploy Consul with a new gossip key at +169 s" in summary
        assert words(page.locator(".lane.action")) == (
            "Operator's action at +169 s recovered 332 s later "
            "Redeploy Consul with a new gossip key; the pool was clean 32 s later"
        )

        # The stale members are drawn until the action, and are gone soon after it.
        assert "1,818 stale members 8,280 simulated members came" in words(page.locator(".gossip"))
        action_x = page.locator(".gossip .acted").bounding_box()["x"]
        is_stale = """(area, x) => { const box = area.ownerSVGElement.getBoundingClientRect();
            return area.isPointInFill(new DOMPoint(100 * (x - box.left) / box.width, 95)); }"""
        stale = page.locator(".gossip .whole .area")
        assert [stale.evaluate(is_stale, action_x + px) for px in (-20, 40)] == [True, False]

        colour = "part => getComputedStyle(part).backgroundColor"
        fault_colour = page.locator(".period .shade").evaluate(colour)
        assert page.locator(".states .action").evaluate(colour) != fault_colour

        details = words(page.locator(".about .also").first)
        assert "After the operator's action, the balancer's healthy backends fell" in details


def test_a_failed_cure_is_told_as_one_and_each_link_has_one_chain_of_causes(browser, runs):
    with open_page(browser, runs["failed-cure"].report.as_uri()) as page:
        action = words(page.locator(".lane.action"))
        assert "did not recover Redeploy Consul without a new gossip key" in action
        assert "new-gossip-key" not in words(page.locator("header, #overview, .key .pairing"))

        # Consul was slow at +63 s, and its pool was poisoned at +80 s.
        summary = words(page.locator("header .sentence"))
        order = ["pods were evicted", "simulated gossip members", "p99 rose", "was poisoned with"]
        assert sorted(order, key=summary.index) == order

        for link in (5, 6):
            members, eviction = [
                line
                for line in causes(page, link)
                if "members that the lab" in line or "evicting" in line
            ]
            assert ("simulated members" in members, "evicting" in eviction) == (True, True)
        assert "action new-gossip-key: started" in causes(page, 8)[-1]

        gossip_charts = page.locator("#fold-gossip")
        assert "simulated members peak 70 per s" in words(gossip_charts.locator("#panel-joins"))
        assert "Gossip churn before simulated members came" in words(gossip_charts)


def test_a_comparison_begins_with_all_that_could_explain_it(browser, runs, tmp_path):
    _, html = runs["cured"].compare(runs["failed-cure"])
    with open_page(browser, write_file(tmp_path / "diff.html", html).as_uri()) as page:
        assert words(page.locator("#changes")).endswith("runbook.0.key new → unchanged.")
        assert "CPU caps of app nodes" in words(page.locator("#confounders"))

        assert "2,010 stale members" in words(page.locator("#overview-2 .gossip"))
        scales = [words(page.locator(f"#overview-{side} .gossip .level")) for side in (1, 2)]
        assert scales == ["10,000 5,000"] * 2


def test_a_saved_image_has_the_name_of_its_run_and_says_what_was_simulated(browser, runs):
    with open_page(browser, runs["cured"].report.as_uri()) as page:
        on_page = words(page.locator(".realism"))
        with page.expect_download() as download:
            page.locator("#save-svg").click()
        image = " ".join(" ".join(ET.parse(download.value.path()).getroot().itertext()).split())

    assert download.value.suggested_filename == "cascade-2027-01-08-2214-overview.svg"
    assert "a program sent 8,280 gossip members" in on_page
    assert "margin was 0.09" in on_page
    for expected in (on_page, "1,818 stale members", "Redeploy Consul with a new gossip key"):
        assert expected in image
