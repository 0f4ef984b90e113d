"""Tests the events and counts that come from the pod watch."""

import pytest
from probe_fakes import Events, listed, pod, sampled

from lab.probes.pods import PodWatch, pod_count_probe

TAINTED = pod("old", disruption="Taint")
UNSCHEDULABLE = pod("new", "") | {
    "status": {
        "conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]
    }
}


@pytest.mark.parametrize(
    ("states", "last", "lines", "evictions"),
    [
        (
            [pod("new", "", "Pending"), pod("new", ready=False), pod("new")],
            "MODIFIED",
            ["new  created", "new n1 scheduled", "new n1 running"],
            0,
        ),
        (
            [pod("new", "", "Pending"), UNSCHEDULABLE, UNSCHEDULABLE],
            "MODIFIED",
            ["new  created", "new  unschedulable"],
            0,
        ),
        ([pod("old", ready=False), pod("old")], "MODIFIED", ["old n1 running"], 0),
        ([TAINTED] * 3, "DELETED", ["old n1 evicting Taint", "old n1 deleted Taint"], 1),
        ([TAINTED], "DELETED", ["old n1 evicting Taint", "old n1 deleted Taint"], 1),
        (
            [pod("old", deletionTimestamp="soon")] * 3,
            "DELETED",
            ["old n1 terminating", "old n1 deleted"],
            0,
        ),
        (
            [TAINTED, pod("old", disruption="Taint", deletionTimestamp="soon")],
            "MODIFIED",
            ["old n1 evicting Taint"],
            1,
        ),
        ([pod("old")], "DELETED", ["old n1 deleted"], 0),
        ([pod("old", phase="Failed", reason="Evicted")], "MODIFIED", ["old n1 failed Evicted"], 1),
        (
            [pod("old", phase="Failed", reason="OutOfcpu")],
            "MODIFIED",
            ["old n1 failed OutOfcpu"],
            0,
        ),
    ],
)
def test_each_change_is_recorded_once_with_its_reason(states, last, lines, evictions):
    watch, events = listed(PodWatch, pod("old")), Events()
    for state in states[:-1]:
        watch.apply("MODIFIED", state, events)
    watch.apply(last, states[-1], events)
    assert (events, watch.evictions) == ([f"pod {line}" for line in lines], evictions)


def test_the_first_list_is_the_start_of_the_run_and_a_later_one_has_what_was_missed():
    watch, first, later = PodWatch(None), Events(), Events()
    watch.replace([TAINTED, pod("b", phase="Pending")], first)
    assert first == ["pod old n1 running at start", "pod b n1 created at start"]
    watch.replace([TAINTED, pod("c", ready=False, disruption="Taint")], later)
    assert (later, watch.evictions) == (
        ["pod b n1 deleted", "pod c n1 created", "pod c n1 scheduled", "pod c n1 evicting Taint"],
        1,
    )


def test_pods_are_counted_by_state():
    watch = listed(
        PodWatch,
        pod("a"),
        pod("b"),
        pod("c", ready=False),
        pod("d", phase="Pending"),
        pod("e", deletionTimestamp="soon"),
    )
    assert sampled(pod_count_probe(watch)) == {
        "pods_running lab": 2,
        "pods_pending lab": 1,
        "pods_terminating lab": 1,
        "evictions_total lab": 0,
    }
