"""Simulates a gossip pool that is too large to simulate in full, by keeping one member of every k.

Members are interchangeable: each is probed about once a second, whatever the size of the pool. So
a pool of N members is treated as k pools of N / k, of which only one is simulated: for 41,000
members, k is 82. Members probe and accuse only within their own pool, but the messages of all pools
compete for room. Everything that depends on the size of the pool uses the full size:

1. Time-outs, transmissions and the push/pull's interval are those of the complete list, which has
   1 + k (n - 1) members if the simulated list has n (allocation.py).
2. A kept member gets its turn in a packet as often as in the complete queue (broadcasts.py).
3. A lap over the complete list, after which the dead are forgotten, takes k laps (probe.py).
4. Reading messages and answering push/pulls take k times as long, and k newcomers join at a time
   (loop.py, exchange.py).
5. Counters are multiplied by k, and by k again if they grow with the number of members.

Such a *thinned* pool cannot show events that affect fewer than k members, nor which members are
affected. News spreads to N / k members instead of N, which takes ln k fewer steps.
"""

import math
from collections.abc import Sequence
from dataclasses import replace

import numpy as np
from numpy.typing import NDArray

from lab.sim.constants import Rules
from lab.sim.gossip import script
from lab.sim.gossip.pool import Actions, GossipPool, PoolSize, script_rows
from lab.sim.gossip.state import LOG_SUBJECT

EXACT_POOL_MEMBERS_MAX = 2_500
"""A pool of up to this size is *exact*, or simulated in full. That leaves room for newcomers."""
THINNED_POOL_MEMBERS = 500
"""Of a larger pool, this many members are simulated. Shares are then known to 1 in 500, with a
sampling error of at most 2.2 %."""

SEED_MEMBERS = 3
"""The first members are Consul's servers. All are kept, because newcomers join through them."""
PAIRWISE_COUNTERS = ("updates", "false_positives", "resurrections")
"""A member's count of these events grows with the number of members that it knows."""


class ThinnedPool(GossipPool):
    """Simulates one member of every `size.scale`, and ignores actions on the others.

    Actions, `observer_log` and `packets_sent_by` use the members' numbers in the complete pool.
    The arrays have only the kept members, at consecutive *indices*.

    After the `SEED_MEMBERS`, the members form blocks of k = `scale`. The first of the first block
    is kept, the second of the next, and so on, so that the choice does not coincide with any other
    regular order. With k = 4:

        members  0  1  2  3-6  7-10  11-14  15-18  19-22
        kept     0  1  2  3    8     13     18     19
        index    0  1  2  3    4     5      6      7
    """

    def __init__(
        self,
        size: PoolSize,
        rules: Rules,
        rng: np.random.Generator,
        actions: Actions = (),
        observers: Sequence[int] = (),
    ) -> None:
        self.scale = size.scale
        kept_size = replace(
            size,
            members=int(self.is_kept(np.arange(size.members)).sum()),
            members_max=int(self.is_kept(np.arange(size.members_max)).sum()),
        )
        super().__init__(kept_size, rules, rng, self._actions_on_kept_members(actions), observers)

    def is_kept(self, members: NDArray[np.int64]) -> NDArray[np.bool_]:
        """Return for each of these members whether it is simulated."""
        block, offset = np.divmod(members - SEED_MEMBERS, self.scale)
        return np.asarray((members < SEED_MEMBERS) | (offset == block % self.scale))

    def add_actions(self, actions: Actions) -> None:
        super().add_actions(self._actions_on_kept_members(actions))

    @property
    def observer_log(self) -> NDArray[np.int64]:
        log = super().observer_log.copy()
        log[:, LOG_SUBJECT] = self._members_at(log[:, LOG_SUBJECT])
        return log

    def sum_counter(self, field: str, mask: NDArray[np.bool_] | None = None) -> int:
        """Return the sum that the complete pool would have."""
        total = super().sum_counter(field, mask) * self.scale
        if field in PAIRWISE_COUNTERS:
            total *= self.scale
        return total

    def packets_sent_by(self, members: NDArray[np.int64]) -> NDArray[np.float64]:
        """Return each member's packets. One that is not kept has those of its representative."""
        # The last block may end before the member that would be kept.
        last_index = len(self.arrays.members) - 1
        return super().packets_sent_by(np.minimum(self._indices_of(members), last_index))

    def _indices_of(self, members: NDArray[np.int64]) -> NDArray[np.int64]:
        """Return the index of each member, or of the kept member that represents it."""
        block = (members - SEED_MEMBERS) // self.scale
        return np.where(members < SEED_MEMBERS, members, SEED_MEMBERS + block)

    def _members_at(self, indices: NDArray[np.int64]) -> NDArray[np.int64]:
        block = indices - SEED_MEMBERS
        kept_in_block = SEED_MEMBERS + block * self.scale + block % self.scale
        return np.where(indices < SEED_MEMBERS, indices, kept_in_block)

    def _actions_on_kept_members(self, actions: Actions) -> NDArray[np.int64]:
        """Return the actions on kept members, with indices in place of their numbers."""
        rows = script_rows(actions)
        kept_rows = rows[self.is_kept(rows[:, script.MEMBER])]
        kept_rows[:, script.MEMBER] = self._indices_of(kept_rows[:, script.MEMBER])
        return kept_rows


def is_exact(members: int) -> bool:
    """Return whether `create_pool` simulates every member of a pool of this size."""
    return members <= EXACT_POOL_MEMBERS_MAX


def thinning_factor(members: int) -> int:
    """Return k, the number of members that each simulated one represents in such a pool."""
    if is_exact(members):
        return 1
    return math.ceil(members / THINNED_POOL_MEMBERS)


def create_pool(
    size: PoolSize,
    rules: Rules,
    rng: np.random.Generator,
    actions: Actions = (),
    observers: Sequence[int] = (),
) -> GossipPool:
    """Return an exact pool if the size allows it, and otherwise a thinned one."""
    if is_exact(size.members):
        return GossipPool(size, rules, rng, actions, observers)

    thinned_size = replace(size, scale=thinning_factor(size.members))
    return ThinnedPool(thinned_size, rules, rng, actions, observers)
