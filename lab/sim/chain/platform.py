"""Models the cluster: nodes with their pods and logs, the node controller, evictions, and the scheduler that places replacements.

One step is one second. All state is in arrays, so that a step with 41,000 pods on thousands of nodes takes milliseconds.
"""

import heapq
from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from lab.sim.chain.nodes import AppNodes, lines_shipped, logger_demand_cores, share_fairly, sum_per_node
from lab.sim.chain.parameters import Costs, Timers
from lab.sim.chain.plan import LINES_PER_BURST_REQUEST
from lab.sim.chain.pods import CREATING, EVICTED, FREE_ROW, NO_NODE, PENDING, REMOVING, RUNNING, STARTING, STOPPING, Pods

PodRows = NDArray[np.int64]
POD_WORK_SPREAD = 0.3
"""The work on a pod has this log-normal spread, so that of pods evicted together the last takes about a quarter longer than the first."""


@dataclass(frozen=True, slots=True)
class ClusterChange:
    """Records a change of a pod or of a node's Ready condition, for the history.

    Args:
        kind: `node` or `pod`.
        node: its name; empty if a pod has no node yet.
        what: `True` or `Unknown` of a node; `created`, `scheduled`, `started` (its containers run), `running`, `evicting`,
            `terminating` (a rolling update ends it), `stopping` (they got their signal) or `deleted` of a pod.
        pod: its number.
    """

    kind: str
    node: str
    what: str
    pod: int | None = None


@dataclass(frozen=True, slots=True)
class PlatformLoad:
    """Holds the load on the platform in one second.

    Args:
        pages: requests of users, over all pods.
        burst_requests: requests of the flood.
        broker_up: the broker answers.
        burners: (N,) busy processes on each node, in addition to its pods.
        frozen_kubelets: number of nodes, counted from the first, whose kubelet is frozen.
        pods_wanted: pods that the deployment asks for.
        pod_to_end: the row of a pod that it ends first.
        messages_per_s: (P,) gossip packets of each pod's agent, by row; None before the first second.
    """

    pages: int = 0
    burst_requests: int = 0
    broker_up: bool = True
    burners: tuple[int, ...] = ()
    frozen_kubelets: int = 0
    pods_wanted: int | None = None
    pod_to_end: int | None = None
    messages_per_s: NDArray[np.float64] | None = None


@dataclass(slots=True)
class LogLineCounts:
    """Counts the log lines that were written, delivered to the broker, lost with a pod, and shipped in the last second."""

    written: float = 0.0
    delivered: float = 0.0
    gone: float = 0.0
    shipped_now: float = 0.0


