"""Allocates the arrays of a new gossip pool.

Compiled code never grows an array, so the arrays have room for the worst case, such as every member
suspecting every other. That is affordable because zeros take no memory until they are overwritten.
state.py says what each array holds.
"""

from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from lab.sim import formulas
from lab.sim.constants import RELAYS_MAX, Rules
from lab.sim.gossip import broadcasts, network, packet, script, state, wheel
from lab.sim.gossip.state import NONE, PoolArrays


class _TickSchedule(NamedTuple):
    """Says in which millisecond of an interval each member's periodic loop runs.

    Those of millisecond `ms` are `order[starts[ms] : starts[ms + 1]]`. If the members 0, 1 and 2
    have the offsets 2, 0 and 2 in an interval of 3 ms, `order` is [1, 0, 2], `starts` [0, 1, 1, 3].
    """

    order: NDArray[np.int64]
    starts: NDArray[np.int64]


class _Limits(NamedTuple):
    """Holds one row of `LIMITS_DTYPE`."""

    transmissions_max: int
    push_pull_ms: int
    confirmations_wanted: int


def allocate_arrays(
    members_max: int, log_rows: int, scale: int, rules: Rules, rng: np.random.Generator
) -> PoolArrays:
    """Return the arrays of a pool in which no member runs yet, with an empty script.

    Args:
        members_max: the number of processes that can ever run.
        log_rows: the number of changes that the observers can record.
        scale: the number of members that each simulated one stands for; see thinned.py.
        rules: the timing and the version of memberlist.
        rng: gives the pool's seed, and the moments at which the members probe and gossip.
    """
    seed = rng.integers(0, 2**63, dtype=np.uint64)
    gossip_ticks = _draw_tick_schedule(members_max, rules.timing.gossip_interval_ms, rng)
    probe_ticks = _draw_tick_schedule(members_max, rules.timing.probe_interval_ms, rng)

    # Two look-up tables are indexed by the length of a member's list, which gives the size of the
    # pool. With a scale of 4, lists of 0, 1, 2, 3 ... members stand for pools of 0, 1, 5, 9 ...
    pool_sizes = [0] + [1 + scale * others for others in range(members_max)]
    limits = [_limits(length, size, rules) for length, size in enumerate(pool_sizes)]
    suspicion_ms = [_suspicion_lengths_ms(size, rules) for size in pool_sizes]

    # Each member can have one suspicion and one queued message about each other member. It claims
    # entries for messages in blocks, of which its last may be partly empty. Block 0 is unused.
    pair_count = members_max * members_max
    broadcast_count = pair_count + (members_max + 1) * broadcasts.BLOCK_SIZE
    accusers_max = 1 + _confirmations_max(rules)  # The first accuser, and those who confirm.
    timer_count = members_max * wheel.TIMERS_PER_MEMBER + pair_count

    return PoolArrays(
        # What the members know
        members=_new_members(members_max),
        views=np.zeros((members_max, members_max), np.int32),
        pairs=np.zeros((members_max, members_max), state.PAIR_DTYPE),
        member_lists=np.zeros((members_max, members_max), np.int32),
        suspicions=np.zeros(pair_count, state.SUSPICION_DTYPE),
        accusers=np.zeros((pair_count, accusers_max), np.int32),
        # What they send
        broadcasts=np.zeros(broadcast_count, state.BROADCAST_DTYPE),
        buckets=np.full((members_max, *broadcasts.BUCKETS_SHAPE), NONE, state.BUCKET_DTYPE),
        packed_broadcasts=np.zeros(packet.ROWS_MAX, np.int64),
        relay_requests=np.zeros((members_max, RELAYS_MAX), state.RELAY_DTYPE),
        gossip_targets=np.zeros(rules.timing.gossip_nodes, np.int64),
        packets=np.zeros((packet.SLOT_COUNT, packet.ROWS_MAX), packet.ROW_DTYPE),
        packet_rows=np.zeros(packet.SLOT_COUNT, np.int64),
        sockets=np.zeros((members_max, network.SOCKET_ROWS_MAX), packet.ROW_DTYPE),
        pending_sockets=np.zeros(members_max, np.int64),
        # When things happen
        clock=np.zeros(1, state.CLOCK_DTYPE),
        timers=np.zeros(timer_count, state.TIMER_DTYPE),
        wheel=np.full(wheel.WHEEL_MS, NONE, np.int32),
        probe_order=probe_ticks.order,
        probe_starts=probe_ticks.starts,
        gossip_order=gossip_ticks.order,
        gossip_starts=gossip_ticks.starts,
        script=np.zeros((0, len(script.COLUMNS)), np.int64),
        # Bookkeeping
        log=np.zeros((log_rows, len(state.LOG_COLUMNS)), np.int64),
        usage=_new_usage(),
        rng_state=np.array([seed], np.uint64),
        # Settings
        timing=rules.timing,
        lifeguard=rules.lifeguard,
        push_pulls_max=rules.push_pulls_max,
        scale=scale,
        limits_by_list_length=np.array(limits, state.LIMITS_DTYPE),
        suspicion_ms=np.array(suspicion_ms),
    )


