"""Measures link 7: which Vault instance is active or sealed, and the latency of a login."""

import contextlib
import itertools
import threading
from collections.abc import Sequence
from functools import partial

from pydantic import SecretStr

from lab.adapters.secrets import AppRoleCredentials
from lab.adapters.vault import Vault
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.protocols import Probe, Reading
from lab.core.reasons import ReasonCode
from lab.experiments.vault import ACTIVE_STATUS
from lab.probes.polling import Poller, SimpleProbe, missing, reason, timed

NO_CREDENTIALS_REASON = "this lab has no credentials for Vault"


def vault_health(instances: Sequence[Vault]) -> Probe:
    """Return a probe of `vault_health_code`, `vault_sealed` and `vault_leader` (1 or 0) of each instance.

    The interval is well below the lock delay of 15 s, which a leader change takes at least. The time-out, which the clients must share,
    is short because an instance does not answer at all while Consul is frozen.
    """
    interval_s = 2.0
    pollers = [(instance, Poller(3, interval_s * 0.8 / len(instances))) for instance in instances]

    def sample() -> list[Reading]:
        return [reading for instance, poller in pollers for reading in poller.poll(partial(_health_readings, instance), instance.name)]

    return SimpleProbe("vault", interval_s, timeout_s=5.0, sample=sample)


def _health_readings(instance: Vault) -> Sequence[Reading]:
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


def vault_logins(instances: Sequence[Vault], deployer: AppRoleCredentials | None, clock: Clock) -> Probe:
    """Return a probe that times a login at each instance in rotation. A standby forwards the login to the leader.

    The interval allows nine logins in the shortest steady phase, and each makes about ten writes to Consul. The time-out, which the clients
    must share, matches that of Consul reads. `deployer` is None if the lab has no credentials.
    """
    interval_s = 3.0
    rotation, poller = itertools.cycle(instances), Poller(4, interval_s * 0.8)

    def sample() -> list[Reading]:
        instance = next(rotation)
        if deployer is None:
            return [Reading("vault_login_ms", instance.name, None, NO_CREDENTIALS_REASON, code=ReasonCode.NOT_ASKED)]
        return poller.poll(lambda: [_time_login(instance, deployer, clock)], "vault_login")

    return SimpleProbe("vault_login", interval_s, timeout_s=10.0, sample=sample)


def _time_login(instance: Vault, deployer: AppRoleCredentials, clock: Clock) -> Reading:
    tokens: list[SecretStr] = []
    reading = timed(clock, "vault_login_ms", instance.name, lambda: tokens.append(instance.login(deployer)))
    for token in tokens:
        # Waiting for this would record a successful login among later failures, and link 7 counts failures in a row.
        threading.Thread(target=_revoke, args=(instance, token), name="vault-revoke", daemon=True).start()
    return reading


def _revoke(instance: Vault, token: SecretStr) -> None:
    with contextlib.suppress(Unavailable):  # The token expires within a minute anyway.
        instance.revoke(token)
