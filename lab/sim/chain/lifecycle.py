"""Moves simulated pods through their life, and collects the changes of pods and nodes.

Creating, stopping and removing a pod's containers are work for the node's container runtime, and
getting ready is work for the pod itself. Each such step begins with an amount of work in core
seconds, and ends when it has got that much CPU. So on a node that leaves its runtime 0.05 cores, a
step of 0.5 core seconds takes ten seconds.

A pod is addressed by its *row* in the arrays of `Pods`.
"""

from enum import StrEnum
from typing import NamedTuple

import numpy as np

from lab.sim.chain import pods as states
from lab.sim.chain.parameters import Costs
from lab.sim.chain.pods import NO_NODE, PodRows, Pods
from lab.sim.chain.sharing import EPSILON, Floats, share_fairly

POD_WORK_SPREAD = 0.3
"""The runtime's work on a pod is log-normal with this sigma. So of pods that are evicted together,
the last takes about a quarter longer than the first."""


class PodEvent(StrEnum):
    """Names what has just happened to a pod. The comments give the state that it then has."""

    CREATED = "created"  # PENDING
    SCHEDULED = "scheduled"  # CREATING
    STARTED = "started"  # STARTING: its containers run, and it has to get ready.
    RUNNING = "running"  # RUNNING
    EVICTING = "evicting"  # EVICTED
    TERMINATING = "terminating"  # STOPPING: a rolling update ends it.
    SIGNALLED = "stopping"  # REMOVING: its containers have got the signal to stop.
    DELETED = "deleted"  # FREE_ROW


class PodTransition(NamedTuple):
    """Says what has happened to the pod with this number."""

    node: str  # This is empty while the pod has no node.
    event: PodEvent
    pod: int


class NodeChange(NamedTuple):
    """Says that a node's Ready condition has become "True" or "Unknown"."""

    node: str
    ready: str


class PodLifecycle:
    """Changes the states of pods, and keeps all changes in order until `take_changes`."""

    def __init__(
        self, pods: Pods, node_names: list[str], costs: Costs, rng: np.random.Generator
    ) -> None:
        self.pods = pods
        self.node_names = node_names
        self.costs = costs
        self.rng = rng
        self._changes: list[PodTransition | NodeChange] = []
        self.lost_lines = 0.0  # These log lines were deleted with their pod, and never shipped.

    def create(self, count: int) -> None:
        for row in self.pods.add_pending(count):
            self._report(row, PodEvent.CREATED)

    def schedule(self, row: int, node: int) -> None:
        """Give a pending pod its node, whose runtime then creates the containers."""
        self.pods.node[row] = node
        self.pods.start_work_core_s[row] = self.costs.start_s
        self._begin_runtime_step(row, states.CREATING, self.costs.create_s)
        self._report(row, PodEvent.SCHEDULED)

    def evict(self, row: int) -> None:
        """Delete a pod in the API. Running containers go on until the kubelet learns of that."""
        self._report(row, PodEvent.EVICTING)
        if self.pods.state[row] == states.CREATING:
            self.terminate(row)
        else:
            self.pods.set_state(row, states.EVICTED)

    def end_for_update(self, row: int) -> None:
        self._report(row, PodEvent.TERMINATING)
        self.terminate(row)

    def terminate(self, row: int) -> None:
        """Begin to end a pod. One whose containers do not run yet has nothing to stop."""
        if self.pods.state[row] == states.PENDING:
            self._delete(row)
        elif self.pods.state[row] == states.CREATING:
            self._begin_runtime_step(row, states.REMOVING, self.costs.remove_s)
        else:
            self._begin_runtime_step(row, states.STOPPING, self.costs.stop_s)

    def advance_starts(self, rows: PodRows, cores_by_pod: Floats) -> None:
        self.pods.start_work_core_s[rows] -= cores_by_pod
        for row in rows[self.pods.start_work_core_s[rows] <= EPSILON]:
            self.pods.set_state(row, states.RUNNING)
            self._report(row, PodEvent.RUNNING)

    def advance_runtimes(self, rows: PodRows, cores_by_node: Floats) -> None:
        """Let the runtimes work on these pods for one second. A node's pods share its cores."""
        pods = self.pods
        # Within one second, a core does one core second of work.
        work_core_s = pods.runtime_work_core_s[rows]
        pods.runtime_work_core_s[rows] -= share_fairly(cores_by_node, pods.node[rows], work_core_s)

        for row in rows[pods.runtime_work_core_s[rows] <= EPSILON]:
            if pods.state[row] == states.CREATING:
                pods.set_state(row, states.STARTING)
                self._report(row, PodEvent.STARTED)
            elif pods.state[row] == states.STOPPING:
                self._begin_runtime_step(row, states.REMOVING, self.costs.remove_s)
                self._report(row, PodEvent.SIGNALLED)
            else:
                self._delete(row)

    def report_node(self, node: int, ready: str) -> None:
        """Record a node's change, in order with the changes of pods that it causes."""
        self._changes.append(NodeChange(self.node_names[node], ready))

    def take_changes(self) -> list[PodTransition | NodeChange]:
        changes = self._changes
        self._changes = []
        return changes

    def _report(self, row: int, event: PodEvent) -> None:
        node = int(self.pods.node[row])
        node_name = "" if node == NO_NODE else self.node_names[node]
        self._changes.append(PodTransition(node_name, event, int(self.pods.number[row])))

    def _begin_runtime_step(self, row: int, state: int, median_core_s: float) -> None:
        self.pods.set_state(row, state)
        self.pods.runtime_work_core_s[row] = median_core_s * self.rng.lognormal(0, POD_WORK_SPREAD)

    def _delete(self, row: int) -> None:
        self._report(row, PodEvent.DELETED)
        self.lost_lines += float(self.pods.backlog_lines[row])
        self.pods.backlog_lines[row] = 0.0
        self.pods.set_state(row, states.FREE_ROW)
        self.pods.node[row] = NO_NODE
