"""Holds all workload pods as arrays, with their states and the log lines that they have not shipped yet."""

import numpy as np
from numpy.typing import NDArray

FREE_ROW, PENDING, CREATING, STARTING, RUNNING, EVICTED, STOPPING, REMOVING = range(8)
"""A pod has one of these states. FREE_ROW: the row has no pod. CREATING: the kubelet creates its containers. STARTING: they run but are not
ready. EVICTED: deleted in the API while its containers still run. STOPPING: the kubelet knows that, and stops them. REMOVING: they have
stopped and are being removed."""
NO_NODE = -1
GROWTH_ROWS_MIN = 64
"""The arrays grow by at least this many rows when all are used."""


class Pods:
    """Holds (P,) arrays with one row per pod. The rows of deleted pods are reused.

    Attributes:
        number: consecutive and never reused; the pod's agent has the same one.
        state: see above. Change it only with `set_state`, because `rows_in_state` caches its results.
        node: index of its node, or NO_NODE.
        to_do_s: core seconds that the system still needs to create its containers, or to remove them.
        to_start_s: core seconds that the pod itself needs until it is ready.
        backlog: log lines that are written but not shipped.
        made: number of pods created so far.
    """

    def __init__(self) -> None:
        self.number, self.state, self.node = (np.zeros(0, np.int64) for _ in range(3))
        self.to_do_s, self.to_start_s, self.backlog = (np.zeros(0) for _ in range(3))
        self.made = 0
        self._rows_of: dict[tuple[int, ...], NDArray[np.int64]] = {}

    def set_state(self, rows: NDArray[np.int64] | int, state: int) -> None:
        """Change the state of pods."""
        self.state[rows] = state
        self._rows_of.clear()

    def add_pending(self, count: int) -> NDArray[np.int64]:
        """Add `count` pending pods, and return their rows in the order of their numbers."""
        free = np.flatnonzero(self.state == FREE_ROW)
        if len(free) < count:
            more = max(GROWTH_ROWS_MIN, count - len(free), len(self.state) // 2)
            for name in ("number", "state", "node", "to_do_s", "to_start_s", "backlog"):
                setattr(self, name, np.pad(getattr(self, name), (0, more)))
            free = np.flatnonzero(self.state == FREE_ROW)
        rows = free[:count]
        self.number[rows] = np.arange(self.made, self.made + count)
        self.made += count
        self.set_state(rows, PENDING)
        self.node[rows] = NO_NODE
        self.to_do_s[rows] = self.to_start_s[rows] = self.backlog[rows] = 0.0
        return rows

    def rows_in_state(self, *states: int) -> NDArray[np.int64]:
        """Return the rows of pods in one of the states, ordered by number. Do not modify the result."""
        if states not in self._rows_of:
            rows = np.flatnonzero(np.logical_or.reduce([self.state == state for state in states]))
            numbers = self.number[rows]
            self._rows_of[states] = rows if (numbers[1:] > numbers[:-1]).all() else rows[np.argsort(numbers, kind="stable")]
        return self._rows_of[states]

    def count_in_state(self, *states: int) -> int:
        """Return the number of pods in one of the states."""
        return len(self.rows_in_state(*states))
