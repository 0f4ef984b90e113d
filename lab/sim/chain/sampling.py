"""Takes the samples of a simulated run, with the same series as the lab's probes on containers.

A *sample* is the value of a *series* for a *target* at one moment, such as 1.3 for "lease_gap_s" of
a node at second 42. The target is a node, a service, or a fixed word such as "lab" or "pod-max". If
the probe would have got no answer, the value is None, with a reason.

Latencies are drawn from the run's one random generator. So if the order of the samples changes, a
seed gives another history.
"""

from dataclasses import dataclass

import numpy as np

from lab.sim.chain.agents import PodAgents
from lab.sim.chain.deploys import DEPLOY_STEPS, DeployResult
from lab.sim.chain.latencies import REQUEST_TIMEOUT_MS, Latencies
from lab.sim.chain.observer import SERVER_COUNT
from lab.sim.chain.platform import Platform
from lab.sim.chain.pods import CREATING, EVICTED, PENDING, REMOVING, RUNNING, STARTING, STOPPING
from lab.sim.chain.record import EventCollector, timeout_reason
from lab.sim.chain.services import LOGIN_EVERY_S, Services
from lab.sim.chain.stand_in import StandIn
from lab.sim.chain.vault import ACTIVE_CODE, INSTANCE_NAMES, SEALED_CODE

SAMPLED_NODES_MAX = 12
"""This many nodes are sampled: all at the lab's size, while thousands would bloat the history."""
SAMPLED_NODES_MAX_THINNED = 5
"""Runs too large to simulate every agent sample fewer, since nodes make two thirds of a history."""
SLOW_PROBES_EVERY_S = 2
"""The nodes' CPU, leader changes, Vault's health and the balancer are sampled this often."""
BROKER_TIMEOUT_S = 2
VAULT_HEALTH_TIMEOUT_S = 5
BROKER_LATENCY_MS = 2.4
BROKER_LATENCY_SPREAD = 0.6
"""A request for the broker's metadata had this median and log-normal spread in a baseline run on
containers. No verdict on a step of the cascade depends on it."""


