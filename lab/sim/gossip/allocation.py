"""Allocates the arrays of a new gossip pool, and hands them to compiled code.

Compiled code never grows an array, so the arrays have room for the worst case, such as every member
suspecting every other. state.py says what each array holds. A *name* is the number of a process,
and a *ticker* drives its probes or its gossip, at a fixed offset (*phase*) in each interval.
"""

from dataclasses import asdict
from typing import Any, NamedTuple, cast

import numpy as np
from numba.core import types
from numba.experimental import structref
from numpy.typing import NDArray

from lab.sim import formulas
from lab.sim.constants import INDIRECT_NODES_MAX, Rules
from lab.sim.gossip import broadcasts, network, packet, state, suspicions, wheel
from lab.sim.gossip.state import NONE, PoolArrays


class _TickerPhases(NamedTuple):
    """Says whose ticker fires when: `order[starts[ms] : starts[ms + 1]]` have the phase `ms`."""

    order: NDArray[np.int64]
    starts: NDArray[np.int64]


def allocate_arrays(
    names: int, log_rows: int, scale: int, rules: Rules, rng: np.random.Generator
) -> PoolArrays:
    """Return the arrays of a pool in which no member runs yet, with an empty script.

    Args:
        names: the number of processes that can ever run.
        log_rows: the number of changes that the observers can record.
        scale: the number of members that each name represents; see thinned.py.
        rules: the timing and the version of memberlist.
        rng: gives the pool's seed and the phases of its tickers.
    """
    timing = rules.timing
    seed = rng.integers(0, 2**63, dtype=np.uint64)
    gossip_phases = _draw_ticker_phases(names, timing.gossip_interval_ms, rng)
    probe_phases = _draw_ticker_phases(names, timing.probe_interval_ms, rng)
    suspicion_columns = suspicions.FIRST_ACCUSER + 1 + _confirmations_wanted(rules)

    return PoolArrays(
        views=np.zeros((names, names), np.int32),
        pairs=np.zeros((names, names), state.PAIR_DTYPE),
        member_lists=np.zeros((names, names), np.int32),
        broadcasts=np.zeros(names * (names + broadcasts.BLOCK_SIZE), state.BROADCAST_DTYPE),
        suspicions=np.zeros((names * names, suspicion_columns), np.int32),
        members=_new_members(names),
        queue_ends=np.full((names, *broadcasts.QUEUE_ENDS_SHAPE), NONE, np.int32),
        timers=np.zeros(names * (wheel.TIMERS_PER_MEMBER + names), state.TIMER_DTYPE),
        wheel=np.full(wheel.WHEEL_MS, NONE, np.int32),
        relay_requests=np.zeros((names, INDIRECT_NODES_MAX), state.RELAY_DTYPE),
        sockets=np.zeros((names, network.SOCKET_ROWS_MAX, packet.COLUMNS), np.int32),
        packets=np.zeros((2, packet.ROWS_MAX, packet.COLUMNS), np.int64),
        packet_rows=np.zeros(2, np.int64),
        gossip_targets=np.zeros(timing.gossip_nodes, np.int64),
        by_pool_size=_tabulate_by_pool_size(names, scale, rules),
        gossip_order=gossip_phases.order,
        probe_order=probe_phases.order,
        gossip_starts=gossip_phases.starts,
        probe_starts=probe_phases.starts,
        pending_sockets=np.zeros(names, np.int64),
        script=np.zeros((0, 4), np.int64),
        log=np.zeros((log_rows, 4), np.int64),
        clock=np.zeros(1, state.CLOCK_DTYPE),
        usage=np.zeros(1, state.USAGE_DTYPE),
        rng_state=np.array([seed], np.uint64),
        settings=_settings_record(rules, scale),
    )


def _draw_ticker_phases(names: int, interval_ms: int, rng: np.random.Generator) -> _TickerPhases:
    phases_ms = rng.integers(0, interval_ms, names)
    order = np.argsort(phases_ms, kind="stable")
    starts = np.searchsorted(phases_ms[order], np.arange(interval_ms + 1))
    return _TickerPhases(order.astype(np.int64), starts.astype(np.int64))


def _new_members(names: int) -> NDArray[Any]:
    members = np.zeros(names, state.MEMBER_DTYPE)
    members["accepted_keys"] = 1 << state.PLAINTEXT
    members["joins_through"] = NONE
    members["awaited_partner"] = NONE
    members["ended_ms"] = NONE
    members["first_suspected_ms"] = NONE
    members["first_failed_ms"] = NONE
    return members


def _settings_record(rules: Rules, scale: int) -> NDArray[Any]:
    settings = np.zeros(1, state.SETTINGS_DTYPE)
    for field, value in asdict(rules.timing).items():
        settings[field] = value
    settings["lha_probe"] = rules.lifeguard.probe
    settings["buddy"] = rules.lifeguard.buddy
    settings["confirmations_wanted"] = _confirmations_wanted(rules)
    settings["push_pulls_max"] = rules.push_pulls_max
    settings["scale"] = scale
    return settings


def _confirmations_wanted(rules: Rules) -> int:
    """Return how many confirmations give a suspicion its shortest length, in a large pool."""
    if not rules.lifeguard.suspicion:
        return 0
    return max(0, rules.timing.suspicion_mult - 2)  # See memberlist state.go suspectNode.


def _tabulate_by_pool_size(names: int, scale: int, rules: Rules) -> NDArray[np.int64]:
    # Each name in a list represents `scale` members, except for the list's owner.
    pool_sizes = [0] + [1 + scale * other_names for other_names in range(names)]
    return np.array([_row_for_pool_size(members, rules) for members in pool_sizes])


def _row_for_pool_size(members: int, rules: Rules) -> list[int]:
    timing = rules.timing
    transmissions = formulas.retransmit_limit(members, timing.retransmit_mult)
    push_pull_ms = formulas.push_pull_interval_ms(members, timing.push_pull_ms)

    interval_ms = timing.probe_interval_ms
    shortest_ms = formulas.suspicion_timeout_ms(members, interval_ms, timing.suspicion_mult)
    longest_ms = timing.suspicion_max_mult * shortest_ms

    # Accuser and suspect cannot confirm. If too few others are left, no confirmation is awaited.
    wanted = _confirmations_wanted(rules)
    needed = wanted if members - 2 >= wanted else 0
    suspicions_ms = [
        formulas.suspicion_duration_ms(confirmations, needed, shortest_ms, longest_ms)
        for confirmations in range(wanted + 1)
    ]
    return [transmissions, push_pull_ms, *suspicions_ms]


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
