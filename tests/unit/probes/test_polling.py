"""Tests that hanging measurements never delay later ones, and that no result is lost."""

import threading

import pytest

from lab.core.protocols import Reading
from lab.probes.polling import Poller, Rate
from tests.support.fakes import eventually


@pytest.fixture
def synchronous_polling():
    """Override the fixture, because these tests need the real `Poller`."""


def test_an_answer_that_comes_in_time_is_returned_by_the_same_call():
    assert Poller(1, wait_s=60).poll(lambda: [Reading("s", "t", 1)], "s") == [Reading("s", "t", 1)]


def test_a_failed_reading_has_the_start_and_end_of_its_measurement(clock):
    start_s = clock.now_s()
    (reading,) = Poller(1, 60, clock).poll(
        lambda: clock.sleep(7) or [Reading("s", "t", None, "reset")], "s"
    )
    assert reading.span_s == (start_s, start_s + 7)


def test_hanging_measurements_start_up_to_the_limit_and_their_results_arrive_later():
    release, poller = threading.Event(), Poller(2, wait_s=0)
    for number in range(3):
        assert (
            poller.poll(
                lambda number=number: release.wait(60) and [Reading("s", "t", number)], "hanging"
            )
            == []
        )
    release.set()
    eventually(lambda: "poll-hanging" not in [thread.name for thread in threading.enumerate()])
    assert sorted(reading.value for reading in poller.poll(list, "s")) == [0, 1]


def test_a_rate_needs_two_readings_far_enough_apart_of_a_counter_that_was_not_reset(clock):
    rate = Rate(clock, min_interval_s=0.5)
    counts = [(0, 0), (0.25, 90), (1.75, 200), (1, 5), (1, 8)]
    assert [clock.sleep(pause_s) or rate.of(count) for pause_s, count in counts] == [
        None,
        None,
        100,
        None,
        3,
    ]


def test_an_error_in_a_measurement_reaches_the_caller_and_frees_its_slot():
    poller = Poller(1, wait_s=30)
    with pytest.raises(KeyError):
        poller.poll(lambda: {}["Stats"], "a")
    assert poller.poll(lambda: [Reading("s", "t", 1)], "a") == [Reading("s", "t", 1)]