@dataclass(frozen=True, slots=True)
class Sampler:
    """Reads the models of one run, and adds the samples to its events."""

    events: EventCollector
    platform: Platform
    agents: PodAgents
    stand_in: StandIn | None
    services: Services
    latencies: Latencies
    rng: np.random.Generator

    def take_samples(self, at_s: int, *, is_broker_up: bool) -> None:
        """Take the samples that are due at `at_s`, the end of the second just simulated."""
        self._sample_broker(at_s, is_up=is_broker_up)
        self._sample_cluster(at_s)
        self._sample_stand_in(at_s)
        self._sample_gossip(at_s)
        self._sample_nodes(at_s)
        self._sample_agent_read(at_s - 0.5)  # Reads are sampled twice a second.
        self._sample_agent_read(float(at_s))

        self._sample_consul(at_s)
        live_backends = self.services.count_live_backends(self.platform)
        if at_s % SLOW_PROBES_EVERY_S == 0:
            leader_changes = self.services.servers.leader_changes
            self.events.add_sample(at_s, "leader_changes", "servers", leader_changes)
            self._sample_vault_health(at_s)
            self._sample_balancer_config(at_s, live_backends)
        if at_s % LOGIN_EVERY_S == 0:
            self._sample_login(at_s)
        self._sample_balancer_answer(at_s, live_backends)

    def record_deploy(self, at_s: int, result: DeployResult) -> None:
        self.events.add_sample(at_s, "deploy_ms", "canary", result.took_ms, result.reason)
        failures_by_step = self.services.deploys.failures_by_step
        for step in DEPLOY_STEPS:
            self.events.add_sample(at_s, "deploys_failed", step, failures_by_step[step])

    def _sample_broker(self, at_s: int, *, is_up: bool) -> None:
        # This is drawn during an outage too. Skipping it would shift all later draws.
        answer_ms = BROKER_LATENCY_MS * float(self.rng.lognormal(0, BROKER_LATENCY_SPREAD))
        lines = self.platform.lines
        samples = (
            ("kafka_answer_ms", "broker", answer_ms),
            ("kafka_end_offset", "logs", lines.delivered),
            ("shipped_lines_per_s", "logs", lines.shipped_last_second),
        )
        for series, target, value in samples:
            answer = value if is_up else None
            self.events.add_sample(at_s, series, target, answer, timeout_reason(BROKER_TIMEOUT_S))

    def _sample_cluster(self, at_s: int) -> None:
        platform = self.platform
        pods = platform.pods
        backlog_bytes_max = float(pods.backlog_lines.max(initial=0.0)) * platform.costs.line_bytes

        add = self.events.add_sample
        add(at_s, "nodes_not_ready", "cluster", int((~platform.nodes.ready).sum()))
        add(at_s, "pods_running", "lab", pods.count_in_state(RUNNING))
        add(at_s, "pods_pending", "lab", pods.count_in_state(PENDING, CREATING, STARTING))
        add(at_s, "pods_terminating", "lab", pods.count_in_state(EVICTED, STOPPING, REMOVING))
        add(at_s, "evictions_total", "lab", platform.controllers.evictions)
        add(at_s, "log_backlog_bytes_max", "pod-max", backlog_bytes_max)

    def _sample_gossip(self, at_s: int) -> None:
        counts = self.agents.pool_samples()
        if self.stand_in:
            counts["members_alive"] += self.stand_in.server.alive_count
            counts["members_failed"] += self.stand_in.server.failed_count
            counts["gossip_phantoms"] += self.stand_in.count_phantoms()

        for series, value in counts.items():
            self.events.add_sample(at_s, series, "pool", value)
        health_score = self.agents.observer.health_score()
        self.events.add_sample(at_s, "memberlist_health_score", "server", health_score)

    def _sample_stand_in(self, at_s: int) -> None:
        stand_in = self.stand_in
        if stand_in is None:
            return

        add = self.events.add_sample
        add(at_s, "stand_in_members_total", "pool", stand_in.came)
        add(at_s, "stand_in_members_alive", "pool", stand_in.came - stand_in.died)
        add(at_s, "gossip_deaths_dropped", "servers", SERVER_COUNT * stand_in.server.deaths_dropped)
        for node, name in enumerate(self.platform.nodes.names[: self._sampled_nodes_max]):
            add(at_s, "gossip_deaths_dropped", name, round(stand_in.deaths_dropped_by_node[node]))

    @property
    def _sampled_nodes_max(self) -> int:
        return SAMPLED_NODES_MAX_THINNED if self.agents.is_thinned else SAMPLED_NODES_MAX

    def _sample_nodes(self, at_s: int) -> None:
        sampled_max = self._sampled_nodes_max
        line_bytes = self.platform.costs.line_bytes

        backlog_lines = self.platform.backlog_lines_by_node()
        for node, lines in enumerate(backlog_lines[:sampled_max]):
            self._sample_node(at_s, node, float(lines) * line_bytes)

        # A checker compares the backlog of all nodes with what all ship, so none may be missing.
        if len(backlog_lines) > sampled_max:
            other_bytes = float(backlog_lines[sampled_max:].sum()) * line_bytes
            self.events.add_sample(at_s, "log_backlog_bytes", "other-nodes", other_bytes)

    def _sample_node(self, at_s: int, node: int, backlog_bytes: float) -> None:
        platform = self.platform
        nodes = platform.nodes
        name = nodes.names[node]

        add = self.events.add_sample
        add(at_s, "lease_gap_s", name, at_s - nodes.renewed_at_s[node])
        add(at_s, "log_backlog_bytes", name, backlog_bytes)
        add(at_s, "sidecar_cpu_cores", name, platform.logger_cores[node])
        if at_s % SLOW_PROBES_EVERY_S == 0:
            add(at_s, "node_throttled_ratio", name, nodes.throttled_ratios(platform.costs)[node])
            add(at_s, "node_cpu_cores", name, nodes.load[node] * nodes.cap_cores)
        if at_s % platform.timers.cri_every_s == 0:
            cri_ms = self.latencies.draw_cri_ms(node)
            add(at_s, "cri_latency_ms", name, _if_in_time(cri_ms, platform.timers.cri_timeout_ms))

    def _sample_agent_read(self, at_s: float) -> None:
        agent_ms = self.latencies.draw_agent_read_ms()
        if agent_ms is None:
            self.events.add_sample(at_s, "agent_read_ms", "agents", None, "connection refused")
            return

        read_ms = agent_ms + self.services.servers.extra_latency_ms()
        self.events.add_sample(at_s, "agent_read_ms", "agents", _if_in_time(read_ms))

    def _sample_consul(self, at_s: int) -> None:
        servers = self.services.servers
        add = self.events.add_sample
        add(at_s, "consul_read_ms", "servers", _if_in_time(servers.draw_read_ms(at_s)))
        add(at_s, "consul_write_ms", "servers", _if_in_time(servers.draw_write_ms(at_s)))

    def _sample_vault_health(self, at_s: int) -> None:
        codes = self.services.vault.health_codes(at_s, self.services.servers)
        reason = timeout_reason(VAULT_HEALTH_TIMEOUT_S)
        for instance, code in zip(INSTANCE_NAMES, codes, strict=True):
            values = {
                "vault_health_code": code,
                "vault_sealed": code == SEALED_CODE,
                "vault_leader": code == ACTIVE_CODE,
            }
            for series, value in values.items():
                answer = None if code is None else value
                self.events.add_sample(at_s, series, instance, answer, reason)

    def _sample_login(self, at_s: int) -> None:
        # The probe asks the two instances in turn.
        login_number = at_s // LOGIN_EVERY_S
        instance = INSTANCE_NAMES[login_number % len(INSTANCE_NAMES)]
        login_ms = self.services.vault.draw_login_ms(at_s, self.services.servers)
        self.events.add_sample(at_s, "vault_login_ms", instance, login_ms)

    def _sample_balancer_config(self, at_s: int, live_backends: int) -> None:
        balancer = self.services.balancer
        last_simulated_s = at_s - 1  # The balancer notes the start of a second, not its end.
        age_s = max(0.0, last_simulated_s - balancer.in_sync_at_s)

        add = self.events.add_sample
        add(at_s, "lb_config_age_s", "balancer", age_s)
        add(at_s, "lb_config_differs", "balancer", balancer.differences)
        add(at_s, "lb_backends_live", "balancer", live_backends)
        add(at_s, "lb_rerenders", "balancer", balancer.renders)

    def _sample_balancer_answer(self, at_s: int, live_backends: int) -> None:
        page_ms = self.latencies.draw_page_ms() if live_backends else None
        self.events.add_sample(at_s, "lb_answer_ms", "balancer", _if_in_time(page_ms))


def _if_in_time(took_ms: float | None, timeout_ms: float = REQUEST_TIMEOUT_MS) -> float | None:
    """Return the latency, or None if the probe would have given up before the answer."""
    if took_ms is None or took_ms > timeout_ms:
        return None
    return took_ms
