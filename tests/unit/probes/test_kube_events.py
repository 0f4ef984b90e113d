"""Tests which Kubernetes events are recorded, and at what rate."""

import pytest
from probe_fakes import Events

from lab.probes.kube_events import EventWatch


def warning(name="p", **changed):
    return {
        "reason": "Failed",
        "type": "Warning",
        "message": "no",
        "involvedObject": {"kind": "Pod", "name": name},
        **changed,
    }


@pytest.mark.parametrize(
    ("change", "event", "lines"),
    [
        (
            "ADDED",
            warning(message="x" * 999 + ": cause"),
            [f"kube_event Failed Pod/p {'x' * 149}…{'x' * 143}: cause"],
        ),
        (
            "ADDED",
            warning(type="Normal", involvedObject={"kind": "Node", "name": None}),
            ["kube_event Failed Node/ no"],
        ),
        ("ADDED", warning(reason=None, message=None, involvedObject=None), ["kube_event  /"]),
        ("ADDED", {"type": "Warning"}, ["kube_event  /"]),
        ("ADDED", warning(type="Normal"), []),
        ("DELETED", warning(), []),
    ],
)
def test_new_warnings_and_events_of_nodes_are_recorded_whatever_they_leave_out(
    clock, change, event, lines
):
    watch, events = EventWatch(None, clock), Events()
    watch.replace([warning("earlier")], events)
    watch.apply(change, event, events)
    assert events == lines


def test_a_storm_is_recorded_at_a_limited_rate_and_a_repetition_only_after_a_while(clock):
    watch, events = EventWatch(None, clock), Events()
    for pause_s, pods, total in [
        (0, range(200), 50),
        (1, range(200, 220), 60),
        (28, [0], 60),
        (2, [0], 61),
    ]:
        clock.sleep(pause_s)
        for name in pods:
            watch.apply("ADDED", warning(name), events)
        assert len(events) == total
