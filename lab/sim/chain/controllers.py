"""Models Kubernetes' control plane: the Deployment, the node controller and the scheduler.

A node whose lease is older than the grace period becomes NotReady, its pods are evicted after their
toleration, and the scheduler places replacements on the Ready nodes. For example, with a grace
period of 12 s and a toleration of 10 s, a node that last renewed its lease at second 101 becomes
NotReady at the controller's check of second 114, and loses its pods at second 124.

Only a posted status makes the node Ready again. A renewed lease comes earlier, and shows that the
kubelet reaches the API server, so from then on it stops the pods that were evicted meanwhile.

Nodes are indices into the arrays of `AppNodes`, and pods are *rows* of those of `Pods`.
"""

import heapq
import math
from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from lab.sim.chain.lifecycle import PodLifecycle
from lab.sim.chain.nodes import AppNodes, KubeletReports
from lab.sim.chain.parameters import Timers
from lab.sim.chain.pods import CREATING, EVICTED, PENDING, RUNNING, STARTING, Pods

PLACED_STATES = (CREATING, STARTING, RUNNING)
"""In these states, a pod has a node and is not ending."""


@dataclass(slots=True)
class Controllers:
    """Decides which nodes are Ready, and which pods are created, placed and ended."""

    nodes: AppNodes
    pods: Pods
    lifecycle: PodLifecycle
    timers: Timers
    evicts_pods: bool  # If False, the pods tolerate a NotReady node for ever.
    max_skew: int | None  # A node takes at most this many pods more than the emptiest one.
    evictions: int = 0

    def scale_deployment(self, wanted: int) -> None:
        """Add pods, or end the youngest ones, until the Deployment has the wanted number."""
        oldest_first = self.pods.rows_in_state(PENDING, *PLACED_STATES)
        if len(oldest_first) < wanted:
            self.lifecycle.create(wanted - len(oldest_first))
        for row in oldest_first[wanted:]:
            self.lifecycle.terminate(row)

    def simulate_second(self, at_s: float, reports: KubeletReports) -> None:
        """React to the kubelets that have reported in this second, and to those that are silent."""
        self._stop_evicted_pods(reports.renewed_lease)
        self._mark_ready(reports.posted_status)

        if at_s % self.timers.monitor_s == 0:
            self._mark_not_ready(at_s)
        if self.evicts_pods:
            self._evict_pods(at_s)
        self._schedule_pending_pods()

    def _stop_evicted_pods(self, renewed_nodes: NDArray[np.int64]) -> None:
        evicted = self.pods.rows_in_state(EVICTED)
        for row in evicted[np.isin(self.pods.node[evicted], renewed_nodes)]:
            self.lifecycle.terminate(row)

    def _mark_ready(self, posted_nodes: NDArray[np.int64]) -> None:
        was_ready = self.nodes.ready[posted_nodes]
        for node in posted_nodes[~was_ready]:
            self.nodes.ready[node] = True
            self.lifecycle.report_node(int(node), ready="True")

    def _mark_not_ready(self, at_s: float) -> None:
        is_silent = at_s - self.nodes.renewed_at_s > self.timers.grace_s
        for node in np.flatnonzero(self.nodes.ready & is_silent):
            self.nodes.ready[node] = False
            self.nodes.lost_at_s[node] = at_s
            self.lifecycle.report_node(int(node), ready="Unknown")

    def _evict_pods(self, at_s: float) -> None:
        """Replace the pods of the nodes that have been NotReady for the whole toleration."""
        is_due = ~self.nodes.ready & (at_s - self.nodes.lost_at_s >= self.timers.toleration_s)
        if not is_due.any():
            return

        placed = self.pods.rows_in_state(*PLACED_STATES)
        evicted = placed[is_due[self.pods.node[placed]]]
        for row in evicted:
            self.lifecycle.evict(row)

        self.evictions += len(evicted)
        self.lifecycle.create(len(evicted))

    def _schedule_pending_pods(self) -> None:
        """Put each pending pod on the Ready node with the fewest pods, not counting ending ones."""
        pending = self.pods.rows_in_state(PENDING)
        if not len(pending) or not self.nodes.ready.any():
            return

        placed = self.pods.rows_in_state(*PLACED_STATES)
        pod_counts = np.bincount(self.pods.node[placed], minlength=len(self.nodes.names))
        ready_nodes = np.flatnonzero(self.nodes.ready)
        emptiest_first = [(int(pod_counts[node]), int(node)) for node in ready_nodes]
        heapq.heapify(emptiest_first)

        # Lost nodes count for the skew, so the first node that returns does not get all pods.
        pods_per_node_max = math.inf
        if self.max_skew is not None and not self.nodes.ready.all():
            pods_per_node_max = pod_counts[~self.nodes.ready].min() + self.max_skew

        for row in pending:
            pod_count, node = heapq.heappop(emptiest_first)
            if pod_count >= pods_per_node_max:
                break
            heapq.heappush(emptiest_first, (pod_count + 1, node))
            self.lifecycle.schedule(row, node)
