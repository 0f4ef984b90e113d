"""Tests the probes of membership changes, and of the pool's errors about which agents run."""

import threading
from types import SimpleNamespace

import pytest
from probe_fakes import Events, answers, ignore, sampled

from lab.probes.gossip import MemberWatch, health_scores, member_counts
from lab.probes.gossip_views import agent_views
from lab.probes.handoff import dropped_messages
from lab.probes.polling import FIRST_READING
from tests.support.fakes import silent


def test_changes_are_recorded_with_whether_the_process_runs_and_joins_are_counted(clock):
    before = {"a": "alive", "b": "failed", "c": "leaving", "d": "alive", "forgotten": "left"}
    after = {"a": "failed", "b": "alive", "c": "left", "d": "alive", "e": "alive"}
    watch, events = (
        MemberWatch(SimpleNamespace(members=answers(before, after, silent)), lambda: {"a", "e"}),
        Events(),
    )
    probe = member_counts(watch, clock)
    for expected in ([2, 1, 2, FIRST_READING], [3, 1, 1, 1], ["timed out"] * 4):
        watch.refresh(events, threading.Event())
        sample = sampled(probe)
        assert [
            sample[f"{series} pool"]
            for series in ("members_alive", "members_failed", "members_left", "joins_per_s")
        ] == expected
        clock.sleep(2)
    assert events == [
        "member_change a failed True",
        "member_change b alive False",
        "member_change e alive True",
    ]


@pytest.mark.parametrize(
    ("states", "living", "errors"),
    [
        ("failed", "a", (1, 1, 0, 0)),
        ("left", "ab", (0, 2, 0, 0)),
        ("alive alive", "", (0, 0, 0, 0)),
        ("left alive failed alive", "a", (0, 0, 2, 0)),
        ("alive failed alive", "", (0, 0, 1, 1)),
        ("alive failed alive failed", "", (0, 0, 1, 0)),
    ],
)
def test_false_positives_missing_agents_returns_and_phantoms(clock, states, living, errors):
    watch = MemberWatch(
        SimpleNamespace(members=answers(*({"a": state} for state in states.split()))),
        lambda: set(living),
    )
    for _ in states.split():
        watch.refresh(ignore, threading.Event())
    sample = sampled(member_counts(watch, clock))
    assert (
        tuple(
            sample[f"{name} pool"]
            for name in (
                "gossip_false_positives",
                "gossip_missing",
                "members_returned",
                "gossip_phantoms",
            )
        )
        == errors
    )


def test_health_and_queue_come_from_the_agents_and_a_silent_one_does_not_hide_the_server():
    server = SimpleNamespace(
        gossip_stats=answers({"health_score": "0", "intent_queue": "17"}, {"health_score": "1"})
    )
    probe = health_scores(
        server, SimpleNamespace(gossip_stats=answers({"health_score": "7"}, silent))
    )
    assert sampled(probe) == {
        "serf_queue_intent server": 17,
        "memberlist_health_score server": 0,
        "memberlist_health_score agent": 7,
    }
    assert list(sampled(probe).values()) == [
        "the agent does not report intent_queue",
        1,
        "timed out",
    ]


@pytest.mark.parametrize("score", [0, 4, None])
def test_only_the_view_of_a_healthy_agent_counts_for_both_measures(score):
    view = SimpleNamespace(
        name="app-1",
        health_score=score,
        members={"a": "alive", "b": "failed", "c": "failed", "d": "left"},
    )
    probe = agent_views(
        SimpleNamespace(gossip_pool_view=answers(view, silent)), lambda: {"a", "b", "d"}
    )
    minus = 1 if score == 0 else f"not asked of a healthy member: app-1 has the score {score}"
    assert sampled(probe) == {"gossip_fp agents": 1, "gossip_fp_minus agents": minus}
    assert list(sampled(probe).values()) == ["timed out"] * 2


def test_each_node_has_its_count_of_dropped_messages():
    probe = dropped_messages(["n1", "n2"], answers(silent, 31))
    assert sampled(probe) == {
        "gossip_handoff_dropped n1": "timed out",
        "gossip_handoff_dropped n2": 31,
    }
