"""Models the lab's probe of deploys, which brings up a canary service every few seconds.

A deploy logs in at Vault, registers the canary in Consul's catalog, and polls the balancer until
the canary answers. That takes as long as consul-template waits before it updates the balancer, plus
the time since it last reached Consul. A deploy fails if a step finds no leader or is too slow.
On an idle platform it takes about 3 s, of which 2 s on average are consul-template's wait.

Sources: lab/probes/deploys.py (steps and times), manifests/core/balancer-config.yaml.
"""

from collections import Counter
from dataclasses import dataclass, field
from typing import Literal, NamedTuple, get_args

import numpy as np

from lab.sim.chain.balancer import TEMPLATE_DEADLINE_S, TEMPLATE_QUIET_S, BalancerModel
from lab.sim.chain.consul import ConsulServers
from lab.sim.chain.vault import LOGIN_WRITES, VaultModel

DeployStep = Literal["token", "register", "serve", "deregister", "revoke"]
DEPLOY_STEPS = get_args(DeployStep)
"""The probe counts the failures of each step. In the model, only the first three can fail."""
DEPLOY_INTERVAL_S = 4
"""The simulation runs a deploy this often (world.py)."""
DEPLOY_TIMEOUT_MS = 15_000.0
STEP_TIMEOUT_MS = 5_000.0
POLL_INTERVAL_MS = 250.0
WRITES_PER_DEPLOY = LOGIN_WRITES + 4
"""After the login, a deploy writes to Consul to register, to deregister, and twice to revoke.
services.py counts these writes as load on Consul."""


class DeployResult(NamedTuple):
    """Holds the time until the canary first answered, or else None and the reason."""

    took_ms: float | None
    reason: str = ""


@dataclass(slots=True)
class Deploys:
    """Simulates single deploys, and counts the failures by step."""

    rng: np.random.Generator
    failures_by_step: Counter[str] = field(default_factory=Counter)

    def simulate_deploy(
        self, at_s: int, vault: VaultModel, servers: ConsulServers, balancer: BalancerModel
    ) -> DeployResult:
        """Run one deploy. Its registration may wake the servers' blocking queries."""
        login_ms = vault.draw_login_ms(at_s, servers)
        if login_ms is None or login_ms > STEP_TIMEOUT_MS:
            return self._fail_at("token")

        register_ms = servers.draw_write_ms(at_s)
        if register_ms is None or register_ms > STEP_TIMEOUT_MS:
            return self._fail_at("register")
        servers.queries.note_deploy()

        template_ms = 1000 * float(self.rng.uniform(TEMPLATE_QUIET_S, TEMPLATE_DEADLINE_S))
        # consul-template is assumed to stay cut off from Consul for as long as it has been so far.
        template_staleness_ms = 1000 * max(0.0, at_s - balancer.template_answered_at_s)
        mean_poll_ms = POLL_INTERVAL_MS / 2
        took_ms = login_ms + register_ms + template_ms + template_staleness_ms + mean_poll_ms
        if took_ms > DEPLOY_TIMEOUT_MS:
            return self._fail_at("serve")
        return DeployResult(took_ms)

    def _fail_at(self, step: DeployStep) -> DeployResult:
        self.failures_by_step[step] += 1
        return DeployResult(None, f"failed at {step}: no answer, or too late")
