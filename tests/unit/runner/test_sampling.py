"""Tests the threads of probes and watches by the events that they record."""

import threading
from contextlib import closing
from types import SimpleNamespace

import pytest

from lab.core.protocols import Reading
from lab.history.history import HistoryWriter
from lab.history.recorder import Recorder
from lab.probes.polling import SimpleProbe
from lab.runner.sampling import Sampling
from tests.support.fakes import FakeClock, eventually


@pytest.fixture
def run(tmp_path):
    """Sample until the history has enough events, and return the events, the sampler and the threads that did not stop."""

    def run(count, clock, probes=(), watches=()):
        events = []
        with closing(HistoryWriter(tmp_path / "history.jsonl", clock, [events.append])) as history:
            sampling = Sampling(probes, watches, Recorder(history), clock)
            sampling.start()
            eventually(lambda: len(events) > count)
            assert (events[0].kind, events[0]["names"]) == (
                "probes",
                [probe.name for probe in probes],
            )
            return events[1 : count + 1], sampling, sampling.stop()

    return run


def test_samples_follow_the_schedule_and_delayed_or_skipped_ones_count_as_late(run):
    clock, durations_s = FakeClock(), iter([0.5, 2.25, 2.25, 6.5])
    probe = SimpleProbe(
        "slow", 2, 60, lambda: clock.sleep(next(durations_s, 0)) or [Reading("s", "t", 3)]
    )
    events, sampling, _ = run(6, clock, [probe])
    assert [(event.at_s, event.get("late")) for event in events] == [
        (0, None),
        (2, None),
        (4.25, None),
        (6.5, True),
        (13, True),
        (14, None),
    ]
    assert (
        events[0]["took_ms"],
        events[0]["value"],
        events[0]["probe"],
        sampling.samples_late,
    ) == (500, 3, "slow", 4)


def test_non_finite_values_and_probe_errors_are_recorded_as_missing(run):
    samples = [[Reading("s", "t", value)] for value in (None, float("inf"), float("nan"))]
    events, _, _ = run(4, FakeClock(), [SimpleProbe("p", 1, 60, samples.pop)])
    assert {
        (event["series"], event["target"], event["value"], bool(event["reason"]))
        for event in events
    } == {("s", "t", None, True)}
    assert events[3]["reason"].startswith("the probe raised IndexError")


def test_a_stuck_probe_blocks_no_other_and_is_named_at_the_end(run, monkeypatch):
    monkeypatch.setattr("lab.runner.sampling.JOIN_TIMEOUT_S", 0)
    entered, free = threading.Event(), threading.Event()
    stuck = SimpleProbe("stuck", 1, 0, lambda: entered.set() or (free.wait() and []))
    good = SimpleProbe("good", 1, 60, lambda: entered.wait() and [Reading("s", "t", 1)])
    assert run(5, FakeClock(), [stuck, good])[2] == ["probe-stuck"]
    free.set()


def test_a_watch_that_raises_leaves_a_gap_and_begins_again(run, monkeypatch):
    monkeypatch.setattr("lab.runner.sampling.WATCH_RESTART_DELAY_S", 0.01)
    monkeypatch.setattr("lab.runner.sampling.JOIN_TIMEOUT_S", 60)
    watch = SimpleNamespace(
        name="nodes", run=lambda emit, stop: emit("node", {"node": "n", "ready": "True"}) or 1 / 0
    )
    events, _, stuck = run(3, FakeClock(), watches=[watch])
    assert ([event.kind for event in events], stuck) == (["node", "sample", "node"], [])
    assert (events[1]["series"], events[1]["reason"]) == (
        "watch_nodes",
        "the watch raised ZeroDivisionError: division by zero",
    )


def test_a_reading_from_an_earlier_tick_keeps_its_start_and_end(run):
    clock = FakeClock()
    zero_s = clock.now_s()
    answers = iter(
        [
            [],
            [],
            [
                Reading("s", "t", None, "reset", (zero_s, zero_s + 3.5)),
                Reading("s", "t", 1, None, (zero_s + 4, zero_s + 4)),
            ],
        ]
    )
    events, _, _ = run(
        2, clock, [SimpleProbe("slow", 2, 60, lambda: next(answers, [Reading("s", "t", 1)]))]
    )
    assert [(event.at_s, event.get("started_s"), event.get("ended_s")) for event in events] == [
        (4, 0, 3.5),
        (4, None, None),
    ]
