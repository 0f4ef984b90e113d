"""Allocates the arrays of a new gossip pool, and hands them to the code that Numba compiles.

Compiled code never grows an array, so the arrays have room for the worst case, such as every member
suspecting every other. That is affordable because zeros take no memory until they are overwritten.
state.py says what each array holds.
"""

from typing import Any, NamedTuple, cast

import numpy as np
from numba.core import types
from numba.experimental import structref
from numpy.typing import NDArray

from lab.sim import formulas
from lab.sim.constants import RELAYS_MAX, Rules
from lab.sim.gossip import broadcasts, network, packet, script, state, wheel
from lab.sim.gossip.state import NO_ENTRY, NONE, PoolArrays


class _TickSchedule(NamedTuple):
    """Says in which millisecond of an interval each member's periodic loop runs.

    Those of millisecond `ms` are `order[starts[ms] : starts[ms + 1]]`. If the members 0, 1 and 2
    have the offsets 2, 0 and 2 in an interval of 3 ms, `order` is [1, 0, 2], `starts` [0, 1, 1, 3].
    """

    order: NDArray[np.int64]
    starts: NDArray[np.int64]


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

    # With a scale of 4, lists of 0, 1, 2, 3 ... members stand for pools of 0, 1, 5, 9 ...
    pool_sizes = [0] + [1 + scale * others for others in range(members_max)]
    limits = [_limits(length, size, rules) for length, size in enumerate(pool_sizes)]

    pair_count = members_max * members_max
    broadcast_count = pair_count + (members_max + 1) * broadcasts.BLOCK_SIZE
    queue_shape = (members_max, *broadcasts.QUEUE_LISTS_SHAPE)

    return PoolArrays(
        members=_new_members(members_max),
        views=np.zeros((members_max, members_max), np.int32),
        pairs=np.zeros((members_max, members_max), state.PAIR_DTYPE),
        member_lists=np.zeros((members_max, members_max), np.int32),
        suspicions=np.zeros(pair_count, state.SUSPICION_DTYPE),
        accusers=np.zeros((pair_count, 1 + _confirmations_max(rules)), np.int32),
        broadcasts=np.zeros(broadcast_count, state.BROADCAST_DTYPE),
        queue_lists=np.full(queue_shape, NONE, state.QUEUE_LIST_DTYPE),
        packed_broadcasts=np.zeros(packet.ROWS_MAX, np.int64),
        relay_requests=np.zeros((members_max, RELAYS_MAX), state.RELAY_DTYPE),
        gossip_targets=np.zeros(rules.timing.gossip_nodes, np.int64),
        packets=np.zeros((packet.SLOT_COUNT, packet.ROWS_MAX), packet.ROW_DTYPE),
        packet_rows=np.zeros(packet.SLOT_COUNT, np.int64),
        sockets=np.zeros((members_max, network.SOCKET_ROWS_MAX), packet.ROW_DTYPE),
        pending_sockets=np.zeros(members_max, np.int64),
        clock=np.zeros(1, state.CLOCK_DTYPE),
        timers=np.zeros(members_max * wheel.TIMERS_PER_MEMBER + pair_count, state.TIMER_DTYPE),
        wheel=np.full(wheel.WHEEL_MS, NONE, np.int32),
        probe_order=probe_ticks.order,
        probe_starts=probe_ticks.starts,
        gossip_order=gossip_ticks.order,
        gossip_starts=gossip_ticks.starts,
        script=np.zeros((0, len(script.COLUMNS)), np.int64),
        log=np.zeros((log_rows, len(state.LOG_COLUMNS)), np.int64),
        usage=_new_usage(),
        rng_state=np.array([seed], np.uint64),
        timing=rules.timing,
        lifeguard=rules.lifeguard,
        push_pulls_max=rules.push_pulls_max,
        scale=scale,
        by_list_length=np.array(limits, state.LIMITS_DTYPE),
        suspicion_ms=np.array([_suspicion_lengths_ms(size, rules) for size in pool_sizes]),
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
    # The index NO_ENTRY must never be handed out, so it counts as taken from the start.
    usage["suspicions"] = NO_ENTRY + 1
    usage["broadcasts"] = NO_ENTRY + broadcasts.BLOCK_SIZE
    return usage


def _confirmations_max(rules: Rules) -> int:
    if not rules.lifeguard.suspicion:
        return 0
    return max(0, rules.timing.suspicion_mult - 2)  # See memberlist state.go suspectNode.


def _confirmations_wanted(members: int, rules: Rules) -> int:
    """Return how many confirmations give a suspicion its shortest length; 0 in a tiny pool."""
    possible = members - 2  # The accuser and the suspect cannot confirm.
    return _confirmations_max(rules) if possible >= _confirmations_max(rules) else 0


def _limits(list_length: int, pool_size: int, rules: Rules) -> tuple[int, int, int]:
    """Return the fields of `LIMITS_DTYPE`. Only simulated members can confirm a suspicion."""
    transmissions = formulas.retransmit_limit(pool_size, rules.timing.retransmit_mult)
    push_pull_ms = formulas.push_pull_interval_ms(pool_size, rules.timing.push_pull_ms)
    return transmissions, push_pull_ms, _confirmations_wanted(list_length, rules)


def _suspicion_lengths_ms(members: int, rules: Rules) -> list[int]:
    """Return a suspicion's length after 0, 1, 2 ... confirmations, in a pool of this size."""
    timing = rules.timing
    interval_ms = timing.probe_interval_ms
    shortest_ms = formulas.suspicion_timeout_ms(members, interval_ms, timing.suspicion_mult)
    longest_ms = timing.suspicion_max_mult * shortest_ms

    wanted = _confirmations_wanted(members, rules)
    return [
        formulas.suspicion_duration_ms(confirmations, wanted, shortest_ms, longest_ms)
        for confirmations in range(_confirmations_max(rules) + 1)
    ]


@structref.register
class _HandleType(types.StructRef):
    """Defines the type that Numba gives to a `_Handle`."""


class _Handle(structref.StructRefProxy):
    """Points to a structure with the fields of `PoolArrays`."""


_untyped_structref: Any = structref  # mypy refuses to call Numba's untyped functions.
_untyped_structref.define_proxy(_Handle, _HandleType, list(PoolArrays._fields))


def create_handle(arrays: PoolArrays) -> PoolArrays:
    """Return the same arrays behind one pointer, which only compiled functions can use.

    Numba would pass the tuple itself field by field, at every call.
    """
    untyped_handle: Any = _Handle
    return cast("PoolArrays", untyped_handle(*arrays))
