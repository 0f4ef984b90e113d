"""Extends the results of a sample of simulated Consul agents to the agents that are not simulated.

A large gossip pool simulates only one member in `scale`. Each member has a *process state*, which
says what it really does, and a *status* in the member list that the run reports, such as DEAD.

Most changes of a simulated member's status are *repeated* on `scale` - 1 random unsimulated members
with the same process state and status. With a scale of 10, a running agent that is marked as DEAD
takes nine others with it. If there are fewer than nine, the missing repeats follow later.

A *correction* of a wrong status is not repeated, because processes may start and end between a
mistake and its correction. Instead, the shares of wrong statuses are matched. If 1 % of the
simulated running agents are DEAD, all but 45 of 4,500 unsimulated ones are corrected to ALIVE.
"""

import math
from collections import Counter
from dataclasses import dataclass, field
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from lab.sim.gossip.state import ALIVE, DEAD

PROCESS_GONE, PROCESS_RUNNING, PROCESS_LEAVING = range(3)


class Transition(NamedTuple):
    """Describes a change of the status, for agents whose process is in a given state."""

    process_state: int
    old_status: int
    new_status: int


CORRECTIONS = (
    Transition(PROCESS_RUNNING, old_status=DEAD, new_status=ALIVE),  # An accusation is refuted.
    Transition(PROCESS_GONE, old_status=ALIVE, new_status=DEAD),  # An end is detected.
)


@dataclass(slots=True)
class StatusExtrapolator:
    """Repeats the changes of simulated members on members that are not simulated."""

    scale: int
    is_simulated: NDArray[np.bool_]  # This has an entry for each member.
    rng: np.random.Generator
    pending_repeats: Counter[Transition] = field(default_factory=Counter)

    def record_status_change(self, process_state: int, old_status: int, new_status: int) -> None:
        transition = Transition(process_state, old_status, new_status)
        if old_status != new_status and transition not in CORRECTIONS:
            self.pending_repeats[transition] += self.scale - 1

    def draw_status_changes(
        self, process_states: NDArray[np.int8], statuses: NDArray[np.int8]
    ) -> list[tuple[int, int]]:
        """Return unsimulated members, each with its new status, in the order of the changes.

        Both arrays have an entry for each member that has started so far.
        """
        statuses = statuses.copy()  # Each draw must see the changes of the earlier ones.
        changes = []

        # The repeats are sorted so that their draws do not depend on the order of recording.
        for transition in (*sorted(self.pending_repeats), *CORRECTIONS):
            is_in_state = process_states == transition.process_state
            is_candidate = is_in_state & (statuses == transition.old_status)
            if transition in CORRECTIONS:
                members = self._draw_corrections(is_in_state, is_wrong=is_candidate)
            else:
                members = self._draw_repeats(transition, is_candidate)

            statuses[members] = transition.new_status
            changes += [(member, transition.new_status) for member in members]
        return changes

    def _draw_repeats(self, transition: Transition, is_candidate: NDArray[np.bool_]) -> list[int]:
        members = self._draw_unsimulated(is_candidate, self.pending_repeats[transition])
        self.pending_repeats[transition] -= len(members)
        if self.pending_repeats[transition] == 0:
            del self.pending_repeats[transition]
        return members

    def _draw_corrections(
        self, is_in_state: NDArray[np.bool_], is_wrong: NDArray[np.bool_]
    ) -> list[int]:
        """Draw wrongly listed members, until the share left wrong matches the simulated ones'."""
        if not is_wrong.any():
            return []

        is_simulated = self.is_simulated[: len(is_wrong)]
        wrong_share = _count(is_wrong & is_simulated) / max(1, _count(is_in_state & is_simulated))
        allowed_wrong = math.ceil(wrong_share * _count(is_in_state & ~is_simulated))
        excess = max(0, _count(is_wrong & ~is_simulated) - allowed_wrong)
        return self._draw_unsimulated(is_wrong, excess)

    def _draw_unsimulated(self, is_candidate: NDArray[np.bool_], count: int) -> list[int]:
        """Return `count` random unsimulated candidates in ascending order, or all there are."""
        candidates = np.flatnonzero(is_candidate & ~self.is_simulated[: len(is_candidate)])
        count = min(count, len(candidates))
        if count == 0:
            return []
        return sorted(self.rng.choice(candidates, count, replace=False).tolist())


def _count(mask: NDArray[np.bool_]) -> int:
    return int(np.count_nonzero(mask))
