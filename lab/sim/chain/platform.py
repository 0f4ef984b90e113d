"""Models the Kubernetes cluster: its pods with their logs, and the controllers that replace them.

In each second, the pods write the log lines of their requests, and the nodes share out their CPU.
That decides how many lines each pod's *logger* ships, and how far the runtimes and kubelets get.
Then the controllers act. A node whose lease is older than the grace period becomes NotReady, its
pods are evicted after their toleration, and the scheduler places replacements on the Ready nodes.

All state is in arrays, so that a second with 41,000 pods takes milliseconds. An (N,) array has an
entry for each node, and a (P,) array for each *row* of `Pods`, which holds one pod.
"""

import heapq
from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from lab.sim.chain.nodes import AppNodes
from lab.sim.chain.parameters import Costs, Timers
from lab.sim.chain.plan import LINES_PER_BURST_REQUEST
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
from lab.sim.chain.sharing import EPSILON, Floats, share_fairly, sum_per_node

POD_WORK_SPREAD = 0.3
"""The runtime's work on a pod has this log-normal spread. So of pods that are evicted together, the
last takes about a quarter longer than the first."""


@dataclass(frozen=True, slots=True)
class ClusterChange:
    """Describes a change of a pod, or of a node's Ready condition.

    Args:
        kind: "node" or "pod".
        node: the node's name; empty for a pod that has no node yet.
        new_state: "True" or "Unknown" for a node. A new pod is "created", "scheduled", "started"
            (its containers run) and "running". It ends with "evicting" or, in a rolling update,
            "terminating", then "stopping" (its containers got their signal) and "deleted".
        pod: the pod's number; None for a node.
    """

    kind: str
    node: str
    new_state: str
    pod: int | None = None


@dataclass(frozen=True, slots=True)
class PlatformLoad:
    """Holds what acts on the platform from outside in one second.

    Args:
        pages: users' requests, over all pods.
        burst_requests: the requests of the *log burst*, which only make pods write lines.
        broker_up: whether the broker takes log lines.
        stress_workers: the number of busy processes that a fault runs on each node.
        frozen_kubelets: the number of nodes, counted from the first, whose kubelet is frozen.
        pods_wanted: the Deployment's replicas; None leaves them as they are.
        pod_to_end: the row of a pod that a rolling update ends.
        gossip_packets: (P,) the packets that each pod's agent sends and receives.
    """

    pages: int = 0
    burst_requests: int = 0
    broker_up: bool = True
    stress_workers: tuple[int, ...] = ()
    frozen_kubelets: int = 0
    pods_wanted: int | None = None
    pod_to_end: int | None = None
    gossip_packets: Floats | None = None


@dataclass(slots=True)
class LogLineCounts:
    """Counts the log lines of all pods. The model has fractions of lines."""

    written: float = 0.0
    delivered: float = 0.0
    gone_with_pod: float = 0.0
    shipped_last_second: float = 0.0


