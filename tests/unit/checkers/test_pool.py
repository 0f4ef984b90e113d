"""Tests the recovery figures of a pool whose agents were killed until 100 s."""

import pytest

from lab.checkers.pool import Latency, MemberTime, Pool
from lab.report.run.extra_sentences import describe_pool
from tests.support.histories import END, OUTAGE, Story, cascade, constant, killed


def measured(story: Story) -> Pool:
    return story.verdict().evidence.pool


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "calm_after_s", "said"),
    [
        (
            lambda s: s.members("abcd", 140, "failed", 1).members("e", 200, "failed"),
            43,
            "calm 43 s after the last kill",
        ),
        (
            lambda s: s.members("abcd", 30, "failed", 1).members("abcd", 140, "alive", 1),
            0,
            "calm 0 s",
        ),
        (lambda s: s.during("gossip_false_positives", "pool", (110, 151), 4, 1), 50, "calm 50 s"),
        (
            lambda s: s.members("abcd", END - 25, "failed", 1),
            None,
            "still not calm 168 s after the last kill; the run ended after 190 s",
        ),
        (lambda s: s.during("members_alive", "pool", (100, 171), 48, 53), 0, "calm 0 s"),
        (lambda s: s.during("members_alive", "pool", (100, 171), 47, 53), 70, "calm 70 s"),
        (
            lambda s: s.during("members_alive", "pool", (OUTAGE, END), None, 53),
            None,
            "still not calm",
        ),
        (lambda s: s.drop("members_alive"), None, "never calm"),
    ],
)
def test_a_pool_is_calm_when_it_is_as_in_its_steady_state(
    change, calm_after_s: float | None, said: str
) -> None:
    pool = measured(change(killed()))
    assert pool.calm_after_s == calm_after_s
    assert said in describe_pool(pool)


def test_dead_members_that_return_after_the_last_kill_are_phantoms() -> None:
    story = killed().members(["p-a1-1", "p-a1-2"], 60, "alive", 60)  # successors
    story.members(["p-a1-0"] * 3, 70, "failed", 40).members(["p-a1-0"] * 3, 99, "alive", 40)
    story.add(90, "pod", pod="old", node="n", change="deleted", reason="")
    pool = measured(
        story.members(["p-a2-0", "old-a1-0"], 110, "failed").members(
            ["p-a2-0", "old-a1-0"], 125, "alive"
        )
    )
    assert (pool.phantoms, pool.phantom_members, pool.waves, pool.refuted) == (3, 2, 2, 1)
    assert "3 returns of 2 members known to be dead" in describe_pool(pool)


def test_recorded_process_state_decides_whether_a_return_is_a_phantom() -> None:
    story = killed().members(["p-a1-1"], 60, "alive").members(["p-a1-0", "b", "c"], 70, "failed")
    pool = measured(
        story.members(["p-a1-0"], 120, "alive", living=True).members(
            "bc", 120, "alive", living=False
        )
    )
    assert (pool.phantoms, pool.refuted) == (2, 1)


def test_false_alarms_are_counted_in_members_in_member_seconds_and_in_the_last_minute() -> None:
    story = (
        killed()
        .during("gossip_false_positives", "pool", (120, 130), 4, 0)
        .during("gossip_missing", "pool", (END - 30, END), 8, 0)
    )
    pool = measured(
        story.during("gossip_fp", "agents", (120, 130), 9, 0, every_s=5).during(
            "gossip_fp_minus", "agents", (0, 200), 0, None
        )
    )
    assert (pool.false_positives, pool.missing) == (
        MemberTime(peak=4, member_s=40, at_end=0),
        MemberTime(peak=8, member_s=240, at_end=4),
    )
    assert (pool.false_positives_at_any.member_s, pool.false_positives_at_healthy.at_end) == (
        90,
        None,
    )


def test_what_was_not_measured_has_no_figure() -> None:
    pool = measured(killed())
    assert {
        measured(cascade()),
        pool.false_positives_at_any,
        pool.missing,
        pool.handoff_dropped,
        pool.throttled_steady,
    } == {None}


def test_dropped_messages_and_throttling_are_those_of_all_nodes_with_agents() -> None:
    story = (
        killed()
        .during("gossip_handoff_dropped", "n1", (80, END), 12, 2)
        .during("gossip_handoff_dropped", "n2", (120, END), 5, None)
    )
    story.during("node_throttled_ratio", "n1", (END - 60, END), 0.8, 0.1).series(
        "node_throttled_ratio", "n2", constant(0.2)
    )
    pool = measured(story)
    assert (pool.handoff_dropped, pool.throttled_steady, pool.throttled_at_end) == (
        10 + 5,
        0.15,
        0.5,
    )


def test_latency_is_measured_in_the_steady_phase_after_the_last_kill_and_at_the_end() -> None:
    pool = measured(
        killed().during(
            "agent_read_ms", "agents", (90, 110), None, 3.0, reason="connection refused"
        )
    )
    assert pool.agent_reads_steady == Latency(p50=3, p99=3, n=30, failed=0)
    assert pool.agent_reads_after == Latency(p50=3, p99=10_000, n=180, failed=10)
    assert pool.agent_reads_at_end == Latency(p50=3, p99=3, n=60, failed=0)


def test_without_kafka_links_0_and_1_are_quiet_and_calm_is_counted_from_the_last_kill() -> None:
    verdict = (
        killed()
        .asking(workload={"logging": False})
        .drop("kafka_answer_ms")
        .drop("shipped_lines_per_s")
        .verdict()
    )
    assert [verdict.link(number).status for number in (0, 1, 10)] == ["quiet"] * 3
    assert verdict.link(10).evidence["cause_gone_at_s"] == 100
