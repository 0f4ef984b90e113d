"""Models Vault, whose leader holds a session in Consul: which instance leads, which has sealed itself, and how long a login takes.

The leader's session has a TTL of 15 s and is renewed every 7.5 s. Consul ends it after twice the TTL without a renewal, or at once if
gossip marks its node as failed (`serfHealth`). Then the lock is blocked for the lock delay of 15 s, and the standby tries again after each
lock wait. The new leader restores all leases; if a storage error interrupts that, Vault seals itself, by design.

Sources: vault physical/consul/consul.go@0052d02 (TTL 15 s, lock wait 15 s), api/lock.go renewSession (TTL / 2), consul SessionTTLMultiplier
2, lock delay 15 s; vault issues #2949 (fail-over 32 to 33 s), #8155 (sealing on a storage error), #10463 (flaps with serfHealth).
"""

from dataclasses import dataclass, field

import numpy as np

from lab.sim.chain.consul import ConsulServers
from lab.sim.chain.parameters import Costs

INSTANCE_NAMES = ("vault-0", "vault-1")
ACTIVE_CODE, STANDBY_CODE, SEALED_CODE = 200, 429, 503
"""/v1/sys/health returns these statuses (vault http/sys_health.go)."""
SESSION_TTL_S = 15.0
RENEW_EVERY_S = SESSION_TTL_S / 2
SESSION_EXPIRY_S = 2 * SESSION_TTL_S
LOCK_DELAY_S = 15.0
LEASE_RESTORE_S = 2.0
"""A new leader takes this long to restore the leases. The lab's Vault has few, so a fail-over takes little more than the lock delay."""
RENEW_TIMEOUT_MS = 7_500.0
"""A renewal is assumed to fail if it is not done when the next one is due."""
LOGIN_WRITES = 10
"""One login makes this many writes to Consul (lab/probes/vault.py)."""
LOGIN_TIMEOUT_MS = 10_000.0


@dataclass(slots=True)
class VaultModel:
    """Models two instances of Vault.

    Args:
        costs: of a login.
        rng: source of randomness.
        leader: index of the leading instance; None if there is none.
        sealed: indices of those that sealed themselves.
        renewed_s: when the session was last renewed.
        free_from_s: when an instance may take the lock again.
        restoring_until_s: until when a new leader restores the leases.
    """

    costs: Costs
    rng: np.random.Generator
    leader: int | None = 0
    sealed: set[int] = field(default_factory=set)
    renewed_s: float = 0.0
    free_from_s: float = 0.0
    restoring_until_s: float = 0.0
    _next: int | None = None

    def simulate_second(self, at_s: int, servers: ConsulServers, *, owner_failed: bool) -> float:
        """Simulate one second, and return the number of writes to Consul.

        Args:
            at_s: run clock.
            servers: Consul, which has the session and the data.
            owner_failed: gossip has just marked the session's node as failed.
        """
        if self._next is not None:
            self._advance_takeover(at_s, servers)
        elif self.leader is None:
            self._try_lock(at_s, servers)
        elif owner_failed or at_s - self.renewed_s > SESSION_EXPIRY_S:
            self.leader, self.free_from_s = None, at_s + LOCK_DELAY_S
        elif at_s - self.renewed_s >= RENEW_EVERY_S:
            took_ms = servers.write_ms(at_s)
            if took_ms is not None and took_ms <= RENEW_TIMEOUT_MS:
                self.renewed_s = at_s
                return 1.0
        return 0.0

    def health_codes(self, at_s: float, servers: ConsulServers) -> list[float | None]:
        """Return the status of each instance, or None where it does not answer, for example because Consul has no leader."""
        return [self._health_code(number, consul_down=servers.is_leaderless(at_s)) for number in range(len(INSTANCE_NAMES))]

    def login_ms(self, at_s: float, servers: ConsulServers) -> float | None:
        """Return the latency of a login, which is its own work plus its writes in sequence, or None if it failed or timed out."""
        writes = [servers.write_ms(at_s) for _ in range(LOGIN_WRITES)]
        if self.leader is None or any(write is None for write in writes):
            return None
        took_ms = self.costs.login_ms + sum(write for write in writes if write is not None) - servers.watches.drained_ms(LOGIN_WRITES)
        return took_ms if took_ms <= LOGIN_TIMEOUT_MS else None

    def _health_code(self, number: int, *, consul_down: bool) -> float | None:
        return SEALED_CODE if number in self.sealed else None if consul_down else ACTIVE_CODE if number == self.leader else STANDBY_CODE

    def _try_lock(self, at_s: int, servers: ConsulServers) -> None:
        """Give the lock, if it is free, to a random instance that is not sealed."""
        unsealed = [number for number in range(len(INSTANCE_NAMES)) if number not in self.sealed]
        if at_s >= self.free_from_s and unsealed and not servers.is_leaderless(at_s):
            self._next = unsealed[int(self.rng.integers(len(unsealed)))]
            self.restoring_until_s = at_s + LEASE_RESTORE_S

    def _advance_takeover(self, at_s: int, servers: ConsulServers) -> None:
        took_ms = servers.write_ms(at_s)
        if took_ms is None or took_ms > LOGIN_TIMEOUT_MS:
            self.sealed.add(int(self._next or 0))
            self._next = None
        elif at_s >= self.restoring_until_s:
            self.leader, self.renewed_s, self._next = self._next, float(at_s), None
