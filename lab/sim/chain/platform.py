"""Models the Kubernetes cluster: its pods, their logs, and their competition for the nodes' CPU.

In each second, the pods write the log lines of their requests, and the nodes share out their CPU.
That decides how many lines each pod's *logger* (a sidecar) ships to Kafka, and how far the
container runtimes and kubelets get. Then the controllers react (controllers.py).

All state is in arrays, so that a second with 41,000 pods takes milliseconds. An (N,) array has an
entry for each node, and a (P,) array for each *row* of `Pods`, which holds one pod. Since
a step takes one second, work of 0.2 core seconds is the same as a demand of 0.2 cores.
"""

from dataclasses import dataclass, field
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from lab.sim.chain.controllers import Controllers
from lab.sim.chain.lifecycle import NodeChange, PodLifecycle, PodTransition
from lab.sim.chain.nodes import AppNodes
from lab.sim.chain.parameters import Costs, Timers
from lab.sim.chain.plan import LINES_PER_BURST_REQUEST
from lab.sim.chain.pods import (
    AGENT_STATES,
    APP_STATES,
    NO_NODE,
    RUNNING,
    RUNTIME_STATES,
    STARTING,
    PodRows,
    Pods,
)
from lab.sim.chain.sharing import Floats, satisfied_ratio, sum_per_node


@dataclass(frozen=True, slots=True)
class ClusterSetup:
    """Describes the cluster at the start of a run."""

    pods: int
    nodes: int
    cap_multiple: float  # A node's CPU limit, its *cap*, is this many times its use at the start.
    lines_per_s: float  # All pods together usually write this many log lines.
    timers: Timers = field(default_factory=Timers)
    pinned_period_s: float | None = None  # The cap has this period, if each node has one core.
    evicts_pods: bool = True  # If False, the pods of a NotReady node stay on it.
    max_skew: int | None = None  # A node takes at most this many pods more than the emptiest one.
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
    agent_demand_cores: float = 0.0  # Each agent needs this for the members of a stand-in.


@dataclass(slots=True)
class LogLineCounts:
    """Counts the log lines of all pods. The model has fractions of lines."""

    written: float = 0.0
    delivered: float = 0.0
    shipped_last_second: float = 0.0


class _Consumers(NamedTuple):
    """Lists containers that ask for CPU, with the node and the demand of each."""

    nodes: NDArray[np.int64]
    demand_cores: Floats


