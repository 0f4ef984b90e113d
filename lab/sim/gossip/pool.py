"""Provides `GossipPool`, through which Python code runs the compiled simulation.

A pool gets its size, its rules and a script of actions, and is then run up to a given time. Its
results are the members' counters, and a log of the changes that chosen members, the *observers*,
have seen. For example, this shows when member 0 notices that member 3 was killed after 5 s:

    kill = ScriptAction(at_ms=5000, action=script.KILL, member=3)
    size = PoolSize(members=40, members_max=40, log_rows=10)
    pool = GossipPool(size, Rules(), rng, [kill], observers=[0])
    pool.run_until(25)
    print(pool.observer_log)

This pool is *exact*: it holds what every member believes about every other. thinned.py has the
approximation for larger pools.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from lab.sim.constants import Rules
from lab.sim.gossip import script
from lab.sim.gossip.allocation import allocate_arrays
from lab.sim.gossip.handle import create_handle
from lab.sim.gossip.loop import run_event_loop
from lab.sim.gossip.state import PoolArrays

SIMULATED_MEMBERS_MAX = 8_000
"""A pair of members takes about 90 bytes at most, so a pool of this size takes up to 6 GB."""


class ScriptAction(NamedTuple):
    """Describes one row of a script. script.py lists the actions and their arguments."""

    at_ms: int
    action: int
    member: int
    argument: int = 0


Actions = Iterable[ScriptAction] | NDArray[np.int64]
"""Actions can also be the rows of an array, since a large pool has tens of thousands a second."""


@dataclass(frozen=True, slots=True)
class PoolSize:
    """Says how large a pool is, and may become."""

    members: int  # This many run from the start, and know each other.
    members_max: int  # This many can ever run. The number of an ended member is never reused.
    log_rows: int = 0  # The observers can record this many changes. Further ones are dropped.
    scale: int = 1  # Each simulated member stands for this many; see `ThinnedPool`.


class GossipPool:
    """Simulates a pool message by message. At time 0, all members know each other.

    Time advances in steps of one millisecond. A message arrives in the step in which it was sent,
    because a round trip in a LAN is short compared with the shortest timer of 200 ms. Delays are
    modelled where they matter: blocked members, full sockets and slow answers to push/pulls.

    `arrays` has the pool's state for Python code, and `handle` has the same for compiled code.

    Raises:
        ValueError: `size.members_max` is above SIMULATED_MEMBERS_MAX, or below `size.members`.
    """

    def __init__(
        self,
        size: PoolSize,
        rules: Rules,
        rng: np.random.Generator,
        actions: Actions = (),
        observers: Sequence[int] = (),
    ) -> None:
        """Set up the pool. The `actions` can be in any order."""
        if not 1 <= size.members <= size.members_max <= SIMULATED_MEMBERS_MAX:
            limit = SIMULATED_MEMBERS_MAX
            raise ValueError(
                f"{size.members} members of {size.members_max} names; a pool holds {limit}"
            )

        self.arrays = allocate_arrays(size.members_max, size.log_rows, size.scale, rules, rng)
        self.arrays.members["is_observer"][list(observers)] = True
        self._packets_before_run = np.zeros(size.members_max, np.int64)
        self.handle = self._replace_script(script_rows(actions))
        script.start_steady_pool(self.handle, size.members)

    def run_until(self, until_s: float) -> None:
        self._packets_before_run = self.arrays.members["packets"].copy()
        run_event_loop(self.handle, round(until_s * 1000))

    def add_actions(self, actions: Actions) -> None:
        """Add actions at or after the current time. Those that were added before stay planned."""
        applied_count = self.arrays.usage["applied_action_count"].item()
        planned = self.arrays.script[applied_count:]
        self.handle = self._replace_script(np.concatenate([planned, script_rows(actions)]))

    def exclude_from_false_positives(self, members: Sequence[int]) -> None:
        """Note that the experiment disturbs these members, so marking them as failed is right."""
        self.arrays.members["is_disturbed"][list(members)] = True

    @property
    def observer_log(self) -> NDArray[np.int64]:
        """Return what the observers have seen, as rows of (ms, observer, subject, new state)."""
        return self.arrays.log[: self.arrays.usage["log_row_count"].item()]

    @property
    def running_mask(self) -> NDArray[np.bool_]:
        return np.asarray(self.arrays.members["is_running"] == 1)

    def sum_counter(self, field: str, mask: NDArray[np.bool_] | None = None) -> int:
        """Return the sum of a field of `MEMBER_DTYPE` over all members, or over those in a mask."""
        counts = self.arrays.members[field]
        if mask is not None:
            counts = counts[mask]
        return int(counts.sum())

    def packets_sent_in_last_run(self, members: NDArray[np.int64]) -> NDArray[np.float64]:
        sent = self.arrays.members["packets"] - self._packets_before_run
        return np.asarray(sent[members], np.float64)

    def _replace_script(self, rows: NDArray[np.int64]) -> PoolArrays:
        """Return a new handle, because the old one points to the old script."""
        # The sort is stable, so actions of the same millisecond keep their order.
        by_time = np.argsort(rows[:, script.AT_MS], kind="stable")
        self.arrays = self.arrays._replace(script=rows[by_time])
        self.arrays.usage["applied_action_count"] = 0
        return create_handle(self.arrays)


def script_rows(actions: Actions) -> NDArray[np.int64]:
    """Return the actions as an array with one row for each, in the given order."""
    if isinstance(actions, np.ndarray):
        return actions
    return np.array(list(actions), np.int64).reshape(-1, len(ScriptAction._fields))
