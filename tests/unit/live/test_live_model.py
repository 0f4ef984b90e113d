"""Tests the state of a run as computed from its events."""

import pytest
from stories import CASCADE, RUN, STORY, event, fault, phase, sample, snapshot_of


def test_before_the_steady_phase_no_end_is_promised() -> None:
    snapshot = snapshot_of(STORY[:2], 10)
    assert (snapshot.phase, snapshot.phase_elapsed_s, snapshot.left_s) == ("prepare", 9, None)


def test_a_run_that_takes_longer_than_planned_has_no_time_left() -> None:
    snapshot = snapshot_of([*STORY, phase(102, "flood"), phase(147, "recovery")], 250)
    assert (snapshot.left_s, snapshot.at_s) == (0, 250)


def test_faults_of_one_name_have_their_heals_in_the_order_of_their_injection() -> None:
    specs = [{"fault": "x", "inject_at_s": at_s, "heal_at_s": at_s + 5} for at_s in (20, 0)]
    run = event(0, "run", experiment={**CASCADE, "faults": specs})
    first = [
        run,
        phase(0, "steady"),
        phase(40, "outage"),
        event(40, "fault", fault="x", target="a", change="open"),
    ]
    second = [*first, event(60, "fault", fault="x", target="b", change="open")]
    assert [one.heal_at_s for one in snapshot_of(second, 60).faults.values()] == [45, 65]


def test_a_closed_fault_is_no_longer_open() -> None:
    assert (
        snapshot_of([*STORY, fault(102, "healed")], 102).faults["pause-broker", "broker"].change
        == "healed"
    )
    assert snapshot_of([*STORY, fault(102, "healed"), fault(102, "closed")], 102).faults == {}


def test_p99_is_that_of_link_6_with_reads_without_an_answer_and_the_steady_one_leaves_out_the_settling() -> (
    None
):
    snapshot = snapshot_of(STORY, 77)
    assert (snapshot.p99_ms, snapshot.p99_steady_ms) == (10_000, 4.5)
    assert (
        snapshot_of([*STORY, *[sample(77, "agent_read_ms", "agents", 3.0)] * 10], 77).p99_ms == 3
    )  # Two slow reads do not decide.
    assert snapshot_of(STORY, 98).p99_ms is None


def test_a_second_shows_its_worst_value_and_no_answer_is_the_slowest() -> None:
    story = [RUN, *(sample(5.1 * 1, "agent_read_ms", "agents", value) for value in (3.0, 9.0, 1.0))]
    story.append(sample(6.0, "agent_read_ms", "agents", None))
    story += [sample(5.2, "members_alive", "pool", value) for value in (50, 41, 50)]
    rows = snapshot_of(story, 6).rows
    assert (rows["p99"], rows["members"]) == ({5: 9.0, 6: 10_000}, {5: 41})


@pytest.mark.parametrize(
    ("pods", "at_servers_ms", "p99_ms"),
    [(0, 9.0, 9), (0, 4000.0, 4000), (0, None, 10_000), (1, 9.0, 10_000)],
)
def test_a_read_that_times_out_without_any_pod_is_slow_only_if_the_servers_are(
    pods, at_servers_ms, p99_ms
) -> None:
    before = [
        sample(5, "pods_running", "lab", pods),
        sample(5, "consul_read_ms", "servers", at_servers_ms),
    ]
    assert (
        snapshot_of([RUN, *before, sample(6, "agent_read_ms", "agents", None)], 6).p99_ms == p99_ms
    )


def test_a_long_steady_phase_and_a_held_recovery_move_the_planned_end() -> None:
    steady = [
        event(0, "run", experiment={**CASCADE, "steady_s": 30, "hold": True}),
        phase(0, "steady"),
    ]
    assert [snapshot_of(steady, at_s).phase_schedule()[0][1][1] for at_s in (31, 40, 100)] == [
        30,
        90,
        150,
    ]
    assert snapshot_of([*steady, phase(200, "recovery")], 510).left_s == 290


def test_the_steady_p99_leaves_out_the_time_before_the_last_sizing() -> None:
    reads = [
        event(at_s, "sample", series="agent_read_ms", target="agents", value=ms)
        for at_s, ms in ((30, 900), (70, 2))
    ]
    story = [
        RUN,
        phase(0, "steady"),
        reads[0],
        event(60, "sizing"),
        reads[1],
        event(90, "phase", phase="steady", state="end"),
    ]
    assert snapshot_of(story, 90).p99_steady_ms == 2


@pytest.mark.parametrize(("sent_s", "p99_ms"), [(55, 4), (69, 4), (71, 10_000)])
def test_a_read_that_may_have_gone_to_a_stopped_node_is_no_slow_consul(sent_s, p99_ms) -> None:
    read = {"series": "agent_read_ms", "target": "agents", "value": None, "started_s": sent_s}
    story = [
        RUN,
        fault(50, "injected", "stop-node"),
        fault(70, "healed", "stop-node"),
        sample(sent_s + 9, "agent_read_ms", "agents", 4),
        event(sent_s + 10, "sample", **read, reason_code="timed_out"),
    ]
    until_read = sorted((one for one in story if one.at_s <= sent_s + 10), key=lambda one: one.at_s)
    assert snapshot_of(until_read, sent_s + 10).p99_ms == p99_ms