class Platform:
    """Holds all nodes and pods, and advances them by one second at a time.

    Attributes:
        timers, evicts_pods: the cluster's settings, which can be replaced before the first second.
        routes_by_consul: whether users' pages go through a balancer that follows Consul.
        logger_cores: (N,) the CPU that each node's loggers used in the last second.
        evictions: the number of pods that were evicted so far.
    """

    def __init__(
        self,
        pods: int,
        nodes: int,
        cap_multiple: float,
        costs: Costs,
        rng: np.random.Generator,
        lines_per_s: float,
    ) -> None:
        """Start with all pods running, spread evenly over the nodes."""
        self.costs = costs
        self.rng = rng
        self.timers = Timers()
        self.evicts_pods = True
        self.routes_by_consul = False

        # A node's CPU limit, its cap, is `cap_multiple` times its use just after the start.
        logging_cores = lines_per_s * (costs.line_written_s + costs.line_shipped_s)
        at_rest_cores = costs.system_cores + (costs.pod_cores * pods + logging_cores) / nodes
        cap_cores = cap_multiple * costs.calibration_excess * at_rest_cores
        self.nodes = AppNodes(nodes, cap_cores, self.timers, rng)

        self.pods = Pods()
        rows = self.pods.add_pending(pods)
        self.pods.node[rows] = np.arange(pods) % nodes
        self.pods.set_state(rows, RUNNING)

        self.lines = LogLineCounts()
        self.logger_cores: Floats = np.zeros(nodes)
        self.evictions = 0
        self._pages_so_far = 0
        self._changes: list[ClusterChange] = []

        # `serving_pod_rows` keeps its last result with the two inputs that it came from.
        self._cached_running = rows
        self._cached_ready = self.nodes.ready.copy()
        self._cached_serving = rows

    def simulate_second(self, at_s: float, load: PlatformLoad) -> list[ClusterChange]:
        """Simulate the second that starts at `at_s`, and return what changed in it."""
        self._changes = []
        if load.pod_to_end is not None:
            self._report_pod_change(load.pod_to_end, "terminating")
            self._terminate_pod(load.pod_to_end)
        if load.pods_wanted is not None:
            self._scale_deployment(load.pods_wanted)

        self._spend_cpu(load, self._route_requests(load))

        reports = self.nodes.run_kubelets(at_s, self.costs, self.rng, load.frozen_kubelets)
        self._stop_evicted_pods(reports.renewed_lease)
        self._mark_ready(reports.posted_status)

        if at_s % self.timers.monitor_s == 0:
            self._mark_not_ready(at_s)
        if self.evicts_pods:
            self._evict_pods(at_s)
        self._schedule_pending_pods()
        return self._changes

    def serving_pod_rows(self) -> PodRows:
        """Return the rows of the pods behind a NodePort, which are those that run on Ready nodes.

        The result is cached, because it is needed three times a second.
        """
        running = self.pods.rows_in_state(RUNNING)  # This is the same object until a pod changes.
        ready = self.nodes.ready
        if running is not self._cached_running or not np.array_equal(ready, self._cached_ready):
            self._cached_running = running
            self._cached_ready = ready.copy()
            self._cached_serving = running[ready[self.pods.node[running]]]
        return self._cached_serving

    def page_pod_rows(self) -> PodRows:
        """Return the rows of the pods that get users' pages."""
        if self.routes_by_consul:
            # The balancer uses a pod until its containers stop, even if its node is NotReady.
            return self.pods.rows_in_state(RUNNING, EVICTED, STOPPING)
        return self.serving_pod_rows()

    def write_backlog(self, lines: float) -> None:
        """Spread unshipped lines over the pods, at no CPU cost: the lab lifts the caps for this."""
        if not lines:
            return
        rows = self.page_pod_rows()
        if len(rows):
            self.pods.backlog[rows] += lines / len(rows)
            self.lines.written += lines

    def backlog_lines(self) -> Floats:
        """Return the (N,) lines on each node that have not been shipped."""
        # The nodes are shifted by one, so that the first sum takes the pods without a node.
        shifted_nodes = self.pods.node - NO_NODE
        return sum_per_node(shifted_nodes, self.pods.backlog, 1 + len(self.nodes.names))[1:]

    # Requests, logs and CPU

    def _route_requests(self, load: PlatformLoad) -> Floats:
        """Send the requests to pods, and return the (P,) lines that each pod is asked to write."""
        lines = np.zeros(len(self.pods.state))

        # The balancer sends pages to the pods in turn.
        rows = self.page_pod_rows()
        if len(rows):
            receivers = (self._pages_so_far + np.arange(load.pages)) % len(rows)
            lines[rows] = self.costs.lines_per_request * np.bincount(receivers, minlength=len(rows))
            self._pages_so_far += load.pages

        # A NodePort sends the log burst to random pods.
        rows = self.serving_pod_rows()
        if len(rows):
            receivers = self.rng.integers(0, len(rows), load.burst_requests)
            lines[rows] += LINES_PER_BURST_REQUEST * np.bincount(receivers, minlength=len(rows))
        return lines

    def _spend_cpu(self, load: PlatformLoad, lines_by_row: Floats) -> None:
        """Share out each node's CPU, and let the loggers, new pods and runtimes do their work."""
        pods = self.pods
        writers = pods.rows_in_state(RUNNING, EVICTED, STOPPING)
        starting = pods.rows_in_state(STARTING)
        in_runtime = pods.rows_in_state(CREATING, STOPPING, REMOVING)
        new_lines = lines_by_row[writers]

        node_count = len(self.nodes.names)
        work_s = sum_per_node(pods.node[in_runtime], pods.runtime_work_s[in_runtime], node_count)
        runtime_demand = np.minimum(self.nodes.cap_cores, work_s)
        app_demand = self._app_demand(load, writers, new_lines)

        # Loggers, starting pods and stress workers are *greedy*: they share what the others leave.
        worker_nodes = np.repeat(np.arange(len(load.stress_workers)), load.stress_workers)
        greedy_nodes = np.concatenate([pods.node[writers], pods.node[starting], worker_nodes])
        logger_demand = self._logger_demand(load, writers, new_lines)
        start_demand = np.full(len(starting), self.costs.start_cores)
        greedy_demand = np.concatenate([logger_demand, start_demand, np.ones(len(worker_nodes))])

        greedy_cores = self.nodes.share_cpu(
            runtime_demand, app_demand, greedy_nodes, greedy_demand, self.costs
        )
        logger_cores = greedy_cores[: len(writers)]
        start_cores = greedy_cores[len(writers) : len(writers) + len(starting)]

        self._write_and_ship_logs(writers, new_lines, logger_cores)
        self._advance_pod_starts(starting, start_cores)
        self._advance_runtime_work(in_runtime, runtime_demand * self.nodes.runtime_share)

    def _app_demand(self, load: PlatformLoad, rows: PodRows, new_lines: Floats) -> Floats:
        """Return the (N,) cores that these pods need to run, to write their lines and to gossip."""
        costs = self.costs
        nodes = self.pods.node[rows]
        base_cores = np.where(self.nodes.is_full[nodes], costs.starved_pod_cores, costs.pod_cores)

        cores = base_cores + new_lines * costs.line_written_s
        if load.gossip_packets is not None:
            cores += load.gossip_packets[rows] * costs.message_s
        return sum_per_node(nodes, cores, len(self.nodes.names))

    def _logger_demand(self, load: PlatformLoad, rows: PodRows, new_lines: Floats) -> Floats:
        if not load.broker_up:
            return np.zeros(len(rows))
        waiting_lines = self.pods.backlog[rows] + new_lines
        return np.minimum(self.costs.logger_cores, waiting_lines * self.costs.line_shipped_s)

    def _write_and_ship_logs(self, rows: PodRows, new_lines: Floats, logger_cores: Floats) -> None:
        nodes = self.pods.node[rows]
        backlog = self.pods.backlog[rows]
        written = new_lines * self.nodes.app_share[nodes]
        shipped = np.minimum(logger_cores / self.costs.line_shipped_s, backlog + written)
        self.pods.backlog[rows] = backlog + (written - shipped)

        self.logger_cores = sum_per_node(nodes, logger_cores, len(self.nodes.names))
        self.lines.written += float(written.sum())
        self.lines.shipped_last_second = float(shipped.sum())
        self.lines.delivered += self.lines.shipped_last_second

    def _advance_pod_starts(self, rows: PodRows, cores: Floats) -> None:
        self.pods.start_work_s[rows] -= cores
        for row in rows[self.pods.start_work_s[rows] <= EPSILON]:
            self.pods.set_state(row, RUNNING)
            self._report_pod_change(row, "running")

    def _advance_runtime_work(self, rows: PodRows, cores: Floats) -> None:
        """Let each runtime work on all its pods at once, which share its (N,) cores evenly."""
        pods = self.pods
        pods.runtime_work_s[rows] -= share_fairly(cores, pods.node[rows], pods.runtime_work_s[rows])

        for row in rows[pods.runtime_work_s[rows] <= EPSILON]:
            if pods.state[row] == CREATING:
                pods.set_state(row, STARTING)
                self._report_pod_change(row, "started")
            elif pods.state[row] == STOPPING:
                self._begin_runtime_step(row, REMOVING, self.costs.remove_s)
                self._report_pod_change(row, "stopping")
            else:
                self._delete_pod(row)

    # The kubelets' reports and the controllers

    def _scale_deployment(self, wanted: int) -> None:
        """Add pods, or end the youngest ones, until the Deployment has the wanted number."""
        replicas = self.pods.rows_in_state(PENDING, CREATING, STARTING, RUNNING)
        if len(replicas) < wanted:
            self._create_pods(wanted - len(replicas))
        for row in replicas[wanted:]:
            self._terminate_pod(row)

    def _stop_evicted_pods(self, renewed_nodes: NDArray[np.int64]) -> None:
        """Stop the evicted pods on these nodes, whose kubelets have now learned of the eviction."""
        evicted = self.pods.rows_in_state(EVICTED)
        for row in evicted[np.isin(self.pods.node[evicted], renewed_nodes)]:
            self._terminate_pod(row)

    def _mark_ready(self, posted_nodes: NDArray[np.int64]) -> None:
        for node in posted_nodes[~self.nodes.ready[posted_nodes]]:
            self.nodes.ready[node] = True
            self._changes.append(ClusterChange("node", self.nodes.names[node], "True"))

    def _mark_not_ready(self, at_s: float) -> None:
        nodes = self.nodes
        is_silent = at_s - nodes.renewed_at_s > self.timers.grace_s
        for node in np.flatnonzero(nodes.ready & is_silent):
            nodes.ready[node] = False
            nodes.lost_at_s[node] = at_s
            self._changes.append(ClusterChange("node", nodes.names[node], "Unknown"))

    def _evict_pods(self, at_s: float) -> None:
        is_due = ~self.nodes.ready & (at_s - self.nodes.lost_at_s >= self.timers.toleration_s)
        if not is_due.any():
            return

        placed = self.pods.rows_in_state(CREATING, STARTING, RUNNING)
        evicted = placed[is_due[self.pods.node[placed]]]
        for row in evicted:
            self._report_pod_change(row, "evicting")
            if self.pods.state[row] == CREATING:
                self._terminate_pod(row)
            else:
                # The containers keep running until the kubelet learns of the eviction.
                self.pods.set_state(row, EVICTED)

        self.evictions += len(evicted)
        self._create_pods(len(evicted))

    def _schedule_pending_pods(self) -> None:
        """Put each pending pod on the Ready node with the fewest pods, not counting ending ones."""
        pending = self.pods.rows_in_state(PENDING)
        if not len(pending) or not self.nodes.ready.any():
            return

        placed = self.pods.rows_in_state(CREATING, STARTING, RUNNING)
        pod_counts = np.bincount(self.pods.node[placed], minlength=len(self.nodes.names))
        ready_nodes = np.flatnonzero(self.nodes.ready)
        emptiest_first = [(int(pod_counts[node]), int(node)) for node in ready_nodes]
        heapq.heapify(emptiest_first)

        for row in pending:
            pod_count, node = heapq.heappop(emptiest_first)
            heapq.heappush(emptiest_first, (pod_count + 1, node))

            self.pods.node[row] = node
            self.pods.start_work_s[row] = self.costs.start_s
            self._begin_runtime_step(row, CREATING, self.costs.create_s)
            self._report_pod_change(row, "scheduled")

    # The steps in a pod's life

    def _create_pods(self, count: int) -> None:
        for row in self.pods.add_pending(count):
            self._report_pod_change(row, "created")

    def _terminate_pod(self, row: int) -> None:
        """Begin to end a pod. One whose containers do not run yet has nothing to stop."""
        if self.pods.state[row] == PENDING:
            self._delete_pod(row)
        elif self.pods.state[row] == CREATING:
            self._begin_runtime_step(row, REMOVING, self.costs.remove_s)
        else:
            self._begin_runtime_step(row, STOPPING, self.costs.stop_s)

    def _begin_runtime_step(self, row: int, state: int, median_work_s: float) -> None:
        self.pods.set_state(row, state)
        self.pods.runtime_work_s[row] = median_work_s * self.rng.lognormal(0, POD_WORK_SPREAD)

    def _delete_pod(self, row: int) -> None:
        self._report_pod_change(row, "deleted")
        self.lines.gone_with_pod += float(self.pods.backlog[row])
        self.pods.backlog[row] = 0.0
        self.pods.set_state(row, FREE_ROW)
        self.pods.node[row] = NO_NODE

    def _report_pod_change(self, row: int, new_state: str) -> None:
        node = int(self.pods.node[row])
        node_name = "" if node == NO_NODE else self.nodes.names[node]
        number = int(self.pods.number[row])
        self._changes.append(ClusterChange("pod", node_name, new_state, number))
