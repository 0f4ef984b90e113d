"""Runs a gossip pool. It takes rules and members, and returns counters and the logs of observers."""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple, cast

import numpy as np
from numba.core import types
from numba.experimental import structref
from numpy.typing import NDArray

from lab.sim import formulas
from lab.sim.constants import INDIRECT_NODES_MAX, Rules, Timing
from lab.sim.gossip import script, state
from lab.sim.gossip.loop import run_event_loop
from lab.sim.gossip.state import NONE, PoolArrays
from lab.sim.gossip.wheel import TIMERS_PER_MEMBER

SOCKET_MESSAGES_MAX = 1024
"""A socket's buffer holds at most this many messages. The packets that fit into it have fewer, unless all of them are full."""
MEMBER_NAMES_MAX = 8_000
"""A pool holds at most this many names. A pair of names takes up to 90 bytes, so these take up to 6 GB; a storm among 1,000 members uses
a tenth."""
EXACT_POOL_MEMBERS_MAX = 2_500
"""An exact pool starts with at most this many members, which leaves names for new ones."""
THINNED_POOL_MEMBERS = 500
"""Of a larger pool, this many members are simulated. Shares are then known to 1 in 500, with a sampling error of at most 2.2 %."""


class Action(NamedTuple):
    """Describes one scripted action on one member.

    Args:
        at_ms: when.
        action: START, KILL ... of script.py.
        member: the one that it is done to.
        argument: see script.py.
    """

    at_ms: int
    action: int
    member: int
    argument: int = 0


Actions = Iterable[Action] | NDArray[np.int64]
"""Actions may also be an (S, 4) int64 array with the same columns, because a second of a large pool has tens of thousands of them."""


@dataclass(frozen=True, slots=True)
class PoolSize:
    """Holds the array sizes of a simulated pool.

    Args:
        members: the number of members that run from the start and know each other.
        names: the number of processes that will ever run, the first `members` included.
        notes_max: the number of changes that the observers can record; further ones are dropped.
        scale: the number of names that each kept name represents, see `ThinnedPool`.
    """

    members: int
    names: int
    notes_max: int = 0
    scale: int = 1


class GossipPool:
    """Simulates the exact pool, with every member's view of every other member. At time 0 all members know each other.

    Time advances in steps of one millisecond. A message arrives in the step in which it was sent, because a LAN round trip is short
    compared with the shortest timer of 200 ms. Delays are modelled where they matter: blocked members, full sockets, slow answers to
    push/pulls.

    Args:
        size: how many members, names and notes.
        rules: the rules of the pool.
        chance: source of randomness.
        actions: what is done to members, in any order.
        observers: members whose notes are kept.

    Raises:
        ValueError: more names than MEMBER_NAMES_MAX, or fewer than members.
    """

    def __init__(
        self, size: PoolSize, rules: Rules, chance: np.random.Generator, actions: Actions = (), observers: Sequence[int] = ()
    ) -> None:
        if not 1 <= size.members <= size.names <= MEMBER_NAMES_MAX:
            raise ValueError(f"{size.members} members of {size.names} names; a pool holds {MEMBER_NAMES_MAX}")
        self.size, self.rules = size, rules
        self.arrays = _allocate_arrays(size, rules, chance, _sorted_action_rows(actions))
        self.arrays.members["observer"][list(observers)] = 1
        self._sent = np.zeros(size.names, np.int64)
        self.handle = _pointer_to_arrays(self.arrays)
        script.start_steady_pool(self.handle, size.members)

    def run_until(self, until_s: float) -> None:
        """Simulate up to `until_s`."""
        self._sent = self.arrays.members["packets"].copy()
        run_event_loop(self.handle, round(until_s * 1000))

    def add_actions(self, actions: Actions) -> None:
        """Add actions at or after the current time. Earlier ones stay planned."""
        rest = self.arrays.script[self.arrays.clock["script_at"][0] :]
        rows = np.concatenate([rest, _sorted_action_rows(actions)])
        self.arrays = self.arrays._replace(script=rows[np.argsort(rows[:, 0], kind="stable")])
        self.arrays.clock["script_at"] = 0
        self.handle = _pointer_to_arrays(self.arrays)

    def mark_anomalous(self, members: Sequence[int]) -> None:
        """From now on, failures of these members are not false positives."""
        self.arrays.members["anomalous"][list(members)] = 1

    @property
    def observer_log(self) -> NDArray[np.int64]:
        """Return the observers' (L, 4) log in order of time: ms, observer, subject, event."""
        return self.arrays.log[: self.arrays.clock["log_n"][0]]

    def sum_counter(self, count: str, members: NDArray[np.bool_] | None = None) -> int:
        """Return the sum of one count of state.MEMBER_DTYPE over all members, or over those of a mask."""
        column = self.arrays.members[count]
        return int(column.sum() if members is None else column[members].sum())

    def packets_sent_by(self, members: NDArray[np.int64]) -> NDArray[np.float64]:
        """Return the (len(members),) packets that each of the members sent during the last call of `run_until`."""
        return np.asarray((self.arrays.members["packets"] - self._sent)[members], np.float64)

    @property
    def running_mask(self) -> NDArray[np.bool_]:
        """Return (M,) whether each name's process runs."""
        return np.asarray(self.arrays.members["running"] == 1)