def _draw_tick_schedule(members: int, interval_ms: int, rng: np.random.Generator) -> _TickSchedule:
    offsets_ms = rng.integers(0, interval_ms, members)
    order = np.argsort(offsets_ms, kind="stable")
    starts = np.searchsorted(offsets_ms[order], np.arange(interval_ms + 1))
    return _TickSchedule(order.astype(np.int64), starts.astype(np.int64))


def _new_members(count: int) -> NDArray[Any]:
    members = np.zeros(count, state.MEMBER_DTYPE)
    members["accepted_keys"] = 1 << state.PLAINTEXT
    members["first_free_broadcast"] = NONE
    members["joins_through"] = NONE
    members["awaited_partner"] = NONE
    members["ended_ms"] = NONE
    members["first_suspected_ms"] = NONE
    members["first_failed_ms"] = NONE
    return members


def _new_usage() -> NDArray[Any]:
    usage = np.zeros(1, state.USAGE_DTYPE)
    usage["first_free_suspicion"] = NONE
    # NO_ENTRY is the index 0, so that a zeroed array refers to nothing. It is never handed out.
    usage["first_unused_suspicion"] = 1
    usage["first_unused_broadcast"] = broadcasts.BLOCK_SIZE
    return usage


def _confirmations_max(rules: Rules) -> int:
    """Return after how many confirmations a suspicion has its shortest length.

    With the LAN's `suspicion_mult` of 4, that is 2 (memberlist state.go suspectNode).
    """
    if not rules.lifeguard.suspicion:
        return 0
    return max(0, rules.timing.suspicion_mult - 2)


def _confirmations_wanted(member_count: int, rules: Rules) -> int:
    """Return `_confirmations_max`, or 0 if there are too few members to give that many."""
    witness_count = member_count - 2  # The accuser and the suspect cannot confirm.
    return _confirmations_max(rules) if witness_count >= _confirmations_max(rules) else 0


def _limits(list_length: int, pool_size: int, rules: Rules) -> _Limits:
    return _Limits(
        transmissions_max=formulas.retransmit_limit(pool_size, rules.timing.retransmit_mult),
        push_pull_ms=formulas.push_pull_interval_ms(pool_size, rules.timing.push_pull_ms),
        # Only simulated members can confirm, so this depends on the list instead of the pool.
        confirmations_wanted=_confirmations_wanted(list_length, rules),
    )


def _suspicion_lengths_ms(pool_size: int, rules: Rules) -> list[int]:
    """Return a suspicion's length after 0, 1, 2 ... confirmations, as in the complete pool."""
    timing = rules.timing
    min_ms = formulas.suspicion_min_ms(pool_size, timing.probe_interval_ms, timing.suspicion_mult)
    max_ms = timing.suspicion_max_mult * min_ms

    wanted = _confirmations_wanted(pool_size, rules)
    return [
        formulas.suspicion_duration_ms(confirmations, wanted, min_ms, max_ms)
        for confirmations in range(_confirmations_max(rules) + 1)
    ]
