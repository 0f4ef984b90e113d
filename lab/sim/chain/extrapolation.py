"""Derives what the observer sees of the agents that a thinned gossip pool does not simulate.

A *thinned* pool simulates one member of every k. The *observer* is the Consul server whose member
list is reported. When it marks a simulated member wrongly, or learns that it joined or left, the
same happens to k - 1 others on average. These are drawn at random, among the agents with the same
process state and the same status in its list. If there are too few, the rest follow later.
For example, with k = 10, a running agent that is marked as failed takes nine others with it.

Corrections work differently: other members are corrected until their share of wrong statuses is no
larger than among the simulated ones. Shares are compared instead of numbers, because processes may
start and end between a mistake and its correction. If 1 % of the simulated running agents are still
listed as failed, then 45 of 4,500 other running agents may be, and any more are listed as alive.
"""

import math
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from lab.sim.gossip.state import ALIVE, DEAD

PROCESS_GONE, PROCESS_RUNNING, PROCESS_LEAVING = range(3)
"""These states say what an agent really does. Its *status* is what the observer believes."""


class Transition(NamedTuple):
    """Describes a change of the status, for agents whose process is in a given state."""

    process_state: int
    old_status: int
    new_status: int


CORRECTIONS = (Transition(PROCESS_RUNNING, DEAD, ALIVE), Transition(PROCESS_GONE, ALIVE, DEAD))
"""With these transitions, the observer corrects a wrong status."""


@dataclass(slots=True)
class StatusExtrapolator:
    """Repeats the changes of simulated members on members that are not simulated."""

    scale: int  # This is k, the number of members that each simulated one represents.
    is_unsimulated: NDArray[np.bool_]
    rng: np.random.Generator
    pending: Counter[Transition] = field(default_factory=Counter)  # These are still to be drawn.

    def record_status_change(self, process_state: int, old_status: int, new_status: int) -> None:
        """Record that the observer has changed the status of a simulated member."""
        transition = Transition(process_state, old_status, new_status)
        if old_status != new_status and transition not in CORRECTIONS:
            self.pending[transition] += self.scale - 1

    def draw_status_changes(
        self, process_states: NDArray[np.int8], statuses: NDArray[np.int8]
    ) -> Iterator[tuple[int, int]]:
        """Yield members that are not simulated, each with its new status.

        Both arrays have an entry for each member that has started so far. The caller must update
        `statuses` before it takes the next change, because later draws depend on that.
        """
        is_unsimulated = self.is_unsimulated[: len(statuses)]

        for transition, count in sorted(self.pending.items()):
            is_in_state = process_states == transition.process_state
            is_candidate = is_unsimulated & is_in_state & (statuses == transition.old_status)
            members = self._draw_members(is_candidate, count)
            self.pending[transition] -= len(members)
            for member in members:
                yield member, transition.new_status
            if self.pending[transition] == 0:
                del self.pending[transition]

        for correction in CORRECTIONS:
            is_in_state = process_states == correction.process_state
            is_wrong = is_in_state & (statuses == correction.old_status)
            for member in self._draw_members_to_correct(is_in_state, is_wrong, is_unsimulated):
                yield member, correction.new_status

    def _draw_members_to_correct(
        self,
        is_in_state: NDArray[np.bool_],
        is_wrong: NDArray[np.bool_],
        is_unsimulated: NDArray[np.bool_],
    ) -> list[int]:
        """Draw wrongly listed members, until the share left wrong matches the simulated ones'."""
        is_candidate = is_wrong & is_unsimulated
        if not is_candidate.any():
            return []

        is_simulated = ~is_unsimulated
        simulated_count = _count(is_in_state & is_simulated)
        wrong_share = _count(is_wrong & is_simulated) / max(1, simulated_count)
        allowed = math.ceil(wrong_share * _count(is_in_state & is_unsimulated))
        return self._draw_members(is_candidate, _count(is_candidate) - allowed)

    def _draw_members(self, is_candidate: NDArray[np.bool_], count: int) -> list[int]:
        """Return `count` random candidates in the order of their numbers, or all there are."""
        candidates = np.flatnonzero(is_candidate)
        count = min(count, len(candidates))
        if count <= 0:
            return []
        return sorted(self.rng.choice(candidates, count, replace=False).tolist())


def _count(mask: NDArray[np.bool_]) -> int:
    return int(np.count_nonzero(mask))