class ThinnedPool(GossipPool):
    """Simulates a pool that is too large for an exact one. One name of every k is kept, and represents k.

    Names are interchangeable: each member is probed about once a second, whatever the size of the pool. So a pool of N names is treated as
    k pools of N / k. Members probe and accuse only within their own, while packets, push/pulls and joining have room for the messages of
    all. Only one of the k is simulated. Everything that depends on the size of the pool uses the full size:

    1. Time-outs, transmissions and the push/pull's period depend on the complete list, 1 + k (n - 1) names.
    2. The kept names get their turn in a packet as often as they would in the complete queue (broadcasts.py).
    3. A lap over the complete list, after which the dead are forgotten, takes k laps (probe.py).
    4. Reading messages and answering push/pulls take k times as long, and k newcomers join at a time (loop.py, exchange.py).
    5. Counts are multiplied by k, and by k again if they grow with the number of names.

    It cannot show events that affect fewer than k names, nor which names. News spreads to N / k members instead of N, which takes ln k
    fewer steps.

    The first SEED_MEMBERS names are all kept, because newcomers join through them, and one of them is the observer. Of the others, the
    first of the first k names is kept, the second of the next, and so on, so that the choice does not coincide with any other regular
    order. Members have the same numbers as in the complete pool. Actions on members that are not kept are ignored.
    """

    SEED_MEMBERS = 3
    PER_NAME_COUNTERS = ("updates", "false_positives", "resurrections")

    def __init__(
        self, size: PoolSize, rules: Rules, chance: np.random.Generator, actions: Actions = (), observers: Sequence[int] = ()
    ) -> None:
        self.scale = size.scale
        members, names = (int(self.is_kept(np.arange(count)).sum()) for count in (size.members, size.names))
        super().__init__(replace(size, members=members, names=names), rules, chance, self._actions_on_kept_members(actions), observers)
        self.size = size

    def add_actions(self, actions: Actions) -> None:
        super().add_actions(self._actions_on_kept_members(actions))

    def sum_counter(self, count: str, members: NDArray[np.bool_] | None = None) -> int:
        return super().sum_counter(count, members) * self.scale ** (2 if count in self.PER_NAME_COUNTERS else 1)

    def packets_sent_by(self, members: NDArray[np.int64]) -> NDArray[np.float64]:
        """Return the packets as in the exact pool. A member that is not kept gets those of the member that represents it."""
        return super().packets_sent_by(np.minimum(self._array_index_of(members), len(self.arrays.members) - 1))

    @property
    def observer_log(self) -> NDArray[np.int64]:
        notes = super().observer_log.copy()
        block = notes[:, 2] - self.SEED_MEMBERS
        notes[:, 2] = np.where(block < 0, notes[:, 2], self.SEED_MEMBERS + block * self.scale + block % self.scale)
        return notes

    def is_kept(self, members: NDArray[np.int64]) -> NDArray[np.bool_]:
        """Return a mask of the members that are kept."""
        block, within = np.divmod(members - self.SEED_MEMBERS, self.scale)
        return np.asarray((members < self.SEED_MEMBERS) | (within == block % self.scale))

    def _array_index_of(self, members: NDArray[np.int64]) -> NDArray[np.int64]:
        """Return the place in the arrays of each member, or of the one that represents it."""
        return np.where(members < self.SEED_MEMBERS, members, self.SEED_MEMBERS + (members - self.SEED_MEMBERS) // self.scale)

    def _actions_on_kept_members(self, actions: Actions) -> NDArray[np.int64]:
        """Return the part of a script that is about kept members, with their places."""
        rows = _sorted_action_rows(actions)
        rows = rows[self.is_kept(rows[:, 2])]
        rows[:, 2] = self._array_index_of(rows[:, 2])
        return rows


def is_exact(members: int) -> bool:
    """Return whether `create_pool` simulates every member of a pool of this size."""
    return members <= EXACT_POOL_MEMBERS_MAX


def thinning_factor(members: int) -> int:
    """Return the number of members that each simulated one represents."""
    return 1 if is_exact(members) else math.ceil(members / THINNED_POOL_MEMBERS)


def create_pool(
    size: PoolSize, rules: Rules, chance: np.random.Generator, actions: Actions = (), observers: Sequence[int] = ()
) -> GossipPool:
    """Return the exact pool if it is small enough, otherwise a thinned one. Both have the same methods."""
    if is_exact(size.members):
        return GossipPool(size, rules, chance, actions, observers)
    return ThinnedPool(replace(size, scale=thinning_factor(size.members)), rules, chance, actions, observers)


@structref.register
class _ArraysPointerType(types.StructRef):
    """Defines Numba's type of a handle, with the fields of `PoolArrays`."""


class _ArraysPointer(structref.StructRefProxy):
    """Passes the pool to compiled functions as one pointer. Numba would pass a tuple field by field at every call."""


_untyped_structref: Any = structref
_untyped_structref.define_proxy(_ArraysPointer, _ArraysPointerType, list(PoolArrays._fields))


def _pointer_to_arrays(pool: PoolArrays) -> PoolArrays:
    """Return the same arrays behind one pointer, for compiled functions only."""
    proxy: Any = _ArraysPointer
    return cast("PoolArrays", proxy(*pool))


def _sorted_action_rows(actions: Actions) -> NDArray[np.int64]:
    """Return the (S, 4) script (ms, action, member, argument), sorted by time and otherwise in the given order."""
    if not isinstance(actions, np.ndarray):
        actions = np.array(list(actions), np.int64).reshape(-1, 4)
    return actions[np.argsort(actions[:, 0], kind="stable")]


def _allocate_arrays(size: PoolSize, rules: Rules, chance: np.random.Generator, actions: NDArray[np.int64]) -> PoolArrays:
    """Return a pool without any running member."""
    total, timing = size.names, rules.timing
    seed = chance.integers(0, 2**63, dtype=np.uint64)
    by_gossip_ms, gossip_starts = _random_ticker_phases(total, timing.gossip_interval_ms, chance)
    by_probe_ms, probe_starts = _random_ticker_phases(total, timing.probe_interval_ms, chance)
    wanted = max(0, timing.suspicion_mult - 2) if rules.lifeguard.suspicion else 0
    members = np.zeros(total, state.MEMBER_DTYPE)
    members["accepts"] = 1
    for missing in ("home", "partner", "ended_ms", "first_suspected_ms", "first_failed_ms"):
        members[missing] = NONE
    setting = np.zeros(1, state.SETTING_DTYPE)
    for name in Timing.__dataclass_fields__:
        setting[name] = getattr(timing, name)
    setting["probe_lha"], setting["buddy"], setting["wanted"] = rules.lifeguard.probe, rules.lifeguard.buddy, wanted
    setting["push_pulls_max"], setting["scale"] = rules.push_pulls_max, size.scale
    return PoolArrays(
        heard=np.zeros((total, total), np.int32),
        pairs=np.zeros((total, total), state.PAIR_DTYPE),
        order=np.zeros((total, total), np.int32),
        queued=np.zeros((total + state.QUEUE_BLOCK_SIZE) * total, state.QUEUED_MESSAGE_DTYPE),
        suspicions=np.zeros((total * total, state.ACCUSERS + wanted + 1), np.int32),
        members=members,
        ends=np.full((total, state.TRANSMIT_COUNTS_MAX, 2, 3), NONE, np.int32),
        timers=np.zeros((TIMERS_PER_MEMBER + total) * total, state.TIMER_DTYPE),
        slots=np.full(state.TIMER_WHEEL_MS, NONE, np.int32),
        relays=np.zeros((total, INDIRECT_NODES_MAX), state.RELAY_DTYPE),
        inbox=np.zeros((total, SOCKET_MESSAGES_MAX, 6), np.int32),
        packets=np.zeros((2, state.PACKET_ROWS_MAX, 6), np.int64),
        packet_n=np.zeros(2, np.int64),
        chosen=np.zeros(timing.gossip_nodes, np.int64),
        tables=np.array([_timings_for_pool_size(length and 1 + size.scale * (length - 1), timing, wanted) for length in range(total + 1)]),
        by_gossip_ms=by_gossip_ms,
        by_probe_ms=by_probe_ms,
        gossip_starts=gossip_starts,
        probe_starts=probe_starts,
        busy=np.zeros(total, np.int64),
        script=actions,
        log=np.zeros((size.notes_max, 4), np.int64),
        clock=np.zeros(1, state.CLOCK_DTYPE),
        chance=np.array([seed], np.uint64),
        setting=setting,
    )


def _random_ticker_phases(total: int, interval_ms: int, chance: np.random.Generator) -> tuple[NDArray[np.int64], NDArray[np.int64]]:
    """Give each member's ticker a random phase, and return the members ordered by phase, and where each phase begins."""
    phases = chance.integers(0, interval_ms, total)
    order = np.argsort(phases, kind="stable").astype(np.int64)
    return order, np.searchsorted(phases[order], np.arange(interval_ms + 1)).astype(np.int64)


def _timings_for_pool_size(members: int, timing: Timing, wanted: int) -> list[int]:
    """Return everything that depends on the length of the member list, see `state.TRANSMISSIONS` and following."""
    shortest_ms = formulas.suspicion_timeout_ms(members, timing.probe_interval_ms, timing.suspicion_mult)
    longest_ms = timing.suspicion_max_mult * shortest_ms
    needed = wanted if members - 2 >= wanted else 0
    return [
        formulas.retransmit_limit(members, timing.retransmit_mult),
        formulas.push_pull_interval_ms(members, timing.push_pull_ms),
        *(formulas.suspicion_duration_ms(count, needed, shortest_ms, longest_ms) for count in range(wanted + 1)),
    ]
