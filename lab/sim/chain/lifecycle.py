"""Moves simulated pods through their life, and reports each step as a `PodStep`.

Creating, stopping and removing a pod's containers are work for the node's container runtime, and
getting ready is work for the pod itself. Each such step begins with an amount of work in core
seconds, and ends when it has got that much CPU. So on a node that leaves its runtime 0.05 cores, a
step of 0.5 core seconds takes ten seconds.

A pod is addressed by its *row* in the arrays of `Pods`.
"""

from typing import NamedTuple

import numpy as np

from lab.sim.chain.parameters import Costs
from lab.sim.chain.pods import (
    CREATING,
    EVICTED,
    FREE_ROW,
    NO_NODE,
    PENDING,
    REMOVING,
    RUNNING,
    STARTING,
    STOPPING,
    PodRows,
    Pods,
)
from lab.sim.chain.sharing import EPSILON, Floats, share_fairly

POD_WORK_SPREAD = 0.3
"""The runtime's work on a pod is log-normal with this sigma. So of pods that are evicted together,
the last takes about a quarter longer than the first."""


class PodStep(NamedTuple):
    """Describes a step in a pod's life.

    A new pod is "created", "scheduled", "started" (its containers run) and "running". It ends with
    "evicting" or, in a rolling update, "terminating", then "stopping" (its containers got their
    signal) and "deleted".
    """

    node: str  # This is empty while the pod has no node.
    new_state: str
    pod: int


class NodeChange(NamedTuple):
    """Says that a node's Ready condition has become "True" or "Unknown"."""

    node: str
    ready: str


class PodLifecycle:
    """Changes the states of pods, and collects the `changes` of the current second in order."""

    def __init__(
        self, pods: Pods, node_names: list[str], costs: Costs, rng: np.random.Generator
    ) -> None:
        self.pods = pods
        self.node_names = node_names
        self.costs = costs
        self.rng = rng
        self.changes: list[PodStep | NodeChange] = []
        self.lost_lines = 0.0  # These log lines were deleted with their pod, and never shipped.

    def create(self, count: int) -> None:
        """Add pods that wait for a node."""
        for row in self.pods.add_pending(count):
            self.report(row, "created")

    def schedule(self, row: int, node: int) -> None:
        """Give a pending pod its node, whose runtime then creates the containers."""
        self.pods.node[row] = node
        self.pods.start_work_s[row] = self.costs.start_s
        self._begin_runtime_step(row, CREATING, self.costs.create_s)
        self.report(row, "scheduled")

    def evict(self, row: int) -> None:
        """Delete a pod in the API. Running containers go on until the kubelet learns of that."""
        self.report(row, "evicting")
        if self.pods.state[row] == CREATING:
            self.terminate(row)
        else:
            self.pods.set_state(row, EVICTED)

    def terminate(self, row: int) -> None:
        """Begin to end a pod. One whose containers do not run yet has nothing to stop."""
        if self.pods.state[row] == PENDING:
            self._delete(row)
        elif self.pods.state[row] == CREATING:
            self._begin_runtime_step(row, REMOVING, self.costs.remove_s)
        else:
            self._begin_runtime_step(row, STOPPING, self.costs.stop_s)

    def advance_starts(self, rows: PodRows, cores_by_pod: Floats) -> None:
        """Let these starting pods work for one second."""
        self.pods.start_work_s[rows] -= cores_by_pod
        for row in rows[self.pods.start_work_s[rows] <= EPSILON]:
            self.pods.set_state(row, RUNNING)
            self.report(row, "running")

    def advance_runtimes(self, rows: PodRows, cores_by_node: Floats) -> None:
        """Let the runtimes work on these pods for one second. A node's pods share its cores."""
        pods = self.pods
        done_s = share_fairly(cores_by_node, pods.node[rows], pods.runtime_work_s[rows])
        pods.runtime_work_s[rows] -= done_s

        for row in rows[pods.runtime_work_s[rows] <= EPSILON]:
            if pods.state[row] == CREATING:
                pods.set_state(row, STARTING)
                self.report(row, "started")
            elif pods.state[row] == STOPPING:
                self._begin_runtime_step(row, REMOVING, self.costs.remove_s)
                self.report(row, "stopping")
            else:
                self._delete(row)

    def report(self, row: int, new_state: str) -> None:
        """Add a step of the pod to `changes`."""
        node = int(self.pods.node[row])
        node_name = "" if node == NO_NODE else self.node_names[node]
        self.changes.append(PodStep(node_name, new_state, int(self.pods.number[row])))

    def _begin_runtime_step(self, row: int, state: int, median_work_s: float) -> None:
        self.pods.set_state(row, state)
        self.pods.runtime_work_s[row] = median_work_s * self.rng.lognormal(0, POD_WORK_SPREAD)

    def _delete(self, row: int) -> None:
        self.report(row, "deleted")
        self.lost_lines += float(self.pods.backlog_lines[row])
        self.pods.backlog_lines[row] = 0.0
        self.pods.set_state(row, FREE_ROW)
        self.pods.node[row] = NO_NODE
