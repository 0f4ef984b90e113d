"""Holds the simulated cluster's pods as rows of arrays, so that 41,000 can be updated at once.

A pod goes through these states (lifecycle.py):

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
APP_STATES = (RUNNING, EVICTED, STOPPING)
"""In these states a pod's app runs, so it answers requests and writes log lines."""
AGENT_STATES = (STARTING, *APP_STATES)
"""In these states a pod's Consul agent runs."""
RUNTIME_STATES = (CREATING, STOPPING, REMOVING)
"""In these states a pod waits for work of its node's container runtime."""

NO_NODE = -1
GROWTH_ROWS_MIN = 64
"""The arrays grow by at least this many rows when all are used."""

PodRows = NDArray[np.int64]


class Pods:
    """Holds arrays of equal length, in which each pod has the same index, its *row*."""

    def __init__(self) -> None:
        self.number = np.zeros(0, np.int64)  # Unlike a row, a pod's number is never reused.
        self.state = np.zeros(0, np.int64)  # Change it only with `set_state`, which clears a cache.
        self.node = np.zeros(0, np.int64)
        self.runtime_work_core_s = np.zeros(0)  # The runtime still needs this for a step.
        self.start_work_core_s = np.zeros(0)  # The pod still needs this to get ready.
        self.backlog_lines = np.zeros(0)  # These log lines are written but not shipped.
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
        self.runtime_work_core_s[rows] = 0.0
        self.start_work_core_s[rows] = 0.0
        self.backlog_lines[rows] = 0.0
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

            # Sorting is slow, and rows are in the order of age until one is reused.
            numbers = self.number[rows]
            is_sorted = (numbers[1:] > numbers[:-1]).all()
            if not is_sorted:
                rows = rows[np.argsort(numbers, kind="stable")]
            self._rows_by_states[states] = rows
        return self._rows_by_states[states]

    def count_in_state(self, *states: int) -> int:
        return len(self.rows_in_state(*states))

    def _grow(self, rows: int) -> None:
        """Append rows of zeros, which have the state FREE_ROW."""
        at_end = (0, rows)
        self.number = np.pad(self.number, at_end)
        self.state = np.pad(self.state, at_end)
        self.node = np.pad(self.node, at_end)
        self.runtime_work_core_s = np.pad(self.runtime_work_core_s, at_end)
        self.start_work_core_s = np.pad(self.start_work_core_s, at_end)
        self.backlog_lines = np.pad(self.backlog_lines, at_end)
