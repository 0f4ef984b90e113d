"""Tests how the receiver joins and splits bulk requests."""

import threading
from concurrent.futures import ThreadPoolExecutor, wait

import pytest

from lab.deployments.destinations.receiver.bulk_writer import (
    PAGE_BYTES,
    PAGE_ITEMS,
    BulkWriter,
    Item,
)
from lab.deployments.destinations.receiver.messages import BadRequest


def write_at_once(*requests):
    """Queue all requests before the first is sent. Return their futures, and the sizes of the requests that the server has stored."""
    stored, slots = [], threading.Semaphore(0)

    def send(items):
        sources = [item.source for item in items]
        if b"invalid" in sources:
            raise BadRequest("invalid")
        if b"crash" in sources:
            raise OSError("crash")
        stored.append(len(items))
        return sources

    writer = BulkWriter(send, slots)
    with ThreadPoolExecutor(len(requests)) as pool:
        futures = [
            pool.submit(writer.write, [Item("index", {}, source) for source in sources])
            for sources in requests
        ]
        for _ in range(1000):
            if len(writer._waiting) < len(requests):
                wait(futures, 0.01)
        slots.release()
    return futures, stored


@pytest.mark.parametrize(
    ("requests", "sizes"),
    [
        ([[b"a", b"b"], [b"c"], [b"d", b"e"]], [5]),
        ([[b"a"] * (PAGE_ITEMS - 1), [b"b", b"c"]], [2, PAGE_ITEMS - 1]),
        ([[b"a" * PAGE_BYTES], [b"b"]], [1, 1]),
        ([[b"a"] * PAGE_ITEMS + [b"b"]], [1, PAGE_ITEMS]),
    ],
)
def test_waiting_requests_are_joined_within_the_limits_and_each_gets_its_own_results(
    requests, sizes
):
    futures, stored = write_at_once(*requests)
    assert ([future.result() for future in futures], sorted(stored)) == (requests, sizes)


def test_an_invalid_request_fails_alone():
    (first, invalid, last), stored = write_at_once([b"a"], [b"invalid"], [b"b"])
    assert (first.result(), type(invalid.exception()), last.result(), stored) == (
        [b"a"],
        BadRequest,
        [b"b"],
        [1, 1],
    )


def test_a_failed_server_fails_all_joined_requests_without_a_second_write():
    futures, stored = write_at_once([b"a"], [b"crash"])
    assert ([type(future.exception()) for future in futures], stored) == ([OSError, OSError], [])
