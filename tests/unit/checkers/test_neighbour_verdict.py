"""Tests whether a neighbour is judged calm, poisoned or unknown."""

import pytest

from tests.support import histories
from tests.support.histories import baseline, between, constant
from tests.support.neighbours import NODES, churned, story


def test_a_run_without_a_neighbour_has_no_verdict_on_one() -> None:
    assert baseline().verdict().evidence.neighbour is None
    assert story(pods=0).verdict().evidence.neighbour is None


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "condition", "reason"),
    [
        (
            lambda s: s.add(70, "node", node=histories.NODES[3], ready="Unknown"),
            "calm",
            "its nodes stayed Ready",
        ),
        (churned, "poisoned", "link 5 (Gossip churns): 12 members failed, in a pool of 33"),
        (
            lambda s: s.during("neighbour_agent_read_ms", "agents", (70, 90), 3000, 2),
            "poisoned",
            "link 6",
        ),
        (
            lambda s: churned(s).add(70, "neighbour_node", node=NODES[1], ready="Unknown"),
            "unknown",
            "its own nodes had trouble: link 3",
        ),
        (lambda s: s.drop("neighbour_agent_read_ms"), "unknown", "link 6"),
    ],
)
def test_neighbour_is_poisoned_if_its_agents_degrade_while_its_nodes_are_healthy(
    change, condition: str, reason: str
) -> None:
    neighbour = change(story()).verdict().evidence.neighbour
    assert (neighbour.condition, reason in neighbour.reason) == (condition, True)


def test_false_positives_about_the_neighbour_count_in_both_clusters() -> None:
    run = story()
    for kind in ("member_change", "neighbour_member_change"):
        run.add(70, kind, member="neighbour-app-1", state="failed", living=True)
        run.add(75, kind, member="neighbour-app-1", state="alive", living=True)
        run.add(80, kind, member="neighbour-app-2", state="failed", living=False)
        run.add(80, kind, member="app-2", state="failed", living=True)
    assert run.verdict().evidence.neighbour.held_for_failed == 2


def test_neighbour_pool_figures_come_from_its_own_agents() -> None:
    run = churned(story())
    run.add(120, "neighbour_member_change", member="app-3", state="alive", living=False)
    run.series("neighbour_gossip_fp", "agents", between(110, 130, constant(1), constant(0)), 5)
    after = run.verdict().evidence.neighbour.after_the_kills
    assert (
        after.phantoms,
        after.false_positives_at_any.peak,
        after.agent_reads_after.failed,
        after.server_reads_after,
    ) == (1, 1, 0, None)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("pool", "expected", "ill", "as_expected", "said"),
    [
        ("shared", "poisoned", True, True, "the neighbour was poisoned: "),
        (
            "shared",
            "poisoned",
            False,
            False,
            "the neighbour was calm, but was expected to be poisoned: ",
        ),
        ("own", "calm", False, True, "the neighbour was calm: "),
        ("own", "calm", True, False, "the neighbour was poisoned, but was expected to be calm: "),
        ("shared", "unasked", False, True, "the neighbour was calm: "),
    ],
)
def test_a_run_is_as_expected_if_its_neighbour_is(
    pool: str, expected: str, ill: bool, as_expected: bool, said: str
) -> None:
    run = story(pool, expected)
    judged = (churned(run) if ill else run).verdict()
    assert (judged.verdict, judged.as_expected) == ("deviated", as_expected)
    assert [reason for reason in judged.reasons if reason.startswith(said)]


def beside_stand_in(phantoms: int, pool: str = "shared"):
    """Let the stand-in's members come from 70 s on. An agent of the neighbour keeps some."""
    run = story(pool, expected="unasked")
    run.series("stand_in_members_total", "pool", lambda at_s: max(0, 50 * (min(at_s, 90) - 70)))
    run.during("stand_in_members_alive", "pool", (71, 100), 500, 0)
    return run.during("neighbour_gossip_phantoms", "pool", (90, 120), phantoms, 0)


@pytest.mark.parametrize(
    ("pool", "phantoms", "not_ready_at_s", "condition", "reason"),
    [
        ("shared", 0, None, "calm", "its nodes stayed Ready"),
        ("shared", 400, None, "poisoned", "one of its agents listed up to 400 stale members"),
        ("shared", 400, 100, "lost", "failed after the simulated members came: link 3"),
        ("shared", 400, 65, "unknown", "its own nodes had trouble"),
        ("own", 0, 100, "unknown", "its own nodes had trouble"),
    ],
)
def test_a_node_that_fails_under_the_gossip_of_a_stand_in_is_a_result(
    pool, phantoms, not_ready_at_s, condition, reason
) -> None:
    run = beside_stand_in(phantoms, pool)
    if not_ready_at_s:
        run.add(not_ready_at_s, "neighbour_node", node=NODES[1], ready="Unknown")
        run.during("neighbour_node_throttled_ratio", NODES[1], (80, 110), 1.0, 0.0)

    neighbour = run.verdict().evidence.neighbour
    assert (neighbour.condition, neighbour.nodes_stayed_ready) == (condition, not not_ready_at_s)
    assert reason in neighbour.reason


def test_a_neighbour_that_fails_below_its_cap_says_nothing_about_its_spare_cpu() -> None:
    run = beside_stand_in(400).add(100, "neighbour_node", node=NODES[1], ready="Unknown")
    neighbour = run.verdict().evidence.neighbour
    assert (neighbour.condition, neighbour.nodes_stayed_ready) == ("unknown", False)
    assert "below its CPU cap" in neighbour.reason
