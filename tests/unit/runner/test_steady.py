"""Tests the check of the steady state before the fault."""

import pytest

from lab.history.history import Event
from lab.runner.steady import SteadyStateCheck

GOOD = {
    ("nodes_not_ready", "cluster"): [(95.0, 0.0), (99.0, 0.0)],
    ("pods_running", "lab"): [(80.0, 7.0), (95.0, 50.0), (99.0, None)],
    ("consul_read_ms", "servers"): [(95.0, None), (99.0, 2.0)],
}


@pytest.mark.parametrize(
    ("changed", "windows", "wrong"),
    [
        ({("other", "x"): [(99.0, 1.0)]}, 1, []),
        ({}, 2, ["pods_running[lab] was 7, must be 50"]),
        (
            {("nodes_not_ready", "cluster"): [(95.0, 1.0), (99.0, 0.0)]},
            1,
            ["nodes_not_ready[cluster] was 1, must be 0"],
        ),
        ({("pods_running", "lab"): [(99.0, 51.0)]}, 1, ["pods_running[lab] was 51, must be 50"]),
        (
            {("pods_running", "lab"): [(89.0, 50.0), (99.0, None)]},
            1,
            ["pods_running[lab] was not measured"],
        ),
        (
            {("consul_read_ms", "servers"): [(99.0, None)]},
            1,
            ["the Consul servers did not answer a read"],
        ),
    ],
)
def test_violations_within_the_window_are_reported(changed, windows, wrong):
    gate = SteadyStateCheck(expected_pods=50)
    for (series, target), values in (GOOD | changed).items():
        for at_s, value in values:
            gate.observe(
                Event(0, at_s, "sample", None, {"series": series, "target": target, "value": value})
            )
    assert gate.violations(100.0, windows) == wrong


@pytest.mark.parametrize(
    ("counts", "wrong"),
    [
        ([(90.0, 40), (95.0, 2700), (99.0, None)], None),
        ([(90.0, 3010), (95.0, 2010)], "hold at most 2,010 of the 3,000 blocking queries"),
        ([(60.0, 3010), (95.0, None)], "could not be counted"),
    ],
)
def test_the_servers_must_hold_the_blocking_queries(counts, wrong):
    gate = SteadyStateCheck(expected_pods=50, expected_queries=3000)
    for (series, target), values in (GOOD | {("consul_open_queries", "servers"): counts}).items():
        for at_s, value in values:
            gate.observe(
                Event(0, at_s, "sample", None, {"series": series, "target": target, "value": value})
            )
    assert [wrong in violation for violation in gate.violations(100.0)] == ([True] if wrong else [])
    assert ("locust.log" in gate.failure(100.0).next_step) == bool(wrong)
