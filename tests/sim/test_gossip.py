"""Tests the behaviour of the gossip pool and the invariants of its arrays."""

import hashlib

import numpy as np
import pytest

from lab.sim.constants import LIFEGUARD_OFF, PUSH_PULLS_MAX, Rules
from lab.sim.gossip import script
from lab.sim.gossip.pool import GossipPool, PoolSize, ScriptAction
from lab.sim.gossip.state import ABSENT, ALIVE, DEAD, LEFT, SUSPECT
from lab.sim.gossip.views import STATE_BITS

pytestmark = pytest.mark.slow


def a_pool(
    members: int,
    actions: list[ScriptAction] | None = None,
    rules: Rules | None = None,
    names: int = 0,
    seed: int = 1,
) -> GossipPool:
    size = PoolSize(members, names or members, log_rows=10_000)
    return GossipPool(
        size, rules or Rules(), np.random.default_rng(seed), actions or [], observers=[members - 1]
    )


def churn(members: int, names: int, seed: int) -> list[ScriptAction]:
    """Script deaths, departures, joins, blocked windows and new keys at random moments."""
    chance = np.random.default_rng(seed)
    actions = [
        ScriptAction(int(chance.integers(0, 60_000)), script.START, name, int(chance.integers(3)))
        for name in range(members, names)
    ]
    for member in range(5, members):
        at_ms, what = int(chance.integers(0, 60_000)), int(chance.integers(6))
        if what == 0:
            actions.append(ScriptAction(at_ms, script.KILL, member))
        elif what == 1:
            actions += [
                ScriptAction(at_ms, script.LEAVE, member),
                ScriptAction(at_ms + 3000, script.KILL, member),
            ]
        elif what == 2:
            actions.append(
                ScriptAction(at_ms, script.BLOCK, member, at_ms + int(chance.integers(1, 30_000)))
            )
        elif what == 3:
            actions += [
                ScriptAction(at_ms, script.SET_KEY, member, 1),
                ScriptAction(at_ms, script.ACCEPT_KEYS, member, 3),
            ]
    return actions


def views(pool: GossipPool) -> np.ndarray:
    """Return each member's view of each name."""
    return pool.arrays.views & STATE_BITS


def others(pool: GossipPool, member: int) -> np.ndarray:
    """Return how all others see the member."""
    return np.delete(views(pool)[:, member], member)


def test_a_quiet_pool_sends_a_ping_and_an_ack_a_second_and_loses_nobody() -> None:
    pool = a_pool(40)
    pool.run_until(60)
    assert (
        pool.sum_counter("packets")
        == 2 * pool.sum_counter("pings")
        == pytest.approx(2 * 40 * 60, abs=2 * 40)
    )
    assert (views(pool) == ALIVE).all()


def test_a_killed_member_is_dead_for_all_no_sooner_than_the_shortest_suspicion_and_forgotten_later() -> (
    None
):
    pool = a_pool(40, [ScriptAction(5000, script.KILL, 3)])
    pool.run_until(25)
    assert (others(pool, 3) == DEAD).all()
    assert [int(event) for event in pool.observer_log[:, 3]] == [DEAD]
    assert 11_400 < pool.observer_log[0, 0] < 25_000
    assert pool.sum_counter("false_positives") == 0
    pool.run_until(75)
    assert 0 < (others(pool, 3) == ABSENT).mean() < 1
    pool.run_until(180)
    assert (others(pool, 3) == ABSENT).all()


def test_a_member_that_leaves_gracefully_is_not_marked_failed() -> None:
    pool = a_pool(30, [ScriptAction(5000, script.LEAVE, 3), ScriptAction(11_000, script.KILL, 3)])
    pool.run_until(40)
    assert [int(event) for event in pool.observer_log[:, 3]] == [LEFT]


def test_a_join_spreads_quickly_unless_the_seed_member_is_blocked() -> None:
    actions = [
        ScriptAction(1000, script.START, 30, 7),
        ScriptAction(900, script.BLOCK, 0, 5000),
        ScriptAction(1000, script.START, 31, 0),
    ]
    pool = a_pool(30, actions, names=32)
    pool.run_until(8)
    assert (views(pool)[:31, 30] == ALIVE).all()
    assert (views(pool)[:30, 31] == ABSENT).all()
    pool.run_until(45)
    assert (views(pool) == ALIVE).all()


def test_a_short_block_is_refuted_and_after_a_long_one_a_member_is_taken_back() -> None:
    pool = a_pool(
        40, [ScriptAction(5000, script.BLOCK, 3, 8000), ScriptAction(5000, script.BLOCK, 4, 45_000)]
    )
    pool.run_until(44)
    assert (others(pool, 3) == ALIVE).all()
    assert (np.delete(views(pool)[:, 4], [3, 4]) == DEAD).all()
    pool.run_until(60)
    assert (views(pool) == ALIVE).all()


