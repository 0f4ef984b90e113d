"""Measures link 7: which Vault instance is active or sealed, and the latency of a login."""

import contextlib
import itertools
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from pydantic import SecretStr

from lab.adapters.secrets import AppRoleCredentials
from lab.adapters.vault import Vault
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.protocols import Reading
from lab.experiments.vault import ACTIVE_STATUS
from lab.probes.polling import Poller, missing, reason, timed

NO_CREDENTIALS = "this lab has no credentials for Vault"


@dataclass(slots=True)
class VaultProbe:
    """Measures the state of each Vault instance.

    Args:
        instances: are clients with a time-out of `timeout_s`.
        interval_s: is well below the lock delay of 15 s, which a leader change takes at least.
        timeout_s: is short because an instance does not answer at all while Consul is frozen.
    """

    instances: Sequence[Vault]
    interval_s: float = 2.0
    timeout_s: float = 5.0
    name: str = "vault"
    _poller: dict[str, Poller] = field(init=False)

    def __post_init__(self) -> None:
        wait_s = self.interval_s * 0.8 / max(1, len(self.instances))
        self._poller = {instance.name: Poller(3, wait_s) for instance in self.instances}

    def sample(self) -> Sequence[Reading]:
        """Return `vault_health_code`, `vault_sealed` and `vault_leader` (1 or 0) of each instance."""
        return [reading for instance in self.instances for reading in self._of(instance)]

    def _of(self, instance: Vault) -> list[Reading]:
        return self._poller[instance.name].poll(lambda: _state(instance), instance.name)


def _state(instance: Vault) -> Sequence[Reading]:
    target = instance.name
    try:
        health = instance.health()
    except Unavailable as error:
        return missing(("vault_health_code", "vault_sealed", "vault_leader"), target, reason(error))
    problem = None if health.sealed is not None else f"status {health.status} does not say"
    return [
        Reading("vault_health_code", target, float(health.status)),
        Reading("vault_sealed", target, None if health.sealed is None else float(health.sealed), problem),
        Reading("vault_leader", target, float(health.status == ACTIVE_STATUS)),
    ]


@dataclass(slots=True)
class VaultLogins:
    """Times a login at each instance in rotation. A standby forwards the login to the leader.

    Args:
        instances: are clients with a time-out of `timeout_s`.
        deployer: holds the credentials for the login, if the lab has any.
        interval_s: allows nine logins in the shortest steady phase. Each makes about ten writes to Consul.
        timeout_s: limits one login, and matches the time-out of Consul reads.
    """

    instances: Sequence[Vault]
    deployer: AppRoleCredentials | None
    clock: Clock
    interval_s: float = 3.0
    timeout_s: float = 10.0
    name: str = "vault_login"
    _rotation: Iterator[Vault] = field(init=False)
    _poller: Poller = field(init=False)

    def __post_init__(self) -> None:
        self._rotation = itertools.cycle(self.instances)
        self._poller = Poller(4, self.interval_s * 0.8)

    def sample(self) -> Sequence[Reading]:
        """Return `vault_login_ms` of the logins that finished since the last call."""
        instance, deployer = next(self._rotation), self.deployer
        if deployer is None:
            return [Reading("vault_login_ms", instance.name, None, NO_CREDENTIALS)]
        return self._poller.poll(lambda: [self._login(instance, deployer)], self.name)

    def _login(self, instance: Vault, deployer: AppRoleCredentials) -> Reading:
        tokens: list[SecretStr] = []
        reading = timed(self.clock, "vault_login_ms", instance.name, lambda: tokens.append(instance.login(deployer)))
        for token in tokens:
            with contextlib.suppress(Unavailable):  # The token expires within a minute anyway.
                instance.revoke(token)
        return reading
