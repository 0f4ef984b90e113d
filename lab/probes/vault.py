"""Measures which Vault instances are active or sealed, and the latency of a login.

The probes cannot interrupt a request, so the clients must have the time-out of their probe.
"""

import contextlib
import itertools
import threading
from collections.abc import Sequence
from functools import partial

from pydantic import SecretStr

from lab.adapters.secrets import AppRoleCredentials
from lab.adapters.vault import VaultClient
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.protocols import Probe, Reading
from lab.core.reasons import ReasonCode
from lab.experiments.vault import ACTIVE_STATUS
from lab.probes.polling import WAIT_SHARE, Poller, SimpleProbe, missing, reason, timed

NO_CREDENTIALS_REASON = "this lab has no credentials for Vault"
HEALTH_SERIES = ("vault_health_code", "vault_sealed", "vault_leader")


def vault_health(instances: Sequence[VaultClient]) -> Probe:
    """Return a probe of each instance's status code, and whether it is sealed or active."""
    interval_s = 2.0  # A change of the leader takes at least the lock delay of 15 s.
    timeout_s = 5.0  # This is short, because Vault does not answer at all while Consul is frozen.
    wait_s = interval_s * WAIT_SHARE / len(instances)
    pollers = [Poller(max_in_flight=3, wait_s=wait_s) for _ in instances]

    def sample() -> list[Reading]:
        readings = []
        for instance, poller in zip(instances, pollers, strict=True):
            readings += poller.poll(partial(_health_readings, instance), instance.name)
        return readings

    return SimpleProbe("vault", interval_s, timeout_s, sample)


def _health_readings(instance: VaultClient) -> Sequence[Reading]:
    target = instance.name
    try:
        health = instance.health()
    except Unavailable as error:
        return missing(HEALTH_SERIES, target, reason(error))

    if health.sealed is None:
        sealed = Reading("vault_sealed", target, None, f"status {health.status} does not say")
    else:
        sealed = Reading("vault_sealed", target, float(health.sealed))
    return [
        Reading("vault_health_code", target, float(health.status)),
        sealed,
        Reading("vault_leader", target, float(health.status == ACTIVE_STATUS)),
    ]


def vault_logins(
    instances: Sequence[VaultClient], deployer: AppRoleCredentials | None, clock: Clock
) -> Probe:
    """Return a probe that times a login at one instance after another.

    A standby forwards the login to the leader, and each login makes about ten writes to Consul.
    `deployer` is None if the lab has no credentials.
    """
    interval_s = 3.0  # The shortest steady phase then has nine logins.
    timeout_s = 10.0  # Reads of Consul have the same time-out.
    rotation = itertools.cycle(instances)
    poller = Poller(max_in_flight=4, wait_s=interval_s * WAIT_SHARE)

    def sample() -> list[Reading]:
        instance = next(rotation)
        if deployer is None:
            why = NO_CREDENTIALS_REASON
            return [Reading("vault_login_ms", instance.name, None, why, code=ReasonCode.NOT_ASKED)]
        return poller.poll(lambda: [_time_login(instance, deployer, clock)], "vault_login")

    return SimpleProbe("vault_login", interval_s, timeout_s, sample)


def _time_login(instance: VaultClient, deployer: AppRoleCredentials, clock: Clock) -> Reading:
    token: SecretStr | None = None

    def log_in() -> None:
        nonlocal token
        token = instance.login(deployer)

    reading = timed(clock, "vault_login_ms", instance.name, log_in)

    # Waiting for the revocation would put this success among later failures, and the verdict counts
    # failures in a row.
    if token is not None:
        revoke = partial(_revoke, instance, token)
        threading.Thread(target=revoke, name="vault-revoke", daemon=True).start()
    return reading


def _revoke(instance: VaultClient, token: SecretStr) -> None:
    with contextlib.suppress(Unavailable):  # The token expires within a minute anyway.
        instance.revoke(token)