class Platform:
    """Holds all nodes and pods, and advances them by one second at a time.

    `logger_cores` has the (N,) CPU that each node's loggers used in the last second, and
    `unserved_agents` the (N,) agents whose demand was not met. Half of a demand counts 0.5.
    """

    def __init__(self, setup: ClusterSetup, costs: Costs, rng: np.random.Generator) -> None:
        """Start with all pods running, spread evenly over the nodes."""
        self.costs = costs
        self.rng = rng
        self.timers = setup.timers
        self.routes_by_consul = setup.routes_by_consul
        cap_cores = _cap_cores(setup, costs)
        self.nodes = AppNodes(setup.nodes, cap_cores, setup.timers, rng, setup.pinned_period_s)

        self.pods = Pods()
        rows = self.pods.add_pending(setup.pods)
        self.pods.node[rows] = np.arange(setup.pods) % setup.nodes
        self.pods.set_state(rows, RUNNING)

        self.lifecycle = PodLifecycle(self.pods, self.nodes.names, costs, rng)
        self.controllers = Controllers(
            self.nodes, self.pods, self.lifecycle, setup.timers, setup.evicts_pods, setup.max_skew
        )
        self.lines = LogLineCounts()
        self.logger_cores: Floats = np.zeros(setup.nodes)
        self.unserved_agents: Floats = np.zeros(setup.nodes)
        self._pages_so_far = 0

    def simulate_second(self, at_s: float, load: PlatformLoad) -> list[PodTransition | NodeChange]:
        """Simulate the second that starts at `at_s`, and return what changed in it."""
        if load.pod_to_end is not None:
            self.lifecycle.end_for_update(load.pod_to_end)
        if load.pods_wanted is not None:
            self.controllers.scale_deployment(load.pods_wanted)

        lines_by_row = self._route_requests(load)
        self._spend_cpu(load, lines_by_row)

        reports = self.nodes.run_kubelets(at_s, self.costs, self.rng, load.frozen_kubelets)
        self.controllers.simulate_second(at_s, reports)
        return self.lifecycle.take_changes()

    def nodeport_pod_rows(self) -> PodRows:
        """Return the rows of the pods behind a NodePort: those that run on Ready nodes."""
        running = self.pods.rows_in_state(RUNNING)
        if self.nodes.ready.all():
            return running
        return running[self.nodes.ready[self.pods.node[running]]]

    def page_pod_rows(self) -> PodRows:
        """Return the rows of the pods that get users' pages, through the balancer or a NodePort."""
        if self.routes_by_consul:
            # The balancer uses a pod until its containers stop, even if its node is NotReady.
            return self.pods.rows_in_state(*APP_STATES)
        return self.nodeport_pod_rows()

    def write_backlog(self, lines: float, flooded_nodes: int | None = None) -> None:
        """Give the pods extra unshipped lines. That takes no CPU: the lab lifts the caps for it.

        With `flooded_nodes`, that many nodes from the first on share the lines equally.
        """
        if not lines:
            return
        rows = self.page_pod_rows()
        if flooded_nodes is not None:
            rows = rows[self.pods.node[rows] < flooded_nodes]
            nodes = self.pods.node[rows]
            shares = 1 / (flooded_nodes * np.bincount(nodes)[nodes])
            self.pods.backlog_lines[rows] += lines * shares
            self.lines.written += lines * float(shares.sum())
        elif len(rows):
            self.pods.backlog_lines[rows] += lines / len(rows)
            self.lines.written += lines

    def backlog_lines_by_node(self) -> Floats:
        has_node = self.pods.node != NO_NODE
        lines = self.pods.backlog_lines[has_node]
        return sum_per_node(self.pods.node[has_node], lines, len(self.nodes.names))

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
        rows = self.nodeport_pod_rows()
        if len(rows):
            receivers = self.rng.integers(0, len(rows), load.burst_requests)
            lines[rows] += LINES_PER_BURST_REQUEST * np.bincount(receivers, minlength=len(rows))
        return lines

    def _spend_cpu(self, load: PlatformLoad, lines_by_row: Floats) -> None:
        pods = self.pods
        writers = pods.rows_in_state(*APP_STATES)  # Their apps run.
        starting = pods.rows_in_state(STARTING)
        in_runtime = pods.rows_in_state(*RUNTIME_STATES)  # They are being created or removed.
        new_lines = lines_by_row[writers]

        runtime_demand = self._runtime_demand(in_runtime)
        agents = self._busy_agents(load)
        logger_cores, start_cores, _, agent_cores = self._share_cpu(
            runtime_demand,
            self._app_demand(load, writers, new_lines),
            _Consumers(pods.node[writers], self._logger_demand(load, writers, new_lines)),
            _Consumers(pods.node[starting], np.full(len(starting), self.costs.start_cores)),
            _stress_workers(load),
            agents,
        )

        unserved = 1 - satisfied_ratio(agent_cores, agents.demand_cores)
        self.unserved_agents = sum_per_node(agents.nodes, unserved, len(self.nodes.names))
        self._write_and_ship_logs(writers, new_lines, logger_cores)
        self.lifecycle.advance_starts(starting, start_cores)
        runtime_cores = runtime_demand * self.nodes.runtime_satisfied_ratio
        self.lifecycle.advance_runtimes(in_runtime, runtime_cores)

    def _share_cpu(
        self, runtime_demand: Floats, app_demand: Floats, *greedy: _Consumers
    ) -> list[Floats]:
        """Return the cores of each `greedy` group. These share what runtime and apps leave."""
        nodes = np.concatenate([group.nodes for group in greedy])
        demand = np.concatenate([group.demand_cores for group in greedy])
        cores = self.nodes.share_cpu(runtime_demand, app_demand, nodes, demand, self.costs)

        group_ends = np.cumsum([len(group.nodes) for group in greedy])
        return np.split(cores, group_ends[:-1])

    def _busy_agents(self, load: PlatformLoad) -> _Consumers:
        rows = self.pods.rows_in_state(*AGENT_STATES)
        if not load.agent_demand_cores:
            rows = rows[:0]  # Idle agents would only slow down a simulation with many pods.
        return _Consumers(self.pods.node[rows], np.full(len(rows), load.agent_demand_cores))

    def _runtime_demand(self, rows: PodRows) -> Floats:
        """Return the (N,) cores that would finish all work on these pods at once, up to the cap."""
        work_core_s = self.pods.runtime_work_core_s[rows]
        cores = sum_per_node(self.pods.node[rows], work_core_s, len(self.nodes.names))
        return np.minimum(self.nodes.cap_cores, cores)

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
        written = new_lines * self.nodes.app_satisfied_ratio[nodes]
        shipped = np.minimum(logger_cores / self.costs.line_shipped_s, backlog + written)
        self.pods.backlog_lines[rows] = backlog + (written - shipped)

        self.logger_cores = sum_per_node(nodes, logger_cores, len(self.nodes.names))
        self.lines.written += float(written.sum())
        self.lines.shipped_last_second = float(shipped.sum())
        self.lines.delivered += self.lines.shipped_last_second


def _stress_workers(load: PlatformLoad) -> _Consumers:
    """Return a fault's busy processes, each of which wants a whole core."""
    nodes = np.repeat(np.arange(len(load.stress_workers)), load.stress_workers)
    return _Consumers(nodes, np.ones(len(nodes)))


def _cap_cores(setup: ClusterSetup, costs: Costs) -> float:
    """Return a node's CPU limit, which the lab sets to a multiple of its use after the start.

    That use is `calibration_excess` times the use at rest, because the pods have just started.
    """
    core_s_per_line = costs.line_written_s + costs.line_shipped_s
    logging_cores = setup.lines_per_s * core_s_per_line
    all_pods_cores = costs.pod_cores * setup.pods + logging_cores
    at_rest_cores = costs.system_cores + all_pods_cores / setup.nodes
    return setup.cap_multiple * costs.calibration_excess * at_rest_cores
