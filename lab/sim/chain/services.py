"""Models Consul's servers and what depends on them: Vault, the load balancer and deploys. They are sampled as the lab's probes do it."""

from collections.abc import Sequence

import numpy as np

from lab.sim.chain.balancer import BalancerModel
from lab.sim.chain.consul import ConsulServers
from lab.sim.chain.deploys import DEPLOY_INTERVAL_S, WRITES_PER_DEPLOY, Deploys
from lab.sim.chain.latencies import REQUEST_TIMEOUT_MS, Latencies
from lab.sim.chain.platform import ClusterChange, Platform
from lab.sim.chain.pods import EVICTED, RUNNING
from lab.sim.chain.record import EventCollector
from lab.sim.chain.vault import ACTIVE_CODE, INSTANCE_NAMES, LOGIN_WRITES, SEALED_CODE, VaultModel

PROBE_EVERY_S = 2
LOGIN_EVERY_S = 3
"""The lab probes Vault and the balancer, and logs in, at these intervals (lab/probes/vault.py, lb.py)."""
VAULT_SESSION_MEMBER = -2
"""Vault's session belongs to the second server's node, because the first server is the observer. Pods are numbered from 0, the servers
-3 to -1."""
PROBE_WRITES_PER_S = 1.0
"""The lab's probe makes this many writes per second (lab/probes/consul.py)."""


class Services:
    """Holds Consul's servers, Vault, the balancer and the deploys."""

    def __init__(self, servers: ConsulServers) -> None:
        """Start with the first Vault instance as the leader, and with a balancer that matches the catalog."""
        self.servers = servers
        self.vault = VaultModel(servers.costs, servers.rng)
        self.balancer = BalancerModel(servers.passing_instances(0.0))
        self.deploys = Deploys(servers.rng)
        self.writes = 0.0

    def simulate_second(self, at_s: int, noted: Sequence[tuple[int, str]], changes: Sequence[ClusterChange]) -> None:
        """Simulate one second, with the changes in the gossip pool and of pods."""
        usual = PROBE_WRITES_PER_S + LOGIN_WRITES / LOGIN_EVERY_S + WRITES_PER_DEPLOY / DEPLOY_INTERVAL_S
        self.servers.simulate_second(at_s, noted, changes, usual + self.writes)
        failed = any(member == VAULT_SESSION_MEMBER and state == "failed" for member, state in noted)
        self.writes = self.vault.simulate_second(at_s, self.servers, owner_failed=failed)
        self.balancer.simulate_second(at_s, self.servers)

    def record_samples(self, record: EventCollector, at_s: int, latencies: Latencies, platform: Platform) -> None:
        """Record what the probes measure in this second."""
        servers, live = self.servers, self.live_backends(platform)
        record.add_sample(at_s, "consul_read_ms", "servers", unless_timed_out(servers.read_ms(at_s)))
        record.add_sample(at_s, "consul_write_ms", "servers", unless_timed_out(servers.write_ms(at_s)))
        if at_s % PROBE_EVERY_S == 0:
            record.add_sample(at_s, "leader_changes", "servers", servers.leader_changes)
            for name, status in zip(INSTANCE_NAMES, self.vault.health_codes(at_s, servers), strict=True):
                readings = {"vault_health_code": status, "vault_sealed": status == SEALED_CODE, "vault_leader": status == ACTIVE_CODE}
                for series, value in readings.items():
                    record.add_sample(at_s, series, name, None if status is None else value, "timed out after 5 s")
            record.add_sample(at_s, "lb_config_age_s", "balancer", max(0.0, at_s - 1 - self.balancer.in_sync_at_s))
            record.add_sample(at_s, "lb_config_differs", "balancer", self.balancer.differs)
            record.add_sample(at_s, "lb_backends_live", "balancer", live)
            record.add_sample(at_s, "lb_rerenders", "balancer", self.balancer.renders)
        if at_s % LOGIN_EVERY_S == 0:
            instance = INSTANCE_NAMES[at_s // LOGIN_EVERY_S % len(INSTANCE_NAMES)]
            record.add_sample(at_s, "vault_login_ms", instance, self.vault.login_ms(at_s, servers))
        record.add_sample(at_s, "lb_answer_ms", "balancer", unless_timed_out(latencies.page_ms(platform)) if live else None)
        if at_s % DEPLOY_INTERVAL_S == 0:
            record.add_sample(at_s, "deploy_ms", "canary", *self.deploys.simulate_deploy(at_s, self.vault, servers, self.balancer))
            for step, count in self.deploys.failed.items():
                record.add_sample(at_s, "deploys_failed", step, count)

    def live_backends(self, platform: Platform) -> int:
        """Return the number of the balancer's backends that answer."""
        return self.balancer.count_live_backends(self._answering_pods(platform))

    def _answering_pods(self, platform: Platform) -> np.ndarray:
        """Return (K,) whether each pod that the balancer knows has containers that serve."""
        answering = np.zeros(len(self.balancer.loaded), bool)
        rows = platform.page_pod_rows() if platform.routes_by_consul else platform.pods.rows_in_state(RUNNING, EVICTED)
        numbers = platform.pods.number[rows]
        answering[numbers[numbers < len(answering)]] = True
        return answering


def unless_timed_out(took_ms: float | None) -> float | None:
    """Return the latency, or None if the probe would have timed out."""
    return None if took_ms is None or took_ms > REQUEST_TIMEOUT_MS else took_ms
