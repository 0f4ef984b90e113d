"""Models the Kubernetes cluster: its pods, their logs, and their competition for the nodes' CPU.

In each second, the pods write the log lines of their requests, and the nodes share out their CPU.
That decides how many lines each pod's *logger* (a sidecar) ships to Kafka, and how far the
container runtimes and kubelets get. Then the controllers react (controllers.py).

All state is in arrays, so that a second with 41,000 pods takes milliseconds. An (N,) array has an
entry for each node, and a (P,) array for each *row* of `Pods`, which holds one pod.
"""

from dataclasses import dataclass, field

import numpy as np

from lab.sim.chain.controllers import Controllers
from lab.sim.chain.lifecycle import NodeChange, PodLifecycle, PodStep
from lab.sim.chain.nodes import AppNodes
from lab.sim.chain.parameters import Costs, Timers
from lab.sim.chain.plan import LINES_PER_BURST_REQUEST
from lab.sim.chain.pods import APP_STATES, NO_NODE, RUNNING, RUNTIME_STATES, STARTING, PodRows, Pods
from lab.sim.chain.sharing import Floats, sum_per_node


@dataclass(frozen=True, slots=True)
class ClusterSetup:
    """Describes the cluster at the start of a run."""

    pods: int
    nodes: int
    cap_multiple: float  # A node's CPU limit, its *cap*, is this many times its use at the start.
    lines_per_s: float  # All pods together usually write this many log lines.
    timers: Timers = field(default_factory=Timers)
    evicts_pods: bool = True  # If False, the pods of a NotReady node stay on it.
    routes_by_consul: bool = False  # Users' requests go through a balancer that follows Consul.


@dataclass(frozen=True, slots=True)
class PlatformLoad:
    """Holds what acts on the platform from outside in one second."""

    pages: int = 0  # Users request this many pages, over all pods.
    burst_requests: int = 0  # These requests, the *log burst*, only make pods write lines.
    broker_up: bool = True
    stress_workers: tuple[int, ...] = ()  # A fault runs this many busy processes on each node.
    frozen_kubelets: int = 0  # The kubelets of this many nodes, from the first on, are frozen.
    pods_wanted: int | None = None  # None leaves the Deployment's replicas as they are.
    pod_to_end: int | None = None  # A rolling update ends the pod in this row.
    gossip_packets: Floats | None = None  # (P,) Each pod's Consul agent handles this many packets.


@dataclass(slots=True)
class LogLineCounts:
    """Counts the log lines of all pods. The model has fractions of lines."""

    written: float = 0.0
    delivered: float = 0.0
    shipped_last_second: float = 0.0


