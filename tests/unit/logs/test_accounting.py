"""Tests where each log line is counted, and how long the count waits for a shipper."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.experiments.model import Workload
from lab.logs import counter
from lab.logs.accounting import LineCounts, account_for_lines, missing_periods
from lab.logs.follower import TopicFollower
from lab.logs.tally import parse
from tests.support.fakes import FakeClock
from tests.support.topics import FakeTopics, arrived, line, tally_file

CASES = {
    "all delivered": (3, 3, [1, 2, 3], True, LineCounts(3, 3)),
    "waiting in a running pod": (5, 2, [1, 2], True, LineCounts(5, 2, backlog=3)),
    "deleted with its pod": (5, 0, [1, 3], False, LineCounts(5, 2, gone_with_pod=3)),
    "skipped by the shipper": (6, 0, [1, 4, 5], True, LineCounts(6, 3, backlog=1, dropped=2)),
    "sent again": (3, 3, [1, 2, 2, 3, 1], True, LineCounts(3, 3, duplicates=2)),
    "acknowledged but missing": (5, 4, [1, 3], True, LineCounts(5, 2, backlog=1, unaccounted=2)),
    "topic wiped": (4, 4, [], True, LineCounts(4, unaccounted=4)),
    "app killed before it counted": (3, 3, [1, 2, 3, 4], False, LineCounts(4, 4)),
}


@pytest.mark.parametrize(
    ("written", "acknowledged", "topic", "running", "expected"), CASES.values(), ids=CASES
)
def test_lines_of_one_pod(written, acknowledged, topic, running, expected):
    tallies = {"a": parse(tally_file(written, acknowledged))}
    assert (
        account_for_lines(
            tallies, arrived(a=topic), ["a"] if running else [], acks=True, settled=True
        )
        == expected
    )


def test_pods_add_up_and_a_pod_without_a_tally_counts():
    tallies = dict.fromkeys("ab", parse(tally_file(4, 2)))
    lines = account_for_lines(
        tallies, arrived(a=[1, 2], b=[1, 2], c=[1, 1]), {"a"}, acks=True, settled=True
    )
    assert lines == LineCounts(written=9, delivered=5, backlog=2, gone_with_pod=2, duplicates=1)


@settings(derandomize=True, deadline=None)
@given(
    st.integers(0, 40), st.integers(0, 45), st.lists(st.integers(1, 42), max_size=60), st.booleans()
)
def test_counts_equal_those_of_plain_sets(written, acknowledged, topic, settled):
    lines = account_for_lines(
        {"a": parse(tally_file(written, acknowledged))},
        arrived(a=topic),
        ["a"],
        acks=True,
        settled=settled,
    )
    missing = set(range(1, max([written, *topic]) + 1)) - set(topic)
    unaccounted = {seq for seq in missing if seq <= acknowledged}
    dropped = {seq for seq in missing - unaccounted if settled and seq < max(topic, default=0)}
    assert (lines.delivered, lines.duplicates) == (len(set(topic)), len(topic) - len(set(topic)))
    assert (lines.unaccounted, lines.dropped, lines.backlog) == (
        len(unaccounted),
        len(dropped),
        len(missing - unaccounted - dropped),
    )


def test_missing_lines_are_placed_at_the_time_of_writing():
    checkpoints = [(at_s, {"a": 10 * at_s}) for at_s in range(6)]
    assert missing_periods(arrived(a=[*range(1, 11), *range(36, 51)]), checkpoints, 10) == [
        [9, 7, 1.0],
        [7, 6, 0.5],
    ]


def count(how, sends, written=4, evicted_s=9999, **workload):
    """Count a pod's lines while batches arrive at the given times. Return the result and the time that the count took."""
    clock = FakeClock(0.0)
    reader = FakeTopics(clock)
    for topic, after_s, numbers in sends:
        reader.send(topic, [line("a", seq) for seq in numbers], after_s)
    follower = TopicFollower(Workload(**workload).shippers, reader, clock)
    running = (
        ["a"]
        if how is counter.count_acknowledged
        else lambda: ["a"] if clock.now_s() < evicted_s else []
    )
    return how(follower, {"a": parse(tally_file(written))}, running, clock), clock.now_s()


