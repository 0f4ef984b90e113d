"""Tests the comparison of each fault with its plan."""

import pytest

from lab.backends.judging import exit_code_of
from lab.checkers.fault_plan import find_shortfalls
from lab.checkers.run_times import RunTimes
from tests.support.disturbances import lose_node
from tests.support.histories import END, OUTAGE, baseline

PAUSE = {"fault": "pause-broker", "inject_at_s": 0, "heal_at_s": 45}
KILLS = {"fault": "kill-pod", "inject_at_s": 0, "heal_at_s": 45, "every_s": 4.5}
DELAY = {
    "fault": "slow-network",
    "path": "between-consul-servers",
    "delay_ms": 100,
    "inject_at_s": 0,
    "heal_at_s": 45,
}


def inject(story, name, begin_s, end_s, *, hits=(), measured=None, **fields):
    """Add the events of a fault. Its times count from the end of the steady phase."""
    fields |= {"fault": name, "target": "any"}
    for change in ("open", "injected", "witnessed"):
        story.add(OUTAGE + begin_s, "fault", change=change, **fields)
    for pods in hits:
        story.add(OUTAGE + begin_s, "fault", change="hit", pods=pods, **fields)
    return story.add(OUTAGE + end_s, "fault", change="healed", measured=measured, **fields)


def run_of(plan, begin_s=0.1, end_s=45.1, **done):
    return inject(baseline().asking(faults=[plan]), plan["fault"], begin_s, end_s, number=0, **done)


def packets(held, dropped, not_held):
    return {
        "path": DELAY["path"],
        "delay_ms": 100,
        "held": held,
        "dropped": dropped,
        "not_held": not_held,
    }


def hits(with_pods, empty=0):
    return [[f"app-0{number}"] for number in range(with_pods)] + [[]] * empty


def reasons(story):
    history = story.history()
    return [
        shortfall.reason for shortfall in find_shortfalls(history, RunTimes.from_history(history))
    ]


SHORT_RUNS = {
    "pause-broker lasted 30.0 s instead of 45 s": lambda: run_of(PAUSE, 0, 30),
    "pause-broker lasted 0.0 s instead of 3 s": lambda: run_of(
        PAUSE | {"heal_at_s": 3}, 3.5, 3.523
    ),
    "pause-broker began 20 s late": lambda: run_of(PAUSE, 20, 65),
    "kill-shipper began 30 s late": lambda: run_of(PAUSE | {"fault": "kill-shipper"}, 30),
    "kill-pod hit pods 1 of 10 planned times": lambda: run_of(KILLS, hits=hits(1)),
    "kill-pod hit pods 7 of 10 planned times": lambda: run_of(KILLS, hits=hits(7, empty=3)),
    "slow-network on between-consul-servers lasted 0.1 s instead of 45 s": lambda: run_of(
        DELAY, 0, 0.1
    ),
    "slow-network on between-consul-servers missed 999,990 of 1,000,000 packets": lambda: run_of(
        DELAY, measured=packets(10, 0, 999_990)
    ),
}
HARMLESS_RUNS = {
    "as planned": lambda: run_of(PAUSE),
    "a slow injection": lambda: run_of(PAUSE, 4),
    "a slow heal": lambda: run_of(PAUSE, 0, 60),
    "a pause of a second": lambda: run_of(PAUSE | {"heal_at_s": 1}, 0.4, 1),
    "a kill has no length": lambda: run_of(
        PAUSE | {"fault": "kill-shipper", "heal_at_s": 2}, 1.9, 2
    ),
    "one empty hit": lambda: run_of(KILLS, hits=hits(9, empty=1)),
    "a few missed packets": lambda: run_of(DELAY, measured=packets(1900, 0, 100)),
    "a partition": lambda: run_of(DELAY, measured=packets(0, 500, 0)),
    "the run ends first": lambda: run_of(
        KILLS | {"heal_at_s": 3000}, 0, END - OUTAGE + 0.1, hits=hits(2)
    ),
    "a setting of another version": lambda: run_of(PAUSE | {"heal_at_s": "later"}),
}


@pytest.mark.parametrize("reason", SHORT_RUNS)
def test_a_clear_shortfall_is_found(reason):
    assert reasons(SHORT_RUNS[reason]()) == [f"fault {reason}"]


@pytest.mark.parametrize("name", HARMLESS_RUNS)
def test_a_small_difference_is_no_shortfall(name):
    assert reasons(HARMLESS_RUNS[name]()) == []


@pytest.mark.parametrize(
    ("first", "second"), [({"number": 1}, {"number": 0}), ({}, {})], ids=["numbered", "older"]
)
def test_each_of_two_faults_of_one_kind_is_compared_with_its_own_plan(first, second):
    story = baseline().asking(faults=[PAUSE | {"inject_at_s": 20}, PAUSE | {"heal_at_s": 5}])
    inject(story, "pause-broker", 0, 5, **first)
    inject(story, "pause-broker", 20, 25, **second)
    assert reasons(story) == ["fault pause-broker lasted 5.0 s instead of 25 s"]


def with_limits(story):
    limits = [
        {"name": name, "series": "nodes_not_ready", "max": 0, **period}
        for name, period in (("early", {"to_s": 10}), ("all", {}))
    ]
    return story.asking(limits=limits, expected={"verdict": "held", "limits_only": True})


def delayed_from_20_s(not_held):
    return with_limits(run_of(DELAY | {"inject_at_s": 20}, 20, measured=packets(1000, 0, not_held)))


def test_a_fault_that_followed_its_plan_passes():
    verdict = delayed_from_20_s(not_held=10).verdict()
    assert verdict.doubts == []
    assert exit_code_of(verdict) == 0


def test_a_shortfall_rules_out_held_and_leaves_the_time_before_the_fault_alone():
    verdict = delayed_from_20_s(not_held=9000).verdict()
    assert [doubt.name for doubt in verdict.doubts] == ["fault-fell-short"]
    assert [limit.status for limit in verdict.limits] == ["kept", "unknown"]
    assert exit_code_of(verdict) == 3


def test_a_shortfall_does_not_excuse_a_failure_during_the_fault():
    story = lose_node(delayed_from_20_s(not_held=9000), OUTAGE + 25, OUTAGE + 40)
    verdict = story.series(
        "nodes_not_ready", "cluster", lambda at_s: int(OUTAGE + 25 <= at_s < OUTAGE + 40)
    ).verdict()
    assert verdict.link(3).status == "fired"
    assert verdict.limits[1].status == "broken"
    assert exit_code_of(verdict) == 1


@pytest.mark.parametrize(
    ("injected_s", "healed_s", "expected"),
    [
        (20, 65, ["fault pause-broker began 20 s late"]),
        (4, 38, ["fault pause-broker lasted 34.0 s instead of 45 s"]),
    ],
)
def test_a_fault_begins_when_its_slow_injection_ends(injected_s, healed_s, expected):
    story = baseline().asking(faults=[PAUSE])
    for change, at_s in (("open", 0), ("injected", injected_s), ("healed", healed_s)):
        story.add(OUTAGE + at_s, "fault", fault="pause-broker", target="any", change=change)

    assert reasons(story) == expected
