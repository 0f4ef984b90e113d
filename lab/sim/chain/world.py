"""Simulates an experiment, with the phases and faults that it has on containers, and writes a history for the same checkers."""

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any

import numpy as np

from lab.experiments.experiment import Experiment
from lab.history.history import Event
from lab.sim.chain.agents import SERVER_COUNT, PodAgents
from lab.sim.chain.consul import ConsulServers
from lab.sim.chain.latencies import Latencies
from lab.sim.chain.parameters import Costs, Timers, system_share_factor
from lab.sim.chain.plan import Scenario, arrivals_in_second
from lab.sim.chain.platform import ClusterChange, Platform, PlatformLoad
from lab.sim.chain.pods import CREATING, EVICTED, PENDING, REMOVING, RUNNING, STARTING, STOPPING
from lab.sim.chain.queries import create_queries
from lab.sim.chain.record import FIDELITY_NOTES, NOT_MODELLED_NOTE, UNFITTED_NOTE, EventCollector, record_run_end, record_run_start
from lab.sim.chain.rolling_update import RollingUpdater
from lab.sim.chain.services import Services, unless_timed_out

SAMPLED_NODES_MAX = 12
"""The history has the series of at most this many nodes: all at the lab's size, while thousands would make it too large."""
SAMPLED_NODES_MAX_THINNED = 5
"""With a thinned pool it has the series of only this many nodes, because they take up two thirds of a long history."""
POD_CHANGE_REASONS = {"created": "", "scheduled": "", "running": "", "evicting": "DeletionByTaintManager", "terminating": "", "deleted": ""}
"""Kubernetes reports these changes of pods, with these reasons."""
REQUESTS_CSV_HEADER = "at_s,profile,name,latency_ms,status,error"

BROKER_LATENCY_MS = 2.4
BROKER_LATENCY_SPREAD = 0.6
"""A metadata request has this median in ms and log-normal spread, as in a baseline run on containers. No link depends on it."""

ProgressCallback = Callable[[int, int], None]
"""The simulation calls this after each simulated second, with the number of that second and of the last one."""


@dataclass(frozen=True, slots=True)
class SimulationOutput:
    """Holds the result of a simulated run: the history's events, and the lines of the file of users' requests."""

    events: list[Event]
    requests: list[str]


def simulate(
    experiment: Experiment, costs: Costs, header: Mapping[str, Any] | None = None, on_progress: ProgressCallback | None = None
) -> SimulationOutput:
    """Simulate the experiment with its seed. The same experiment always gives the same outcome. `header` is for the history's opening.

    Raises:
        Refused: the simulator has no model of a fault.
    """
    world = Simulation(experiment, costs, header or {})
    for at_s in range(world.plan.end):
        world.simulate_second(at_s)
        if on_progress is not None:
            on_progress(at_s + 1, world.plan.end)
    return world.finish_run()


