"""The pool that simulates one member in k gives the same results as the exact pool."""

from collections.abc import Callable

import numpy as np
import pytest

from lab.sim.chain.extrapolation import PROCESS_GONE, PROCESS_RUNNING, StatusExtrapolator
from lab.sim.constants import Rules
from lab.sim.gossip import script, state
from lab.sim.gossip.pool import GossipPool, PoolSize, ScriptAction
from lab.sim.gossip.thinned import ThinnedPool, create_pool

pytestmark = pytest.mark.slow

MEMBERS, SECONDS = 400, 90

Story = Callable[[np.random.Generator], list[ScriptAction]]


def churn(chance: np.random.Generator) -> list[ScriptAction]:
    """Script a steady stream of members that die and members that join."""
    actions, living = [], list(range(3, MEMBERS))
    for newcomer, at_ms in enumerate(range(1000, 1000 * SECONDS, 400), MEMBERS):
        victim = living.pop(int(chance.integers(len(living))))
        actions += [
            ScriptAction(at_ms, script.KILL, victim),
            ScriptAction(at_ms, script.START, newcomer, newcomer % 3),
        ]
        living.append(newcomer)
    return actions


def cut(chance: np.random.Generator) -> list[ScriptAction]:
    """Script that nine in ten members switch encryption on, which cuts them off from the others."""
    changed = [int(member) for member in chance.permutation(MEMBERS)[: 9 * MEMBERS // 10]]
    return [ScriptAction(5000, script.SET_KEY, member, 1) for member in changed] + [
        ScriptAction(5000, script.ACCEPT_KEYS, member, 2) for member in changed
    ]


def told(kind: type[GossipPool], story: Story, seeds: range, scale: int = 1) -> dict[str, float]:
    found = []
    for seed in seeds:
        actions = story(np.random.default_rng([seed, 1]))
        names = max(MEMBERS, 1 + max(action.member for action in actions))
        pool = kind(
            PoolSize(MEMBERS, names, scale=scale),
            Rules(),
            np.random.default_rng([seed, 2]),
            actions,
        )
        pool.run_until(SECONDS)
        listed = (
            pool.arrays.members[count][pool.running_mask].mean() * scale / MEMBERS
            for count in ("serf_alive_count", "serf_failed_count")
        )
        found.append(
            [
                pool.sum_counter("packets") / MEMBERS,
                pool.sum_counter("updates") / MEMBERS**2,
                *listed,
            ]
        )
    return dict(zip(("packets", "updates", "alive", "failed"), np.mean(found, axis=0), strict=True))


@pytest.mark.parametrize("story", [churn, cut])
def test_a_pool_thinned_by_four_matches_the_exact_pool(story: Story) -> None:
    exact = told(GossipPool, story, range(2))
    assert told(ThinnedPool, story, range(10, 14), scale=4) == pytest.approx(
        exact, rel=0.25, abs=0.05
    )


def test_one_name_of_each_block_is_kept_and_notes_and_packets_are_of_members_of_the_complete_pool() -> (
    None
):
    deaths = [ScriptAction(5000, script.KILL, member) for member in range(103, 403)]
    pool = ThinnedPool(
        PoolSize(2000, 2000, 500, 5), Rules(), np.random.default_rng(1), deaths, observers=[0]
    )
    pool.run_until(60)
    noted = pool.observer_log[:, 2]
    assert len(noted) == 60
    assert pool.is_simulated(noted).all()
    assert ((noted >= 103) & (noted < 403)).all()
    each = pool.packets_sent_in_last_run(np.arange(2000))
    assert (each[3:8] == each[3]).all()
    assert pool.sum_counter("pings") == pytest.approx(1700 * 60, rel=0.1)


def test_a_member_that_was_blocked_frees_all_bytes_of_its_socket() -> None:
    """Many packets of a thinned pool have only messages about members that are not simulated."""
    actions = churn(np.random.default_rng(1))
    actions += [ScriptAction(at_ms, script.BLOCK, 0, at_ms + 4000) for at_ms in (20_000, 40_000)]
    names = 1 + max(action.member for action in actions)
    pool = ThinnedPool(
        PoolSize(MEMBERS, names, scale=20), Rules(), np.random.default_rng(2), actions
    )
    server = pool.arrays.members[0]

    pool.run_until(43)
    assert server["socket_bytes"] > 0
    pool.run_until(50)
    assert (server["socket_rows"], server["socket_bytes"]) == (0, 0)


def test_a_pool_is_thinned_where_it_is_too_large_for_an_exact_one() -> None:
    kinds = [
        type(create_pool(PoolSize(members, members), Rules(), np.random.default_rng(1)))
        for members in (100, 41_003)
    ]
    assert kinds == [GossipPool, ThinnedPool]


def tell(extrapolation: StatusExtrapolator, does: np.ndarray, status: np.ndarray) -> list[int]:
    told = []
    for member, now in extrapolation.draw_status_changes(does, status):
        status[member] = now
        told.append(member)
    return told


def test_status_changes_are_extrapolated_to_members_in_the_same_state() -> None:
    others = np.array([False, True, True, True, True, True])
    does = np.array(
        [
            PROCESS_RUNNING,
            PROCESS_RUNNING,
            PROCESS_RUNNING,
            PROCESS_GONE,
            PROCESS_RUNNING,
            PROCESS_RUNNING,
        ],
        np.int8,
    )
    status = np.array(
        [state.DEAD, state.ALIVE, state.ALIVE, state.DEAD, state.DEAD, state.ALIVE], np.int8
    )
    extrapolation = StatusExtrapolator(3, ~others, np.random.default_rng(1))
    extrapolation.record_status_change(PROCESS_RUNNING, state.ALIVE, state.DEAD)
    told = tell(extrapolation, does, status)
    assert len(told) == 2
    assert set(told) <= {1, 2, 5}
    assert tell(extrapolation, does, status) == []


def test_extrapolated_false_positives_do_not_exceed_the_simulated_share() -> None:
    others = np.arange(30) % 3 > 0
    does = np.repeat(np.array([PROCESS_RUNNING, PROCESS_GONE], np.int8), 15)
    status = np.repeat(np.array([state.DEAD, state.ALIVE], np.int8), 15)
    status[[0, 3, 6, 9, 15]] = state.ALIVE
    tell(StatusExtrapolator(3, ~others, np.random.default_rng(1)), does, status)
    assert (status[:15][others[:15]] == state.DEAD).sum() == 2
    assert (status[15:][others[15:]] == state.ALIVE).sum() == 10
