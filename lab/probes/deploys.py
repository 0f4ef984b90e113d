"""Measures link 9: makes a real deploy every few seconds, and records the step at which it fails."""

import contextlib
import itertools
import queue
import threading
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from pydantic import SecretStr

from lab.adapters.balancer import Balancer
from lab.adapters.consul import Consul
from lab.adapters.secrets import AppRoleCredentials
from lab.adapters.vault import Vault
from lab.core.clock import Clock
from lab.core.errors import LabError, Unavailable
from lab.core.protocols import Reading
from lab.core.reasons import ReasonCode
from lab.probes.polling import Poller, reason
from lab.probes.vault import NO_CREDENTIALS_REASON

STEPS = ("token", "register", "serve", "deregister", "revoke")
"""A deploy gets a Vault token, registers an instance in Consul, waits for its first response through the balancer, and undoes both."""
CANARY = "canary"
CANARY_SERVICE = "workload-0-canary"
"""A deploy changes a workload, so its service is on the workloads' branch of Consul's index (docs/cascade/chain.md). The balancer's
template has the same name."""
POLL_S = 0.25
"""The balancer's template waits for at least 1 s of quiet, and each check costs the balancer 0.1 ms."""


@dataclass(frozen=True, slots=True)
class IssuedToken:
    """Holds a token and the Vault instance that issued it."""

    vault: Vault
    token: SecretStr


@dataclass(slots=True)
class DeployProbe:
    """Starts a deploy at every interval, whether or not earlier ones have finished. All clients need time-outs of a few seconds.

    Args:
        vaults: are tried in turn until one issues a token.
        deployer: the credentials for the deploys, if the lab has any.
        address: where the balancer reaches the program that answers for every canary.
        interval_s: allows six deploys in the shortest steady phase.
        timeout_s: fails a deploy whose instance is not served by then. It is five times what a deploy takes on an idle platform.
    """

    vaults: Sequence[Vault]
    deployer: AppRoleCredentials | None
    catalog: Consul
    balancer: Balancer
    address: tuple[str, int]
    clock: Clock
    interval_s: float = 4.0
    timeout_s: float = 15.0
    name: str = "deploys"
    _poller: Poller = field(init=False)
    _names: Iterator[str] = field(init=False)
    _failed: Counter[str] = field(default_factory=Counter)
    _lock: threading.Lock = field(default_factory=threading.Lock)
    _orphans: queue.SimpleQueue[str] = field(default_factory=queue.SimpleQueue)

    def __post_init__(self) -> None:
        self._poller = Poller(4, self.interval_s * 0.8)
        # The time makes the name unique, also among earlier runs.
        started = self.clock.utc().strftime("%H%M%S%f")
        self._names = (f"{CANARY}-{started}-{number}" for number in itertools.count(1))

    def sample(self) -> Sequence[Reading]:
        """Return `deploy_ms` up to the first response (missing if a step failed), and the total `deploys_failed` for each step."""
        deployer, instance = self.deployer, next(self._names)
        if deployer is None:
            return [Reading("deploy_ms", CANARY, None, NO_CREDENTIALS_REASON, code=ReasonCode.NOT_ASKED)]
        return self._poller.poll(lambda: self._run_deploy(instance, deployer), self.name)

    def _run_deploy(self, instance: str, deployer: AppRoleCredentials) -> Sequence[Reading]:
        start_s = self.clock.now_s()
        step = "token"
        issued: IssuedToken | None = None
        try:
            issued = self._issue_token(deployer)
            step = "register"
            self.catalog.register(instance, CANARY_SERVICE, self.address)
            step = "serve"
            self._await_served(instance, start_s + self.timeout_s)
            took_ms = round((self.clock.now_s() - start_s) * 1000, 1)
            step = "deregister"
            self._deregister(instance)
            step = "revoke"
            issued.vault.revoke(issued.token)
        except LabError as error:
            self._clean_up(step, instance, issued)
            # Other deploys can end during the clean-up, so a total from before it would be lower than the one that they reported.
            return [Reading("deploy_ms", CANARY, None, f"failed at {step}: {reason(error)}", step=step), *self._count_failures(step)]
        return [Reading("deploy_ms", CANARY, took_ms), *self._count_failures(None)]

    def _count_failures(self, failed_step: str | None) -> list[Reading]:
        with self._lock:
            if failed_step is not None:
                self._failed[failed_step] += 1
            return [Reading("deploys_failed", step, float(self._failed[step])) for step in STEPS]

    def _issue_token(self, deployer: AppRoleCredentials) -> IssuedToken:
        *others, last = self.vaults
        for vault in others:
            with contextlib.suppress(Unavailable):
                return IssuedToken(vault, vault.login(deployer))
        return IssuedToken(last, last.login(deployer))

    def _await_served(self, instance: str, deadline_s: float) -> None:
        last = "the balancer does not know this instance"
        while True:
            try:
                if self.balancer.serves_canary(instance):
                    return
            except Unavailable as error:
                last = reason(error)
            if self.clock.now_s() >= deadline_s:
                raise Unavailable(f"reach {instance} through the balancer", f"timed out after {self.timeout_s:g} s: {last}")
            self.clock.sleep(POLL_S)

    def _deregister(self, instance: str) -> None:
        """Deregister the instance, and those that earlier deploys could not deregister."""
        pending = [instance]
        with contextlib.suppress(queue.Empty):
            while True:
                pending.append(self._orphans.get_nowait())
        while pending:
            try:
                self.catalog.deregister(pending[0])
            except LabError:
                for name in pending:
                    self._orphans.put(name)
                raise
            pending.pop(0)

    def _clean_up(self, step: str, instance: str, issued: IssuedToken | None) -> None:
        """Clean up after a failed deploy. The next deploy retries a failed deregistration, and a token expires within a minute."""
        with contextlib.suppress(LabError):
            if step in ("register", "serve"):
                self._deregister(instance)
        with contextlib.suppress(LabError):
            if issued is not None and step != "revoke":
                issued.vault.revoke(issued.token)
