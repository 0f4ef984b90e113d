"""Tests which requests count as the users', and that an unanswered one counts as the slowest."""

import pytest

from lab.checkers.requests import requests_as_samples, summarize_requests
from lab.checkers.run_times import RunTimes
from lab.core.requests import LoadRequest
from tests.support.histories import FLOOD, OUTAGE, RECOVERY, baseline

HISTORY = baseline().history()
WATCH = RunTimes.from_history(HISTORY)


def page(
    at_s: float, latency_ms: float | None = 5.0, *, failed: bool = False, profile: str = "steady"
) -> LoadRequest:
    return LoadRequest(at_s, profile, "page", latency_ms, failed)


@pytest.mark.parametrize("unanswered_ms", [None, 1.0, 9000.0])
def test_a_request_that_failed_is_the_slowest_however_fast_it_failed(
    unanswered_ms: float | None,
) -> None:
    rows = [page(RECOVERY + 1) for _ in range(60)] + [
        page(RECOVERY + 1, unanswered_ms, failed=True) for _ in range(40)
    ]
    found = summarize_requests(rows, HISTORY, WATCH).users["recovery"]
    assert (found.n, found.failed, found.latency_ms_p50, found.latency_ms_p99) == (
        100,
        40,
        5.0,
        10_000.0,
    )
    assert [event["value"] for event in requests_as_samples(rows[-1:])] == [10_000.0, 1.0]


def test_users_are_counted_by_phase_whatever_profile_sends_their_requests() -> None:
    rows = [
        page(OUTAGE - 1),
        page(FLOOD + 1, profile="flood"),
        LoadRequest(FLOOD + 1, "flood", "log", 3000.0, failed=True),
        page(RECOVERY + 1),
    ]
    found = summarize_requests(rows, HISTORY, WATCH)
    assert {name: (told.n, told.failed) for name, told in found.users.items()} == {
        "steady": (1, 0),
        "flood": (1, 0),
        "recovery": (1, 0),
        "after_steady": (2, 0),
    }
    assert {name: (told.n, told.failed) for name, told in found.profiles.items()} == {
        "flood": (2, 1),
        "steady": (2, 0),
    }
