"""Models the deploys, which go through Vault, Consul's catalog and the balancer every few seconds.

Time until the first answer = login + write to the catalog + wait of the balancer's template (1 s to 3 s) + half a poll, plus the time for
which the template could not reach Consul. A deploy fails if a step finds no leader or takes too long, or if its instance is not served
after 15 s.

Sources: lab/probes/deploys.py (steps, 4 s, 15 s, poll 0.25 s), manifests/core/balancer-config.yaml.
"""

from dataclasses import dataclass, field

import numpy as np

from lab.sim.chain.balancer import TEMPLATE_WAIT_S_MAX, TEMPLATE_WAIT_S_MIN, BalancerModel
from lab.sim.chain.consul import ConsulServers
from lab.sim.chain.vault import LOGIN_WRITES, VaultModel

DEPLOY_STEPS = ("token", "register", "serve", "deregister", "revoke")
DEPLOY_INTERVAL_S = 4
DEPLOY_TIMEOUT_MS = 15_000.0
STEP_TIMEOUT_MS = 5_000.0
POLL_INTERVAL_MS = 250.0
WRITES_PER_DEPLOY = LOGIN_WRITES + 4
"""A deploy makes this many writes to Consul: the login, register, deregister, and two to revoke (lab/probes/deploys.py)."""


@dataclass(slots=True)
class Deploys:
    """Runs one deploy after the other, and counts the failures by step."""

    rng: np.random.Generator
    failed: dict[str, int] = field(default_factory=lambda: dict.fromkeys(DEPLOY_STEPS, 0))

    def simulate_deploy(self, at_s: int, vault: VaultModel, servers: ConsulServers, balancer: BalancerModel) -> tuple[float | None, str]:
        """Simulate one deploy. Return the milliseconds until its first answer, or None and the reason."""
        login_ms = vault.login_ms(at_s, servers)
        if login_ms is None or login_ms > STEP_TIMEOUT_MS:
            return self._count_failure("token")
        write_ms = servers.write_ms(at_s)
        if write_ms is None or write_ms > STEP_TIMEOUT_MS:
            return self._count_failure("register")
        servers.watches.note_deploy()
        quiet_ms = 1000 * float(self.rng.uniform(TEMPLATE_WAIT_S_MIN, TEMPLATE_WAIT_S_MAX))
        stale_ms = 1000 * max(0.0, at_s - balancer.reached_s)
        took_ms = login_ms + write_ms + quiet_ms + stale_ms + POLL_INTERVAL_MS / 2
        return (took_ms, "") if took_ms <= DEPLOY_TIMEOUT_MS else self._count_failure("serve")

    def _count_failure(self, step: str) -> tuple[None, str]:
        self.failed[step] += 1
        return None, f"failed at {step}: no answer, or too late"