class Platform:
    """Holds all nodes and pods, and advances them by one second at a time.

    `logger_cores` has the (N,) CPU that each node's loggers used in the last second.
    """

    def __init__(self, setup: ClusterSetup, costs: Costs, rng: np.random.Generator) -> None:
        """Start with all pods running, spread evenly over the nodes."""
        self.costs = costs
        self.rng = rng
        self.timers = setup.timers
        self.routes_by_consul = setup.routes_by_consul
        self.nodes = AppNodes(setup.nodes, _cap_cores(setup, costs), setup.timers, rng)

        self.pods = Pods()
        rows = self.pods.add_pending(setup.pods)
        self.pods.node[rows] = np.arange(setup.pods) % setup.nodes
        self.pods.set_state(rows, RUNNING)

        self.lifecycle = PodLifecycle(self.pods, self.nodes.names, costs, rng)
        self.controllers = Controllers(
            self.nodes, self.pods, self.lifecycle, setup.timers, setup.evicts_pods
        )
        self.lines = LogLineCounts()
        self.logger_cores: Floats = np.zeros(setup.nodes)
        self._pages_so_far = 0

        # `serving_pod_rows` keeps its last result with the two inputs that it came from.
        self._cached_running = rows
        self._cached_ready = self.nodes.ready.copy()
        self._cached_serving = rows

    def simulate_second(self, at_s: float, load: PlatformLoad) -> list[PodStep | NodeChange]:
        """Simulate the second that starts at `at_s`, and return what changed in it."""
        self.lifecycle.changes = []
        if load.pod_to_end is not None:
            self.lifecycle.report(load.pod_to_end, "terminating")
            self.lifecycle.terminate(load.pod_to_end)
        if load.pods_wanted is not None:
            self.controllers.scale_deployment(load.pods_wanted)

        lines_by_row = self._route_requests(load)
        self._spend_cpu(load, lines_by_row)

        reports = self.nodes.run_kubelets(at_s, self.costs, self.rng, load.frozen_kubelets)
        self.controllers.simulate_second(at_s, reports)
        return self.lifecycle.changes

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
            return self.pods.rows_in_state(*APP_STATES)
        return self.serving_pod_rows()

    def write_backlog(self, lines: float) -> None:
        """Give the pods extra unshipped lines. That takes no CPU: the lab lifts the caps for it."""
        if not lines:
            return
        rows = self.page_pod_rows()
        if len(rows):
            self.pods.backlog_lines[rows] += lines / len(rows)
            self.lines.written += lines

    def backlog_lines(self) -> Floats:
        """Return the (N,) lines on each node that have not been shipped."""
        # `sum_per_node` takes no negative index, so the rows with NO_NODE (-1) go into an extra sum
        # at the front, which is then dropped.
        shifted_nodes = self.pods.node - NO_NODE
        return sum_per_node(shifted_nodes, self.pods.backlog_lines, 1 + len(self.nodes.names))[1:]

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
        writers = pods.rows_in_state(*APP_STATES)
        starting = pods.rows_in_state(STARTING)
        in_runtime = pods.rows_in_state(*RUNTIME_STATES)
        new_lines = lines_by_row[writers]

        # A runtime would do all its open work in this second, if the node's cap allowed it.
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
        part_ends = [len(writers), len(writers) + len(starting)]
        logger_cores, start_cores, _ = np.split(greedy_cores, part_ends)

        self._write_and_ship_logs(writers, new_lines, logger_cores)
        self.lifecycle.advance_starts(starting, start_cores)
        self.lifecycle.advance_runtimes(in_runtime, runtime_demand * self.nodes.runtime_share)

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
        """Return the cores with which each pod's logger would ship all its lines in this second."""
        if not load.broker_up:
            return np.zeros(len(rows))
        waiting_lines = self.pods.backlog_lines[rows] + new_lines
        return np.minimum(self.costs.logger_cores, waiting_lines * self.costs.line_shipped_s)

    def _write_and_ship_logs(self, rows: PodRows, new_lines: Floats, logger_cores: Floats) -> None:
        """Let each pod write and ship as many lines as its CPU allows, and keep the difference."""
        nodes = self.pods.node[rows]
        backlog = self.pods.backlog_lines[rows]
        written = new_lines * self.nodes.app_share[nodes]
        shipped = np.minimum(logger_cores / self.costs.line_shipped_s, backlog + written)
        self.pods.backlog_lines[rows] = backlog + (written - shipped)

        self.logger_cores = sum_per_node(nodes, logger_cores, len(self.nodes.names))
        self.lines.written += float(written.sum())
        self.lines.shipped_last_second = float(shipped.sum())
        self.lines.delivered += self.lines.shipped_last_second


def _cap_cores(setup: ClusterSetup, costs: Costs) -> float:
    """Return a node's CPU limit, which the lab sets to a multiple of its use after the start."""
    logging_cores = setup.lines_per_s * (costs.line_written_s + costs.line_shipped_s)
    all_pods_cores = costs.pod_cores * setup.pods + logging_cores
    at_rest_cores = costs.system_cores + all_pods_cores / setup.nodes
    return setup.cap_multiple * costs.calibration_excess * at_rest_cores
