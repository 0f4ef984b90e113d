"""Connects Consul's servers with what depends on them: Vault, the load balancer and the deploys.

In the model, Vault and the balancer never lack CPU. They fail only through Consul, when changes of
pods and of the gossip pool keep its servers busy.
"""

from collections.abc import Sequence

import numpy as np

from lab.sim.chain.balancer import BalancerModel
from lab.sim.chain.consul import ConsulServers
from lab.sim.chain.deploys import DEPLOY_INTERVAL_S, WRITES_PER_DEPLOY, Deploys
from lab.sim.chain.lifecycle import PodStep
from lab.sim.chain.observer import MemberChange
from lab.sim.chain.platform import Platform
from lab.sim.chain.pods import EVICTED, RUNNING
from lab.sim.chain.vault import LOGIN_WRITES, VaultModel

LOGIN_EVERY_S = 3
"""The lab's probe logs in at Vault this often (lab/probes/vault.py)."""
PROBE_WRITES_PER_S = 1.0 + LOGIN_WRITES / LOGIN_EVERY_S + WRITES_PER_DEPLOY / DEPLOY_INTERVAL_S
"""The lab's probes write to Consul once a second (lab/probes/consul.py), log in, and deploy."""
VAULT_SESSION_OWNER = -2
"""Vault's session ends if gossip marks this Consul server as failed. In a `MemberChange`, the three
servers have the numbers -3 to -1. The first reports the changes, and never sees itself fail, so the
session belongs to the second."""


class Services:
    """Advances Consul's servers and their clients together."""

    def __init__(self, servers: ConsulServers) -> None:
        self.servers = servers
        self.vault = VaultModel(servers.costs, servers.rng)
        self.balancer = BalancerModel(servers.catalog.passing_instances(0.0))
        self.deploys = Deploys(servers.rng)
        self._vault_writes = 0

    def simulate_second(
        self,
        at_s: int,
        member_changes: Sequence[MemberChange],
        pod_steps: Sequence[PodStep],
    ) -> None:
        """Simulate one second of the servers, and then of their clients."""
        gossip_changes = [(change.pod, change.state) for change in member_changes]
        client_writes = PROBE_WRITES_PER_S + self._vault_writes  # Vault made these a second ago.
        self.servers.simulate_second(at_s, gossip_changes, pod_steps, client_writes)

        has_failed = (VAULT_SESSION_OWNER, "failed") in gossip_changes
        self._vault_writes = self.vault.simulate_second(at_s, self.servers, owner_failed=has_failed)
        self.balancer.simulate_second(at_s, self.servers)

    def count_live_backends(self, platform: Platform) -> int:
        """Return the number of the balancer's backends whose containers still serve."""
        if platform.routes_by_consul:
            rows = platform.page_pod_rows()
        else:
            rows = platform.pods.rows_in_state(RUNNING, EVICTED)
        numbers = platform.pods.number[rows]

        # The balancer's mask is indexed by pod number, and ends with the last pod it has heard of.
        known_pods = len(self.balancer.backends)
        is_answering = np.zeros(known_pods, bool)
        is_answering[numbers[numbers < known_pods]] = True
        return self.balancer.count_live_backends(is_answering)
