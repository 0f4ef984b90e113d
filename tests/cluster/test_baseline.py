"""Tests that the load alone fires no link under CPU caps. This needs a machine that keeps its speed."""

import pytest

from tests.cluster.command import verdict
from tests.cluster.watched import WatchedRun, watched

pytestmark = [pytest.mark.cluster, pytest.mark.long]

BRIEF = ("outage_s=15", "flood_s=15", "recovery_s=30", "metastable_after_s=20")


@pytest.fixture(scope="module")
def baseline(tmp_path_factory, up):
    up()
    return watched("baseline", tmp_path_factory.mktemp("baseline") / "run", *BRIEF)


def test_baseline_fires_nothing_and_loses_no_line(baseline: WatchedRun) -> None:
    found = verdict(baseline.folder)
    assert baseline.code == 0, found["reasons"]
    assert {link["status"] for link in found["links"]} == {"quiet"}
    logs = dict(found["logs"])
    assert logs["written"] == logs["delivered"] > 0


def test_users_were_served_through_the_balancer(baseline: WatchedRun) -> None:
    asked = dict(verdict(baseline.folder)["requests"])
    assert asked["n"] > 100
    assert asked["failed"] <= 0.01 * asked["n"]
