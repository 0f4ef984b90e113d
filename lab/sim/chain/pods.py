"""Holds the workload's pods as rows of arrays. platform.py moves them through these states:

* PENDING: the pod waits for a node.
* CREATING: the runtime creates its containers.
* STARTING: the containers run, but the pod is not ready yet.
* RUNNING: the pod is ready.
* EVICTED: the pod is deleted in the API, but its kubelet does not know that yet.
* STOPPING: the kubelet knows, and the runtime is about to signal the containers.
* REMOVING: the containers have stopped, and the runtime removes them.
* FREE_ROW: the pod is gone, and a new one can take its row.
"""

import numpy as np
from numpy.typing import NDArray

FREE_ROW, PENDING, CREATING, STARTING, RUNNING, EVICTED, STOPPING, REMOVING = range(8)
NO_NODE = -1
GROWTH_ROWS_MIN = 64
"""The arrays grow by at least this many rows when all are used."""

PodRows = NDArray[np.int64]


class Pods:
    """Holds arrays of equal length, in which each pod has the same index, its *row*.

    Attributes:
        number: the pod's place in the order of creation. Unlike a row, it is never reused.
        state: the pod's state. Change it only through `set_state`, which clears a cache.
        node: the index of the pod's node, or NO_NODE.
        runtime_work_s: the core seconds that the runtime still needs for the pod's current step.
        start_work_s: the core seconds that the pod itself still needs until it is ready.
        backlog: the log lines that are written but not shipped.
    """

    def __init__(self) -> None:
        self.number = np.zeros(0, np.int64)
        self.state = np.zeros(0, np.int64)
        self.node = np.zeros(0, np.int64)
        self.runtime_work_s = np.zeros(0)
        self.start_work_s = np.zeros(0)
        self.backlog = np.zeros(0)
        self._next_number = 0
        self._rows_by_states: dict[tuple[int, ...], PodRows] = {}

    def add_pending(self, count: int) -> PodRows:
        """Add `count` pending pods, and return their rows in the order of their numbers."""
        free_rows = np.flatnonzero(self.state == FREE_ROW)
        if len(free_rows) < count:
            self._grow(max(GROWTH_ROWS_MIN, count - len(free_rows), len(self.state) // 2))
            free_rows = np.flatnonzero(self.state == FREE_ROW)
        rows = free_rows[:count]

        self.number[rows] = np.arange(self._next_number, self._next_number + count)
        self._next_number += count
        self.set_state(rows, PENDING)
        self.node[rows] = NO_NODE
        self.runtime_work_s[rows] = 0.0
        self.start_work_s[rows] = 0.0
        self.backlog[rows] = 0.0
        return rows

    def set_state(self, rows: PodRows | int, state: int) -> None:
        self.state[rows] = state
        self._rows_by_states.clear()

    def rows_in_state(self, *states: int) -> PodRows:
        """Return the rows of the pods in any of these states, oldest pod first.

        The result is the same array until a state changes, so do not modify it.
        """
        if states not in self._rows_by_states:
            is_in_state = np.logical_or.reduce([self.state == state for state in states])
            rows = np.flatnonzero(is_in_state)

            # Rows are in the order of age until one is reused.
            numbers = self.number[rows]
            is_sorted = (numbers[1:] > numbers[:-1]).all()
            if not is_sorted:
                rows = rows[np.argsort(numbers, kind="stable")]
            self._rows_by_states[states] = rows
        return self._rows_by_states[states]

    def count_in_state(self, *states: int) -> int:
        return len(self.rows_in_state(*states))

    def _grow(self, rows: int) -> None:
        for name in ("number", "state", "node", "runtime_work_s", "start_work_s", "backlog"):
            setattr(self, name, np.pad(getattr(self, name), (0, rows)))
