"""Keeps the member list of the *observer*, the Consul server whose view of gossip a run reports.

The gossip pool logs each change in that list. This module reads the log, and compares the list with
the truth: an agent that runs is *missing* unless it is listed as alive, and a *false positive* if
it is listed as failed. One that has ended but has come back as alive is a *phantom*.

The three servers are the members 0 to 2, and the agent of pod k is member 3 + k. A *thinned* pool
simulates only a sample of its members, and extrapolation.py adds changes for the others.
"""

from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from lab.sim.chain.extrapolation import PROCESS_GONE, StatusExtrapolator
from lab.sim.gossip.pool import GossipPool, PoolSize
from lab.sim.gossip.state import ABSENT, ALIVE, DEAD, LEFT
from lab.sim.gossip.thinned import ThinnedPool

SERVER_COUNT = 3
OBSERVER = 0
STATUS_NAMES = {ALIVE: "alive", DEAD: "failed", LEFT: "left"}


class MemberChange(NamedTuple):
    """Says that the observer now lists an agent as "alive", "failed" or "left"."""

    at_s: float
    member: int
    status: str

    @property
    def pod(self) -> int | None:
        """Return the number of the agent's pod, or None for a server."""
        return self.member - SERVER_COUNT if self.member >= SERVER_COUNT else None

    @property
    def member_name(self) -> str:
        return f"server-{self.member}" if self.pod is None else f"app-{self.pod}"


class ObserverList:
    """Holds each member's status in the list: ALIVE, DEAD, LEFT, or ABSENT if it is unknown.

    The methods take `process_states`, which says what each member that has started so far really
    does, such as PROCESS_RUNNING.
    """

    def __init__(self, pool: GossipPool, size: PoolSize, rng: np.random.Generator) -> None:
        members = np.arange(size.members_max)
        self.pool = pool
        self.statuses = np.where(members < size.members, ALIVE, ABSENT).astype(np.int8)
        self.has_returned = np.zeros(size.members_max, bool)  # It was gone, and then alive again.
        self.return_count = 0  # This counts such returns since the start.
        self._joins_last_second = 0
        self._log_rows_read = 0

        self.extrapolator = None
        if isinstance(pool, ThinnedPool):
            is_simulated = pool.is_simulated(members)
            self.extrapolator = StatusExtrapolator(pool.scale, is_simulated, rng.spawn(1)[0])

    def catch_up(self, now_s: float, process_states: NDArray[np.int8]) -> list[MemberChange]:
        """Apply and return the changes since the last call. Call this once a second."""
        changes = self._apply_log(process_states)
        if self.extrapolator is not None:
            statuses = self.statuses[: len(process_states)]
            drawn = self.extrapolator.draw_status_changes(process_states, statuses)
            changes += [self._set_status(now_s, member, status) for member, status in drawn]

        self._joins_last_second = sum(change.status == "alive" for change in changes)
        return changes

    def samples(self, process_states: NDArray[np.int8]) -> dict[str, int]:
        """Return the value of each series about the pool, after the last `catch_up`."""
        statuses = self.statuses[: len(process_states)]
        has_returned = self.has_returned[: len(process_states)]
        is_alive = statuses == ALIVE
        is_failed = statuses == DEAD
        is_gone = process_states == PROCESS_GONE
        return {
            "members_alive": int(is_alive.sum()),
            "members_failed": int(is_failed.sum()),
            "members_left": int((statuses == LEFT).sum()),
            "joins_per_s": self._joins_last_second,
            "gossip_false_positives": int((is_failed & ~is_gone).sum()),
            "gossip_missing": int((~is_alive & ~is_gone).sum()),
            "members_returned": self.return_count,
            "gossip_phantoms": int((has_returned & is_alive & is_gone).sum()),
        }

    def health_score(self) -> int:
        """Return memberlist's measure of how slow the observer finds itself. 0 is healthy."""
        return int(self.pool.arrays.members["health_score"][OBSERVER])

    def _apply_log(self, process_states: NDArray[np.int8]) -> list[MemberChange]:
        new_rows = self.pool.observer_log[self._log_rows_read :]
        self._log_rows_read += len(new_rows)

        changes = []
        for at_ms, _observer, member, status in new_rows.tolist():
            # In a thinned pool an agent represents others, but a server stands only for itself.
            if self.extrapolator is not None and member >= SERVER_COUNT:
                process_state = int(process_states[member])
                old_status = int(self.statuses[member])
                self.extrapolator.record_status_change(process_state, old_status, status)
            changes.append(self._set_status(at_ms / 1000, member, status))
        return changes

    def _set_status(self, at_s: float, member: int, status: int) -> MemberChange:
        if status == ALIVE and int(self.statuses[member]) in (DEAD, LEFT):
            self.has_returned[member] = True
            self.return_count += 1
        self.statuses[member] = status
        return MemberChange(at_s, member, STATUS_NAMES[status])
