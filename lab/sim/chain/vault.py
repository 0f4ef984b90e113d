"""Models two instances of Vault: which one leads, which is sealed, and how long a login takes.

The leader holds a lock in Consul through a session, which it renews after half its TTL. Consul ends
the session after twice the TTL without a renewal, or at once if gossip marks the session's node as
failed. After the lock delay, an instance takes the lock and restores all leases. If a storage error
interrupts that, the instance seals itself, by design.

For example, if the session ends at second 10, the lock is taken at 25, and a leader serves from 27.

Sources: vault physical/consul/consul.go@0052d02 (TTL and lock wait of 15 s); consul api/lock.go
renewSession, SessionTTLMultiplier and the lock delay; vault issues #2949 (a fail-over takes 32 to
33 s), #8155 (sealing on a storage error) and #10463 (flapping with serfHealth).
"""

from dataclasses import dataclass, field

import numpy as np

from lab.sim.chain.consul import ConsulServers
from lab.sim.chain.parameters import Costs

INSTANCE_NAMES = ("vault-0", "vault-1")
INSTANCES = range(len(INSTANCE_NAMES))
ACTIVE_CODE = 200
STANDBY_CODE = 429
SEALED_CODE = 503
"""/v1/sys/health returns these three statuses (vault http/sys_health.go)."""

SESSION_TTL_S = 15.0
SESSION_EXPIRY_S = 2 * SESSION_TTL_S
RENEW_EVERY_S = SESSION_TTL_S / 2
RENEW_TIMEOUT_MS = 1000 * RENEW_EVERY_S
"""A renewal is assumed to fail if it is not done when the next one is due."""
LOCK_DELAY_S = 15.0
LEASE_RESTORE_S = 2.0
"""The lab's Vault has few leases, so a fail-over takes little more than the lock delay."""

LOGIN_WRITES = 10
"""One login makes this many writes to Consul (lab/probes/vault.py)."""
LOGIN_TIMEOUT_MS = 10_000.0
STORAGE_TIMEOUT_MS = 10_000.0


@dataclass(slots=True)
class VaultModel:
    """Holds the state of Vault's instances, which are numbered as in `INSTANCE_NAMES`."""

    costs: Costs
    rng: np.random.Generator
    leader: int | None = 0  # This instance serves requests. During a fail-over there is none.
    successor: int | None = None  # This instance has taken the lock, and is restoring the leases.
    sealed: set[int] = field(default_factory=set)  # Nobody unseals these instances.
    renewed_at_s: float = 0.0  # The leader last renewed its session at this time.
    lock_free_from_s: float = 0.0
    restoring_until_s: float = 0.0

    def simulate_second(self, at_s: int, servers: ConsulServers, *, owner_failed: bool) -> int:
        """Simulate one second, and return the number of renewals that were written to Consul.

        `owner_failed` says that gossip has just marked the session's node as failed.
        """
        if self.leader is not None:
            has_renewed = self._keep_session(at_s, servers, owner_failed=owner_failed)
            return int(has_renewed)

        # A fail-over has two phases: the lock is free, and then a successor restores the leases.
        if self.successor is None:
            self._try_lock(at_s, servers)
        else:
            self._restore_leases(at_s, servers, self.successor)
        return 0

    def health_codes(self, at_s: float, servers: ConsulServers) -> list[int | None]:
        """Return the health status of each instance, or None for one that does not answer."""
        return [self._health_code(instance, at_s, servers) for instance in INSTANCES]

    def draw_login_ms(self, at_s: float, servers: ConsulServers) -> float | None:
        """Return the latency of a login, whose writes follow each other, or None if it fails."""
        took_ms = servers.draw_transaction_ms(at_s, self.costs.login_ms, LOGIN_WRITES)
        if took_ms is None or took_ms > LOGIN_TIMEOUT_MS or self.leader is None:
            return None
        return took_ms

    def _keep_session(self, at_s: int, servers: ConsulServers, *, owner_failed: bool) -> bool:
        """Let the leader renew its session if due, or lose it. Return whether it renewed."""
        session_age_s = at_s - self.renewed_at_s
        if owner_failed or session_age_s > SESSION_EXPIRY_S:
            self.leader = None
            self.lock_free_from_s = at_s + LOCK_DELAY_S
        elif session_age_s >= RENEW_EVERY_S and _write_succeeds(at_s, servers, RENEW_TIMEOUT_MS):
            self.renewed_at_s = at_s
            return True
        return False

    def _health_code(self, instance: int, at_s: float, servers: ConsulServers) -> int | None:
        if instance in self.sealed:
            return SEALED_CODE
        if servers.is_leaderless(at_s):
            return None
        return ACTIVE_CODE if instance == self.leader else STANDBY_CODE

    def _try_lock(self, at_s: int, servers: ConsulServers) -> None:
        if at_s < self.lock_free_from_s or servers.is_leaderless(at_s):
            return

        unsealed = [instance for instance in INSTANCES if instance not in self.sealed]
        if unsealed:
            self.successor = unsealed[int(self.rng.integers(len(unsealed)))]
            self.restoring_until_s = at_s + LEASE_RESTORE_S

    def _restore_leases(self, at_s: int, servers: ConsulServers, successor: int) -> None:
        """Let the successor work for a second, after which it may lead or have sealed itself."""
        if not _write_succeeds(at_s, servers, STORAGE_TIMEOUT_MS):
            self.sealed.add(successor)
            self.successor = None
        elif at_s >= self.restoring_until_s:
            self.leader = successor
            self.successor = None
            self.renewed_at_s = at_s


def _write_succeeds(at_s: int, servers: ConsulServers, timeout_ms: float) -> bool:
    write_ms = servers.draw_write_ms(at_s)
    return write_ms is not None and write_ms <= timeout_ms
