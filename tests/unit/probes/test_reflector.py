"""Tests that a watch resumes after it ends or fails, and stops on request."""

import threading
from types import SimpleNamespace

import pytest
from probe_fakes import Events, answers, ignore, pod

from lab.core.errors import Unavailable
from lab.probes.gossip import MemberWatch
from lab.probes.pods import PodWatch
from tests.support.fakes import silent


class FakeStream(threading.Event):
    """Yields its events and calls `then`. It is set when it is closed."""

    close = threading.Event.set

    def __init__(self, *events, then=ignore):
        super().__init__()
        self.events, self.then = events, then

    def __iter__(self):
        yield from self.events
        self.then()


def test_a_watch_resumes_from_its_last_version_lists_again_after_a_failure_and_stops_while_it_waits(
    monkeypatch,
):
    monkeypatch.setattr("lab.probes.reflector._RETRY_S", 0)
    events, stop = Events(), threading.Event()
    streams = {
        "10": FakeStream(
            ("ADDED", pod("b", ready=False)), ("BOOKMARK", {"metadata": {"resourceVersion": "57"}})
        ),
        "57": FakeStream(then=silent),
        "60": FakeStream(then=lambda: stop.set() or streams["60"].wait(60)),
    }
    watch = PodWatch(
        SimpleNamespace(list=answers(([pod("a")], "10"), ([pod("a")], "60")), watch=streams.get)
    )
    watch.run(events, stop)
    assert events == [
        "pod a n1 running at start",
        "pod b n1 created",
        "pod b n1 scheduled",
        "pod b n1 deleted",
    ]
    assert (watch.problem, streams["60"].is_set()) == (None, True)


def test_members_are_asked_for_until_the_run_stops(monkeypatch):
    monkeypatch.setattr("lab.probes.gossip.POLL_INTERVAL_S", 0)
    stop = threading.Event()
    watch = MemberWatch(SimpleNamespace(members=answers({}, silent, {"a": "alive"})), set)
    watch.run(lambda *_: stop.set(), stop)
    assert watch.joins == 1


@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")
def test_a_defect_in_the_reader_is_not_silent():
    with pytest.raises(Unavailable, match="follow pods"):
        PodWatch(None).run(ignore, threading.Event())
