"""Models two instances of Vault: which one leads, which is sealed, and how long a login takes.

The leader holds a lock in Consul through a session, which it renews after half its TTL. Consul ends
the session after twice the TTL without a renewal, or at once if gossip marks the session's node as
failed. After the lock delay, an instance takes the lock and restores all leases. If a storage error
interrupts that, the instance seals itself, by design.

Sources: vault physical/consul/consul.go@0052d02 (TTL and lock wait of 15 s); consul api/lock.go
renewSession, SessionTTLMultiplier and the lock delay; vault issues #2949 (a fail-over takes 32 to
33 s), #8155 (sealing on a storage error) and #10463 (flapping with serfHealth).
"""

from dataclasses import dataclass, field

import numpy as np

from lab.sim.chain.consul import ConsulServers
from lab.sim.chain.parameters import Costs

INSTANCE_NAMES = ("vault-0", "vault-1")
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


@dataclass(slots=True)
class VaultModel:
    """Holds the state of Vault's instances, which are numbered as in `INSTANCE_NAMES`.

    Args:
        leader: the instance that serves requests, if any.
        successor: the instance that has taken the lock and is restoring the leases, if any.
        sealed: the instances that have sealed themselves. Nobody unseals them.
        renewed_s: when the leader last renewed its session.
        lock_free_from_s: when the lock delay ends.
        restoring_until_s: when the successor will have restored the leases.
    """

    costs: Costs
    rng: np.random.Generator
    leader: int | None = 0
    successor: int | None = None
    sealed: set[int] = field(default_factory=set)
    renewed_s: float = 0.0
    lock_free_from_s: float = 0.0
    restoring_until_s: float = 0.0

    def simulate_second(self, at_s: int, servers: ConsulServers, *, owner_failed: bool) -> int:
        """Simulate one second, and return the number of renewals that were written to Consul.

        `owner_failed` says that gossip has just marked the session's node as failed.
        """
        if self.successor is not None:
            self._restore_leases(at_s, servers, self.successor)
        elif self.leader is None:
            self._try_lock(at_s, servers)
        elif owner_failed or at_s - self.renewed_s > SESSION_EXPIRY_S:
            self.leader = None
            self.lock_free_from_s = at_s + LOCK_DELAY_S
        elif at_s - self.renewed_s >= RENEW_EVERY_S:
            has_renewed = self._try_renewal(at_s, servers)
            return 1 if has_renewed else 0
        return 0

    def health_codes(self, at_s: float, servers: ConsulServers) -> list[int | None]:
        """Return the health status of each instance, or None for one that does not answer."""
        codes: list[int | None] = []
        for instance in range(len(INSTANCE_NAMES)):
            if instance in self.sealed:
                codes.append(SEALED_CODE)
            elif servers.is_leaderless(at_s):
                codes.append(None)
            elif instance == self.leader:
                codes.append(ACTIVE_CODE)
            else:
                codes.append(STANDBY_CODE)
        return codes

    def draw_login_ms(self, at_s: float, servers: ConsulServers) -> float | None:
        """Return the latency of a login, whose writes follow each other, or None if it fails."""
        writes_ms = []
        for _ in range(LOGIN_WRITES):
            write_ms = servers.draw_write_ms(at_s)
            if write_ms is None:
                return None
            writes_ms.append(write_ms)
        if self.leader is None:
            return None

        # Each write was drawn behind Consul's whole queue of queries, which in fact drains.
        took_ms = self.costs.login_ms + sum(writes_ms) - servers.queries.drained_ms(LOGIN_WRITES)
        return took_ms if took_ms <= LOGIN_TIMEOUT_MS else None

    def _try_renewal(self, at_s: int, servers: ConsulServers) -> bool:
        write_ms = servers.draw_write_ms(at_s)
        if write_ms is None or write_ms > RENEW_TIMEOUT_MS:
            return False
        self.renewed_s = at_s
        return True

    def _try_lock(self, at_s: int, servers: ConsulServers) -> None:
        if at_s < self.lock_free_from_s or servers.is_leaderless(at_s):
            return

        unsealed = [number for number in range(len(INSTANCE_NAMES)) if number not in self.sealed]
        if unsealed:
            self.successor = unsealed[int(self.rng.integers(len(unsealed)))]
            self.restoring_until_s = at_s + LEASE_RESTORE_S

    def _restore_leases(self, at_s: int, servers: ConsulServers, successor: int) -> None:
        """Let the successor work for a second, after which it may lead or have sealed itself."""
        write_ms = servers.draw_write_ms(at_s)
        if write_ms is None or write_ms > LOGIN_TIMEOUT_MS:
            self.sealed.add(successor)
            self.successor = None
        elif at_s >= self.restoring_until_s:
            self.leader = successor
            self.successor = None
            self.renewed_s = at_s