def test_a_member_blocked_again_and_again_notes_failures_of_healthy_ones_and_lifeguard_prevents_it() -> (
    None
):
    def wrong(rules: Rules) -> int:
        actions = [
            ScriptAction(at_ms, script.BLOCK, 3, at_ms + 15_000)
            for at_ms in range(5000, 120_000, 15_100)
        ]
        pool = a_pool(60, actions, rules)
        pool.exclude_from_false_positives([3])
        pool.run_until(120)
        return pool.sum_counter("false_positives")

    assert wrong(Rules()) < wrong(Rules(lifeguard=LIFEGUARD_OFF))


def test_a_new_key_cuts_the_pool_in_two_until_the_keys_agree_again() -> None:
    half = range(12)
    cut = [ScriptAction(5000, script.SET_KEY, member, 1) for member in half] + [
        ScriptAction(5000, script.ACCEPT_KEYS, member, 2) for member in half
    ]
    heal = [ScriptAction(120_000, script.SET_KEY, member, 0) for member in half] + [
        ScriptAction(120_000, script.ACCEPT_KEYS, member, 1) for member in half
    ]
    pool = a_pool(24, cut + heal)
    pool.run_until(119)
    assert set(np.unique(views(pool)[:12, 12:])) <= {DEAD, ABSENT}
    assert (views(pool)[:12, :12] == ALIVE).all()
    pool.run_until(200)
    assert (views(pool) == ALIVE).all()


def test_a_forgotten_dead_member_is_resurrected_by_a_peer_that_missed_its_death() -> None:
    pool = a_pool(
        40, [ScriptAction(1000, script.KILL, 3), ScriptAction(500, script.BLOCK, 9, 125_000)]
    )
    pool.run_until(120)
    assert pool.sum_counter("resurrections") == 0
    pool.run_until(400)
    assert pool.sum_counter("resurrections") > 0


@pytest.mark.parametrize(("push_pulls_max", "late"), [(0, False), (PUSH_PULLS_MAX, True)])
def test_newer_versions_refuse_push_pulls_beyond_their_limit(
    push_pulls_max: int, late: bool
) -> None:
    crowd = [ScriptAction(2000, script.START, name, 0) for name in range(50, 450)]
    pool = a_pool(50, crowd, Rules(push_pulls_max=push_pulls_max), names=450)
    pool.run_until(2.1)
    assert (pool.arrays.members["list_length"][50:] == 1).any() == late


def check_arrays(pool: GossipPool) -> None:
    arrays, states, running = pool.arrays, views(pool), pool.running_mask
    for count, kind in (("serf_alive_count", ALIVE), ("serf_failed_count", DEAD)):
        assert (
            arrays.members[count][running]
            == (arrays.pairs["serf_state"][running] == kind).sum(axis=1)
        ).all()
    assert (
        arrays.members["queue_length"] == (arrays.pairs["broadcast_index"] > 0).sum(axis=1)
    ).all()
    assert ((arrays.pairs["suspicion_index"] > 0)[running] == (states[running] == SUSPECT)).all()
    for member in np.flatnonzero(running):
        assert sorted(arrays.member_lists[member, : arrays.members["list_length"][member]]) == list(
            np.flatnonzero(states[member] != ABSENT)
        )


@pytest.mark.parametrize("seed", [1, 2])
def test_counters_lists_and_queues_stay_consistent_under_random_actions(seed: int) -> None:
    pool = a_pool(40, churn(40, 60, seed), names=60, seed=seed)
    for until_s in (20, 45, 90, 150):
        pool.run_until(until_s)
        check_arrays(pool)


def test_the_same_seed_gives_the_same_bytes_and_another_seed_does_not() -> None:
    runs = []
    for seed in (3, 3, 4):
        pool = a_pool(40, churn(40, 60, 1), names=60, seed=seed)
        pool.run_until(60)
        parts = (
            pool.arrays.views,
            pool.arrays.pairs["serf_state"],
            pool.arrays.members["packets"],
            pool.observer_log,
        )
        runs.append(
            hashlib.sha256(b"".join(part.astype(np.int64).tobytes() for part in parts)).hexdigest()[
                :16
            ]
        )
    assert runs[0] == runs[1] != runs[2]
    assert runs[0] == GOLDEN


GOLDEN = "7a9ed68012af486f"
"""The digest of the run above must be the same in every process and on every machine. A change of the rules changes it: then run `lab
validate`."""


@pytest.mark.parametrize("size", [PoolSize(0, 5), PoolSize(6, 5), PoolSize(5, 40_000)])
def test_a_pool_that_the_arrays_cannot_hold_is_refused(size: PoolSize) -> None:
    with pytest.raises(ValueError, match="a pool holds"):
        GossipPool(size, Rules(), np.random.default_rng(1))