@pytest.mark.parametrize(
    ("sends", "dropped", "backlog", "stuck", "took_s"),
    [
        ([(0, [1, 2, 3, 4])], 0, 0, False, 0),
        ([(0, [1, 4]), (100, [2, 3])], 0, 0, False, 100),
        ([(0, [1]), (140, [2]), (190, [3, 4])], 0, 0, False, 190),
        ([(0, [1, 4])], 2, 0, False, 150),
        ([(0, [1, 2])], 0, 2, True, 150),
        ([(0, [1, 3])], 1, 1, True, 150),
    ],
    ids=["complete", "late", "still coming at the limit", "lossy", "stuck", "lossy and stuck"],
)
def test_count_waits_for_late_lines_and_tells_lost_from_stuck(
    sends, dropped, backlog, stuck, took_s
):
    lines, waited_s = count(
        counter.count_arrived, [("logs", *send) for send in sends], shipper="syslog-ng"
    )
    assert (lines["dropped"], lines["backlog"], lines["shippers"][0]["stuck"]) == (
        dropped,
        backlog,
        stuck,
    )
    assert waited_s == lines["waited_s"] == took_s


@pytest.mark.parametrize(
    ("evicted_s", "unsent"),
    [(0, 3), (20, 3), (100, 2)],
    ids=["before the count", "during it", "after a drop"],
)
def test_lines_of_an_evicted_pod_are_not_waited_for(evicted_s, unsent):
    lines, waited_s = count(
        counter.count_arrived, [("logs", 0, [1, 3])], 5, evicted_s, shipper="syslog-ng"
    )
    (row,) = lines["shippers"]
    assert (row["gone_with_pod"], row["unsent_at_pod_end"], row["stuck"], waited_s) == (
        3,
        unsent,
        False,
        evicted_s,
    )


def test_gaps_of_a_shipper_that_is_still_filling_them_at_the_time_limit_are_not_lost():
    sends = [("logs", 0, [100]), *(("logs", 10 * seq, [seq]) for seq in range(1, 99))]
    lines, waited_s = count(counter.count_arrived, sends, 100, shipper="syslog-ng")
    assert (lines["dropped"], lines["backlog"], lines["shippers"][0]["stuck"], waited_s) == (
        0,
        69,
        False,
        2 * counter.LATE_LINES_WAIT_S,
    )


@pytest.mark.parametrize(
    ("keeps", "expected"),
    [
        (lambda seq: seq % 10 == 0, (9000, 0, 0, False)),
        (lambda seq: seq % 10 == 0 and not 3000 < seq <= 8000, (9000, 500, 0, False)),
        (lambda seq: seq % 10 == 0 and seq <= 3000, (9000, 0, 700, True)),
        (lambda seq: not 100 < seq <= 600, (0, 500, 0, False)),
    ],
    ids=["sampler", "sampler that loses", "sampler that hangs", "one early loss"],
)
def test_lines_that_are_also_left_out_before_the_fault_are_not_lost(keeps, expected):
    clock = FakeClock(0.0)
    reader = FakeTopics(clock)
    reader.send("logs", [line("a", seq) for seq in range(1, 10_001) if keeps(seq)])
    follower = TopicFollower(Workload(shipper="syslog-ng").shippers, reader, clock)
    follower.checkpoints += [(0.0, {"a": 0}), (20.0, {"a": 2009}), (100.0, {"a": 10_000})]
    (row,) = counter.count_arrived(
        follower, {"a": parse(tally_file(10_000))}, lambda: ["a"], clock, steady_s=30
    )["shippers"]
    assert (row["filtered"], row["dropped"], row["backlog"], row["stuck"]) == expected


def test_logs_that_an_earlier_run_left_on_the_node_are_neither_written_nor_lost():
    clock = FakeClock(0.0)
    reader = FakeTopics(clock)
    reader.send("logs", [line("earlier", 900), line("a", 1)])
    follower = TopicFollower(Workload(shipper="filebeat-daemonset").shippers, reader, clock)
    lines = counter.count_arrived(follower, {"a": parse(tally_file(1))}, lambda: ["a"], clock)
    assert (lines["written"], lines["delivered"], lines["gone_with_pod"]) == (1, 1, 0)


def test_compared_shippers_are_counted_separately():
    sends = [("logs", 0, [1, 2, 3, 4, 4]), ("logs-fluent-bit", 0, [1, 4])]
    lines, _ = count(
        counter.count_arrived, sends, shipper="syslog-ng", compared_shippers=["fluent-bit"]
    )
    assert [(row["shipper"], row["dropped"], row["duplicates"]) for row in lines["shippers"]] == [
        ("syslog-ng", 0, 1),
        ("fluent-bit", 2, 0),
    ]
    assert (lines["written"], lines["delivered"]) == (8, 6)


@pytest.mark.parametrize(
    ("written", "late_s", "backlog", "took_s"), [(2, 1, 0, 1), (2, 99, 1, 5), (5000, 1, 4999, 0)]
)
def test_logger_with_a_tally_gets_time_for_lines_in_flight_but_not_for_a_flood(
    written, late_s, backlog, took_s
):
    lines, waited_s = count(
        counter.count_acknowledged, [("logs", 0, [1]), ("logs", late_s, [2])], written
    )
    assert (lines["backlog"], waited_s) == (backlog, took_s)
