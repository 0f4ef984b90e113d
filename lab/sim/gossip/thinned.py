"""Approximates a gossip pool that is too large to simulate in full, with a sample of its members.

Members are interchangeable: each is probed about once a second, whatever the size of the pool. So
a *thinned* pool simulates only one member in `scale`. For 41,000 members, the scale is 82. This
module translates between the members' numbers and the sample, and scales the counters up.

The compiled code makes up for the missing members. Time-outs and intervals are those of the
complete pool (allocation.py), and so are the time until the dead are forgotten (probe.py), the
competition for room in a packet (broadcasts.py), and the work of reading (loop.py, exchange.py).

A thinned pool cannot show events that affect fewer than `scale` members, nor which members are
affected. News has fewer members to reach, which takes ln(scale) fewer steps.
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
"""A pool of up to this size is *exact*, or simulated in full. The arrays can hold 8,000 members,
which leaves room for those that join later."""
THINNED_POOL_MEMBERS = 500
"""Of a larger pool, this many members are simulated. Shares are then known to 1 in 500, with a
sampling error of at most 2.2 %."""

SERVER_COUNT = 3
"""The first members are Consul's servers. All are simulated, as newcomers join through them."""
PAIRWISE_COUNTERS = ("updates", "false_positives", "resurrections")
"""A member's count of these events grows with the number of members that it knows."""


class ThinnedPool(GossipPool):
    """Simulates one member of every `size.scale`, and ignores actions on the others.

    Actions and the log use the members' numbers in the complete pool. Arrays and masks have only
    the simulated members, at consecutive *indices*. `observers` and the argument of a START are not
    translated, so they must be servers, whose index is their number.

    After the servers, the members form blocks of `scale`. Of block b, the member at the offset
    b mod `scale` is simulated, so that the sample matches no regular order. With a scale of 4:

        members    0  1  2  3-6  7-10  11-14  15-18  19-22
        simulated  0  1  2  3    8     13     18     19
        index      0  1  2  3    4     5      6      7
    """

    def __init__(
        self,
        size: PoolSize,
        rules: Rules,
        rng: np.random.Generator,
        actions: Actions = (),
        observers: Sequence[int] = (),
    ) -> None:
        self.scale = size.scale  # `is_simulated` needs it.
        simulated_size = replace(
            size,
            members=int(self.is_simulated(np.arange(size.members)).sum()),
            members_max=int(self.is_simulated(np.arange(size.members_max)).sum()),
        )
        super().__init__(simulated_size, rules, rng, self._translate_actions(actions), observers)

    def add_actions(self, actions: Actions) -> None:
        super().add_actions(self._translate_actions(actions))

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

    def packets_sent_in_last_run(self, members: NDArray[np.int64]) -> NDArray[np.float64]:
        """Return each member's packets. All members of a block get the simulated one's."""
        # The last block may end before the member that would be simulated.
        last_index = len(self.arrays.members) - 1
        return super().packets_sent_in_last_run(np.minimum(self._indices_of(members), last_index))

    def is_simulated(self, members: NDArray[np.int64]) -> NDArray[np.bool_]:
        return np.asarray(self._members_at(self._indices_of(members)) == members)

    def _indices_of(self, members: NDArray[np.int64]) -> NDArray[np.int64]:
        """Return for each member the index of the one that is simulated in its block."""
        block = (members - SERVER_COUNT) // self.scale
        return np.where(members < SERVER_COUNT, members, SERVER_COUNT + block)

    def _members_at(self, indices: NDArray[np.int64]) -> NDArray[np.int64]:
        block = indices - SERVER_COUNT
        simulated_in_block = SERVER_COUNT + block * self.scale + block % self.scale
        return np.where(indices < SERVER_COUNT, indices, simulated_in_block)

    def _translate_actions(self, actions: Actions) -> NDArray[np.int64]:
        """Return the actions on simulated members, with indices in place of their numbers."""
        rows = script_rows(actions)
        simulated_rows = rows[self.is_simulated(rows[:, script.MEMBER])]
        simulated_rows[:, script.MEMBER] = self._indices_of(simulated_rows[:, script.MEMBER])
        return simulated_rows


def is_exact(members: int) -> bool:
    """Return whether `create_pool` simulates every member of a pool of this size."""
    return members <= EXACT_POOL_MEMBERS_MAX


def thinning_factor(members: int) -> int:
    """Return the number of members that each simulated one represents in such a pool."""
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
