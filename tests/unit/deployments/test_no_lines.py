"""Tests the error for a shipper that delivers nothing."""

from dataclasses import replace

import pytest

from lab.deployments import no_lines
from lab.deployments.deployment import HttpAddress
from lab.deployments.destinations.receiver.observations import REJECTION_CHARACTERS_MAX
from lab.logs.arrivals import LineArrivals
from tests.support.loopback_servers import shipper

SECRET = "made-up-token"


@pytest.fixture
def cause(monkeypatch):
    monkeypatch.setattr(no_lines, "quoted_deployment_log", lambda *_: "the log")
    deployment = replace(
        shipper("it", ("json", HttpAddress("logs.example", 80))), secrets=frozenset({SECRET})
    )

    def cause(rejection):
        arrivals = LineArrivals()
        arrivals.unreadable, arrivals.first_rejection = (
            b"a record of another pod, which the server has taken",
            rejection,
        )
        return no_lines.nothing_delivered_error(None, deployment, arrivals, 100).cause

    return cause


def test_rejection_is_shown_instead_of_the_records_of_other_pods(cause):
    assert "another pod" in cause("")
    shown = cause(f"POST /{SECRET} got the status 400; no\x1b[2J")
    assert (
        "POST /*** got the status 400; no\\x1b[2J" in shown,
        "another pod" in shown,
        shown.endswith("the log"),
    ) == (True, False, True)


def test_cut_rejection_does_not_end_in_a_part_of_a_secret(cause):
    assert "made-up" not in cause(SECRET[:-1].rjust(REJECTION_CHARACTERS_MAX, "x"))
