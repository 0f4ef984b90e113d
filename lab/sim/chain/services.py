"""Connects Consul's servers with what depends on them: Vault, the load balancer and the deploys.

In the model, Vault and the balancer never lack CPU. They fail only through Consul, when changes of
pods and of the gossip pool keep its servers busy.
"""

from collections.abc import Sequence

import numpy as np

from lab.sim.chain.balancer import BalancerModel
from lab.sim.chain.consul import ConsulServers
from lab.sim.chain.deploys import DEPLOY_INTERVAL_S, WRITES_PER_DEPLOY, DeployResult, Deploys
from lab.sim.chain.lifecycle import PodTransition
from lab.sim.chain.observer import MemberChange
from lab.sim.chain.platform import Platform
from lab.sim.chain.pods import APP_STATES, EVICTED, RUNNING
from lab.sim.chain.vault import LOGIN_WRITES, VaultModel

LOGIN_EVERY_S = 3
"""The lab's probe logs in at Vault this often (lab/probes/vault.py)."""
CONSUL_PROBE_WRITES_PER_S = 1.0
"""The lab's probe of Consul writes this often (lab/probes/consul.py)."""
PROBE_WRITES_PER_S = (
    CONSUL_PROBE_WRITES_PER_S + LOGIN_WRITES / LOGIN_EVERY_S + WRITES_PER_DEPLOY / DEPLOY_INTERVAL_S
)
VAULT_SESSION_SERVER = 1
"""Vault's session ends if gossip marks this member, the second Consul server, as failed. The first
reports the changes, and never sees itself fail."""


class Services:
    """Advances Consul's servers and their clients together."""

    def __init__(self, servers: ConsulServers) -> None:
        self.servers = servers
        self.vault = VaultModel(servers.costs, servers.rng)
        self.balancer = BalancerModel(servers.catalog.passing_instances(0.0))
        self.deploys = Deploys(servers.rng)
        self._renewals_last_second = 0  # Vault wrote these to Consul.

    def simulate_second(
        self,
        at_s: int,
        member_changes: Sequence[MemberChange],
        pod_changes: Sequence[PodTransition],
    ) -> None:
        gossip_changes = [
            (change.pod, change.status) for change in member_changes if change.pod is not None
        ]
        client_writes = PROBE_WRITES_PER_S + self._renewals_last_second
        self.servers.simulate_second(at_s, gossip_changes, pod_changes, client_writes)

        failed_members = [change.member for change in member_changes if change.status == "failed"]
        self._renewals_last_second = self.vault.simulate_second(
            at_s, self.servers, owner_failed=VAULT_SESSION_SERVER in failed_members
        )
        self.balancer.simulate_second(at_s, self.servers)

    def simulate_deploy(self, at_s: int) -> DeployResult:
        return self.deploys.simulate_deploy(at_s, self.vault, self.servers, self.balancer)

    def count_live_backends(self, platform: Platform) -> int:
        """Return the number of the balancer's backends whose containers still serve."""
        if platform.routes_by_consul:
            # A pod serves until its containers get the signal to stop.
            rows = platform.pods.rows_in_state(*APP_STATES)
        else:
            # A pod serves until its kubelet learns of the eviction.
            rows = platform.pods.rows_in_state(RUNNING, EVICTED)
        numbers = platform.pods.number[rows]

        # The balancer's mask is indexed by pod number, and ends with the last pod it has heard of.
        known_pod_count = len(self.balancer.backends)
        is_answering = np.zeros(known_pod_count, bool)
        is_answering[numbers[numbers < known_pod_count]] = True
        return self.balancer.count_live_backends(is_answering)