class Platform:
    """Holds all nodes and pods. `simulate_second` simulates one second and returns what changed."""

    def __init__(self, pods: int, nodes: int, cap_multiple: float, costs: Costs, rng: np.random.Generator, lines_per_s: float) -> None:
        """Start with all pods running, spread evenly over the nodes. A node's cap is a multiple of the CPU that it used during
        calibration.
        """
        self.costs, self.timers, self.rng = costs, Timers(), rng
        pods_cores = costs.pod_cores * pods + lines_per_s * (costs.line_written_s + costs.line_shipped_s)
        rest_cores = costs.system_cores + pods_cores / nodes
        self.nodes = AppNodes(nodes, cap_multiple * costs.calibration_excess * rest_cores, self.timers, rng)
        self.pods = Pods()
        rows = self.pods.add_pending(pods)
        self.pods.node[rows] = np.arange(pods) % nodes
        self.pods.set_state(rows, RUNNING)
        self.lines = LogLineCounts()
        self.logger_cores: NDArray[np.float64] = np.zeros(nodes)
        self.evictions = self._pages = 0
        self.evicts_pods = True
        self.routes_by_consul = False
        self.at_s = 0.0
        self.changes: list[ClusterChange] = []
        self._running, self._ready, self._serving = rows, self.nodes.ready.copy(), rows

    def simulate_second(self, at_s: float, demand: PlatformLoad) -> list[ClusterChange]:
        """Simulate the second that starts at `at_s`."""
        self.at_s, self.changes = at_s, []
        if demand.pod_to_end is not None:
            self._report_pod_change(demand.pod_to_end, "terminating")
            self._terminate_pod(demand.pod_to_end)
        self._scale_deployment(demand.pods_wanted)
        written = self._lines_to_write(demand)
        self._distribute_cpu(demand, written)
        renewed, posted = self.nodes.run_kubelets(at_s, self.costs, self.rng, demand.frozen_kubelets)
        self._stop_evicted_pods(renewed)
        self._mark_ready(posted)
        if at_s % self.timers.monitor_s == 0:
            self._mark_not_ready()
        if self.evicts_pods:
            self._evict_pods()
        self._schedule_pending_pods()
        return self.changes

    def serving_pod_rows(self) -> PodRows:
        """Return the rows of the pods that a NodePort uses, which are those running on a Ready node. The result is cached, because
        it is needed three times a second.
        """
        rows, ready = self.pods.rows_in_state(RUNNING), self.nodes.ready
        if rows is not self._running or not np.array_equal(ready, self._ready):
            self._running, self._ready, self._serving = rows, ready.copy(), rows[ready[self.pods.node[rows]]]
        return self._serving

    def page_pod_rows(self) -> PodRows:
        """Return the rows of the pods that get users' pages. A balancer that follows Consul uses a pod until its containers stop, even
        if its node is NotReady.
        """
        return self.pods.rows_in_state(RUNNING, EVICTED, STOPPING) if self.routes_by_consul else self.serving_pod_rows()

    def write_backlog(self, lines: float) -> None:
        """Spread the lines of a time-lapse over the pods. They cost no CPU, because the nodes have no caps meanwhile."""
        if lines and len(rows := self.page_pod_rows()):
            self.pods.backlog[rows] += lines / len(rows)
            self.lines.written += lines

    def backlog_lines(self) -> NDArray[np.float64]:
        """Return the (N,) lines on each node that have not been shipped."""
        return sum_per_node(self.pods.node - NO_NODE, self.pods.backlog, 1 + len(self.nodes.names))[1:]

    def _scale_deployment(self, wanted: int | None) -> None:
        """Add pods or remove the youngest ones, until the Deployment has the number that it asks for."""
        alive = self.pods.rows_in_state(PENDING, CREATING, STARTING, RUNNING)
        if wanted is None or wanted == len(alive):
            return
        if wanted > len(alive):
            self._create_pods(wanted - len(alive))
            return
        for row in alive[wanted:]:
            self._terminate_pod(row)

    def _create_pods(self, count: int) -> None:
        for row in self.pods.add_pending(count):
            self._report_pod_change(row, "created")

    def _lines_to_write(self, demand: PlatformLoad) -> NDArray[np.float64]:
        """Return the (P,) lines that each pod is asked to write. The balancer sends pages to the pods in turn, and a NodePort sends the
        log burst to random ones.
        """
        asked = np.zeros(len(self.pods.state))
        if len(rows := self.page_pod_rows()):
            pages = np.bincount((self._pages + np.arange(demand.pages)) % len(rows), minlength=len(rows))
            self._pages += demand.pages
            asked[rows] = self.costs.lines_per_request * pages
        if len(rows := self.serving_pod_rows()):
            bursts = np.bincount(self.rng.integers(0, len(rows), demand.burst_requests), minlength=len(rows))
            asked[rows] += LINES_PER_BURST_REQUEST * bursts
        return asked

    def _distribute_cpu(self, demand: PlatformLoad, asked: NDArray[np.float64]) -> None:
        costs, pods, count = self.costs, self.pods, len(self.nodes.names)
        live = pods.rows_in_state(RUNNING, EVICTED, STOPPING)
        node, asked = pods.node[live], asked[live]
        at_rest = np.where(self.nodes.is_full[node], costs.starved_pod_cores, costs.pod_cores)
        rigid = at_rest + asked * costs.line_written_s
        if demand.messages_per_s is not None:
            rigid = rigid + demand.messages_per_s[live] * costs.message_s
        starting = pods.rows_in_state(STARTING)
        ships = logger_demand_cores(pods.backlog[live] + asked, costs) if demand.broker_up else np.zeros(len(live))
        burners = np.repeat(np.arange(len(demand.burners)), demand.burners)
        of = np.concatenate([node, pods.node[starting], burners])
        greedy = np.concatenate([ships, np.full(len(starting), costs.start_cores), np.ones(len(burners))])
        busy = pods.rows_in_state(CREATING, STOPPING, REMOVING)
        work = np.minimum(self.nodes.cap_cores, sum_per_node(pods.node[busy], pods.to_do_s[busy], count))
        rigid_demand = sum_per_node(node, rigid, count)
        got = self.nodes.share_cpu(work, rigid_demand, of, greedy, costs)
        self._write_and_ship_logs(live, asked, got[: len(live)])
        self._advance_pod_starts(starting, got[len(live) : len(live) + len(starting)])
        self._advance_runtime_work(busy, work * self.nodes.work_share)

    def _write_and_ship_logs(self, live: PodRows, asked: NDArray[np.float64], logger_cores: NDArray[np.float64]) -> None:
        """Add the written lines to each pod's backlog, and subtract those that its logger ships."""
        pods, node, backlog = self.pods, self.pods.node[live], self.pods.backlog[live]
        written = asked * self.nodes.rigid_share[node]
        shipped = lines_shipped(logger_cores, backlog + written, self.costs)
        pods.backlog[live] = backlog + (written - shipped)
        self.logger_cores = sum_per_node(node, logger_cores, len(self.nodes.names))
        self.lines.written += float(written.sum())
        self.lines.shipped_now = float(shipped.sum())
        self.lines.delivered += self.lines.shipped_now

    def _advance_pod_starts(self, starting: PodRows, cores: NDArray[np.float64]) -> None:
        self.pods.to_start_s[starting] -= cores
        for row in starting[self.pods.to_start_s[starting] <= 1e-9]:
            self.pods.set_state(row, RUNNING)
            self._report_pod_change(row, "running")

    def _advance_runtime_work(self, busy: PodRows, budget_s: NDArray[np.float64]) -> None:
        """Let each runtime create and remove its pods at the same time. They share its `budget_s` (N,) core seconds evenly."""
        pods = self.pods
        pods.to_do_s[busy] -= share_fairly(budget_s, pods.node[busy], pods.to_do_s[busy])
        for row in busy[pods.to_do_s[busy] <= 1e-9]:
            if pods.state[row] == CREATING:
                pods.set_state(row, STARTING)
                self._report_pod_change(row, "started")
            elif pods.state[row] == STOPPING:
                self._assign_runtime_work(row, REMOVING, self.costs.remove_s)
                self._report_pod_change(row, "stopping")
            else:
                self._delete_pod(row)

    def _stop_evicted_pods(self, renewed: PodRows) -> None:
        """Start to stop the evicted pods of each kubelet that has reached the API, and so learned that they are deleted."""
        evicted = self.pods.rows_in_state(EVICTED)
        for row in evicted[np.isin(self.pods.node[evicted], renewed)]:
            self._terminate_pod(row)

    def _terminate_pod(self, row: int) -> None:
        """Start to end this pod. A pod without containers has nothing to stop."""
        if self.pods.state[row] == PENDING:
            self._delete_pod(row)
        elif self.pods.state[row] == CREATING:
            self._assign_runtime_work(row, REMOVING, self.costs.remove_s)
        else:
            self._assign_runtime_work(row, STOPPING, self.costs.stop_s)

    def _assign_runtime_work(self, row: int, state: int, mean_s: float) -> None:
        self.pods.set_state(row, state)
        self.pods.to_do_s[row] = mean_s * self.rng.lognormal(0, POD_WORK_SPREAD)

    def _delete_pod(self, row: int) -> None:
        self._report_pod_change(row, "deleted")
        self.lines.gone += float(self.pods.backlog[row])
        self.pods.backlog[row] = 0.0
        self.pods.set_state(row, FREE_ROW)
        self.pods.node[row] = NO_NODE

    def _mark_ready(self, posted: PodRows) -> None:
        """Mark nodes as Ready again when their kubelet has posted a status."""
        for node in posted[~self.nodes.ready[posted]]:
            self.nodes.ready[node] = True
            self.changes.append(ClusterChange("node", self.nodes.names[node], "True"))

    def _mark_not_ready(self) -> None:
        """Mark nodes as NotReady whose lease is older than `grace_s`. The controller checks this every `monitor_s`."""
        nodes = self.nodes
        for node in np.flatnonzero(nodes.ready & (self.at_s - nodes.renewed_at_s > self.timers.grace_s)):
            nodes.ready[node], nodes.lost_at_s[node] = False, self.at_s
            self.changes.append(ClusterChange("node", nodes.names[node], "Unknown"))

    def _evict_pods(self) -> None:
        """Delete the pods of lost nodes in the API after the toleration. Their containers run until the kubelet learns of it."""
        due = ~self.nodes.ready & (self.at_s - self.nodes.lost_at_s >= self.timers.toleration_s)
        if not due.any():
            return
        placed = self.pods.rows_in_state(CREATING, STARTING, RUNNING)
        gone = placed[due[self.pods.node[placed]]]
        for row in gone:
            self._report_pod_change(row, "evicting")
            if self.pods.state[row] == CREATING:
                self._terminate_pod(row)
            else:
                self.pods.set_state(row, EVICTED)
        self.evictions += len(gone)
        self._create_pods(len(gone))

    def _schedule_pending_pods(self) -> None:
        """Assign each pending pod to the Ready node with the fewest pods that are not being deleted. If no node is Ready, the pod waits."""
        waiting = self.pods.rows_in_state(PENDING)
        if not len(waiting) or not self.nodes.ready.any():
            return
        placed = self.pods.rows_in_state(CREATING, STARTING, RUNNING)
        counts = np.bincount(self.pods.node[placed], minlength=len(self.nodes.names))
        heap = [(int(counts[node]), int(node)) for node in np.flatnonzero(self.nodes.ready)]
        heapq.heapify(heap)
        for row in waiting:
            many, node = heapq.heappop(heap)
            heapq.heappush(heap, (many + 1, node))
            self.pods.node[row] = node
            self.pods.to_start_s[row] = self.costs.start_s
            self._assign_runtime_work(row, CREATING, self.costs.create_s)
            self._report_pod_change(row, "scheduled")

    def _report_pod_change(self, row: int, what: str) -> None:
        node = int(self.pods.node[row])
        self.changes.append(ClusterChange("pod", "" if node == NO_NODE else self.nodes.names[node], what, int(self.pods.number[row])))