class Simulation:
    """Holds one simulated run. `simulate_second` simulates the next second."""

    def __init__(self, experiment: Experiment, costs: Costs, header: Mapping[str, Any]) -> None:
        rng = np.random.default_rng(experiment.seed)
        self.plan = plan = Scenario(experiment)
        shape = experiment.shape
        system_share = min(1.0, costs.system_share * system_share_factor(shape))
        lines_per_request = experiment.workload.lines_per_request
        self._costs = costs = replace(costs, lines_per_request=lines_per_request, system_share=system_share)
        lines_per_s = plan.requests_per_s * costs.lines_per_request
        self.platform = Platform(plan.pods, plan.nodes, shape.cap_multiple, costs, rng, lines_per_s)
        self.platform.evicts_pods = experiment.kubernetes.evict_pods
        self._uses_balancer = experiment.workload.through == "balancer"
        # With a shared service, pages go to the pods of Ready nodes on either route, so that stored experiments keep their results.
        self.platform.routes_by_consul = self._uses_balancer and bool(experiment.workload.own_services)
        self.platform.timers = Timers(
            grace_s=float(shape.node_grace_period_s),
            toleration_s=float(experiment.kubernetes.toleration_s),
        )
        self._updater = RollingUpdater(plan.pods)
        self.agents = PodAgents(plan.pods, plan.end - plan.outage, costs, rng)
        self._latencies = Latencies(costs, rng)
        watches = create_queries(experiment, plan, costs)
        self._services = Services(ConsulServers(plan.pods, len(self.agents.status), costs, rng, watches))
        self._rng = rng
        self._lines_before_pause = 0.0
        self._record = EventCollector()
        record_run_start(self._record, experiment, plan, self.platform, header)

    def simulate_second(self, at_s: int) -> None:
        """Simulate the second that starts at `at_s`, and take samples at its end."""
        up = self.plan.is_broker_up(at_s)
        self._advance_time_lapse(at_s)
        pages, burst_requests = self._request_counts(at_s)
        update = self.plan.rolling_update(at_s)
        pods_wanted, pod_to_end = (
            self._updater.next_scaling(at_s, self.platform, update.pause_s) if update else (self.plan.pods_wanted(at_s), None)
        )
        demand = PlatformLoad(
            pages=pages,
            burst_requests=burst_requests,
            broker_up=up,
            burners=tuple(self.plan.stress_workers_by_node(at_s)),
            frozen_kubelets=self.plan.frozen_kubelets(at_s),
            pods_wanted=pods_wanted,
            pod_to_end=pod_to_end,
            messages_per_s=self.agents.messages_per_s(self.platform),
        )
        changes = self.platform.simulate_second(float(at_s), demand)
        for change in changes:
            self._record_change(at_s, change)
        noted = self.agents.simulate_second(at_s, self.platform, changes)
        for moment_s, pod, state in noted:
            self._record.add(moment_s, "member_change", member=f"app-{pod}" if pod >= 0 else f"server-{SERVER_COUNT + pod}", state=state)
        self._services.simulate_second(at_s, [(pod, state) for _, pod, state in noted], changes)
        profile = "flood" if self.plan.is_flooding(at_s) else "steady"
        has_route = not self._uses_balancer or self._services.live_backends(self.platform) > 0
        self._latencies.send_requests(at_s, self.platform, profile, {"page": pages, "log": burst_requests}, has_route=has_route)
        self._record_samples(at_s + 1, sum(state == "alive" for _, _, state in noted), up=up)
        self._services.record_samples(self._record, at_s + 1, self._latencies, self.platform)

    def finish_run(self) -> SimulationOutput:
        """End the history."""
        record_run_end(self._record, self.plan, self.platform)
        events = self._record.sorted_events()
        opening = events[0]
        runs = len(opening["calibration"].get("runs", ()))
        fitted = f"Costs and latencies are fitted to {runs} runs on containers, or chosen where these runs do not show them."
        fidelity = [*FIDELITY_NOTES, fitted if runs else UNFITTED_NOTE, NOT_MODELLED_NOTE, *self.agents.caveats()]
        events[0] = replace(opening, fields={**opening.fields, "fidelity": fidelity})
        return SimulationOutput(events, [REQUESTS_CSV_HEADER, *self._latencies.requests])

    def _advance_time_lapse(self, at_s: int) -> None:
        """Write this second's part of the backlog, and record the steps that a run on containers records."""
        if (lapse := self.plan.time_lapse) is None:
            return
        since_s, written = at_s - self.plan.outage, self.platform.lines.written
        if since_s == math.floor(lapse.begin_s):
            self._lines_before_pause = written
            self._record.add(self.plan.outage + lapse.begin_s, "backlog", state="pause")
            self._record.add(self.plan.outage + lapse.rest_at_s, "backlog", state="rest")
        if since_s == math.floor(lapse.return_s):
            self._record.add(self.plan.outage + lapse.return_s, "backlog", state="end", written=round(written - self._lines_before_pause))
        self.platform.write_backlog(self.plan.backlog_lines(at_s))

    def _request_counts(self, at_s: int) -> tuple[int, int]:
        """Return the number of page requests and of the flood's requests in this second. Users start in the steady phase."""
        if at_s < self.plan.steady:
            return 0, 0
        burst_per_s = self.plan.burst_requests_per_s if self.plan.is_flooding(at_s) else 0
        return arrivals_in_second(self.plan.requests_per_s, at_s), arrivals_in_second(burst_per_s, at_s)

    def _record_change(self, at_s: int, change: ClusterChange) -> None:
        if change.kind == "node":
            self._record.add(at_s, "node", node=change.node, ready=change.what)
        elif (reason := POD_CHANGE_REASONS.get(change.what)) is not None:
            self._record.add(at_s, "pod", pod=f"app-{change.pod}", node=change.node, change=change.what, reason=reason)

    def _record_samples(self, at_s: int, joins: int, *, up: bool) -> None:
        self._record_broker_samples(at_s, up=up)
        self._record_cluster_samples(at_s, joins)
        backlog = self.platform.backlog_lines()
        shown = min(SAMPLED_NODES_MAX if self.agents.extrapolation is None else SAMPLED_NODES_MAX_THINNED, self.plan.nodes)
        for node in range(shown):
            self._record_node_samples(at_s, node, float(backlog[node]))
        if shown < self.plan.nodes:  # Link 1 compares the backlog of all nodes with what all of them ship.
            self._record.add_sample(at_s, "log_backlog_bytes", "other-nodes", float(backlog[shown:].sum()) * self._costs.line_bytes)
        for offset_s in (-0.5, 0.0):
            took_ms = self._latencies.agent_read_ms(self.platform)
            if took_ms is None:
                self._record.add_sample(at_s + offset_s, "agent_read_ms", "agents", None, "connection refused")
            else:
                took_ms += self._services.servers.extra_latency_ms()
                self._record.add_sample(at_s + offset_s, "agent_read_ms", "agents", unless_timed_out(took_ms))

    def _record_broker_samples(self, at_s: int, *, up: bool) -> None:
        for series, target, value in (
            ("kafka_answer_ms", "broker", BROKER_LATENCY_MS * float(self._rng.lognormal(0, BROKER_LATENCY_SPREAD))),
            ("kafka_end_offset", "logs", self.platform.lines.delivered),
            ("shipped_lines_per_s", "logs", self.platform.lines.shipped_now),
        ):
            self._record.add_sample(at_s, series, target, value if up else None, "timed out after 2 s")

    def _record_cluster_samples(self, at_s: int, joins: int) -> None:
        record, pods = self._record, self.platform.pods
        record.add_sample(at_s, "nodes_not_ready", "cluster", int((~self.platform.nodes.ready).sum()))
        record.add_sample(at_s, "pods_running", "lab", pods.count_in_state(RUNNING))
        record.add_sample(at_s, "pods_pending", "lab", pods.count_in_state(PENDING, CREATING, STARTING))
        record.add_sample(at_s, "pods_terminating", "lab", pods.count_in_state(EVICTED, STOPPING, REMOVING))
        record.add_sample(at_s, "evictions_total", "lab", self.platform.evictions)
        record.add_sample(at_s, "log_backlog_bytes_max", "pod-max", float(pods.backlog.max(initial=0.0)) * self._costs.line_bytes)
        for (series, target), value in self.agents.observer_samples(joins).items():
            record.add_sample(at_s, series, target, value)

    def _record_node_samples(self, at_s: int, node: int, backlog: float) -> None:
        record, platform, nodes, name = self._record, self.platform, self.platform.nodes, self.platform.nodes.names[node]
        record.add_sample(at_s, "lease_gap_s", name, at_s - nodes.renewed_at_s[node])
        record.add_sample(at_s, "log_backlog_bytes", name, backlog * self._costs.line_bytes)
        record.add_sample(at_s, "sidecar_cpu_cores", name, platform.logger_cores[node])
        if at_s % 2 == 0:
            record.add_sample(at_s, "node_throttled_ratio", name, nodes.throttled_ratios(self._costs)[node])
            record.add_sample(at_s, "node_cpu_cores", name, nodes.load[node] * nodes.cap_cores)
        if at_s % platform.timers.cri_every_s == 0:
            took_ms = self._latencies.cri_ms(platform, node)
            record.add_sample(at_s, "cri_latency_ms", name, None if took_ms > platform.timers.cri_timeout_ms else took_ms)
