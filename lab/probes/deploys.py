"""Makes a real deploy every few seconds, and records the step at which it fails.

A deploy needs Vault, Consul and the load balancer. It gets a token from Vault, registers a *canary*
instance in Consul, and waits for the canary's first response through the balancer. Then it
deregisters the canary and revokes the token. No pod starts, as one program plays every canary.
"""

import contextlib
import itertools
import queue
import threading
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from pydantic import SecretStr

from lab.adapters.balancer import Balancer
from lab.adapters.consul import ConsulClient
from lab.adapters.secrets import AppRoleCredentials
from lab.adapters.vault import VaultClient
from lab.core.clock import Clock
from lab.core.errors import LabError, Unavailable
from lab.core.protocols import Reading
from lab.core.reasons import ReasonCode
from lab.probes.polling import WAIT_SHARE, Poller, reason
from lab.probes.vault import NO_CREDENTIALS_REASON

STEPS = ("token", "register", "serve", "deregister", "revoke")
CANARY = "canary"
CANARY_SERVICE = "workload-0-canary"
"""A deploy changes a workload, so the name has the workloads' prefix, which puts it on their branch
of Consul's index (lab/workload/pool/README.md). The balancer's template uses the same name."""
POLL_S = 0.25
"""The balancer's template waits for at least 1 s of quiet, and each check costs it 0.1 ms."""


@dataclass(frozen=True, slots=True)
class IssuedToken:
    """Holds a token and the Vault instance that issued it, which is also asked to revoke it."""

    vault: VaultClient
    token: SecretStr


@dataclass(slots=True)
class DeployProbe:
    """Starts a deploy at every interval, whether or not earlier ones have finished.

    `deploy_ms` is the time until the canary's first response, and has no value if any step failed.
    `deploys_failed` counts the failures of each step. All clients need time-outs of a few seconds.

    Args:
        vaults: are tried in turn until one issues a token.
        deployer: the credentials for the deploys, if the lab has any.
        canary_address: where the balancer reaches the program that answers for every canary.
        interval_s: allows six deploys in the shortest steady phase.
        timeout_s: fails a deploy whose canary is not served by then. It is five times what a deploy
            takes on an idle platform.
    """

    vaults: Sequence[VaultClient]
    deployer: AppRoleCredentials | None
    catalog: ConsulClient
    balancer: Balancer
    canary_address: tuple[str, int]
    clock: Clock
    interval_s: float = 4.0
    timeout_s: float = 15.0
    name: str = "deploys"
    _poller: Poller = field(init=False)
    _instance_names: Iterator[str] = field(init=False)
    # Up to four deploys run at once, each in a thread of its own, and share the fields below.
    _failures_by_step: Counter[str] = field(default_factory=Counter)
    _failures_lock: threading.Lock = field(default_factory=threading.Lock)
    _leftover_instances: queue.SimpleQueue[str] = field(default_factory=queue.SimpleQueue)

    def __post_init__(self) -> None:
        self._poller = Poller(max_in_flight=4, wait_s=self.interval_s * WAIT_SHARE)

        # The time keeps the names apart from those of earlier runs.
        started = self.clock.utc().strftime("%H%M%S%f")
        self._instance_names = (f"{CANARY}-{started}-{number}" for number in itertools.count(1))

    def sample(self) -> Sequence[Reading]:
        instance = next(self._instance_names)
        deployer = self.deployer
        if deployer is None:
            code = ReasonCode.NOT_ASKED
            return [Reading("deploy_ms", CANARY, None, NO_CREDENTIALS_REASON, code=code)]
        return self._poller.poll(lambda: self._run_deploy(instance, deployer), self.name)

    def _run_deploy(self, instance: str, deployer: AppRoleCredentials) -> Sequence[Reading]:
        start_s = self.clock.now_s()
        issued: IssuedToken | None = None
        try:
            step = "token"
            issued = self._issue_token(deployer)

            step = "register"
            self.catalog.register(instance, CANARY_SERVICE, self.canary_address)

            step = "serve"
            self._await_served(instance, deadline_s=start_s + self.timeout_s)
            took_ms = round((self.clock.now_s() - start_s) * 1000, 1)

            step = "deregister"
            self._deregister(instance)

            step = "revoke"
            issued.vault.revoke(issued.token)
        except LabError as error:
            # The totals are read after the slow clean-up. Other deploys can report theirs during
            # it, and an older total would then make the series go backwards.
            self._clean_up(step, instance, issued)
            why = f"failed at {step}: {reason(error)}"
            return [Reading("deploy_ms", CANARY, None, why, step=step), *self._update_totals(step)]

        return [Reading("deploy_ms", CANARY, took_ms), *self._update_totals(failed_step=None)]

    def _update_totals(self, failed_step: str | None) -> list[Reading]:
        """Count a failure, if there was one, and return the total of each step."""
        with self._failures_lock:
            totals = self._failures_by_step
            if failed_step is not None:
                totals[failed_step] += 1
            return [Reading("deploys_failed", step, float(totals[step])) for step in STEPS]

    def _issue_token(self, deployer: AppRoleCredentials) -> IssuedToken:
        """Log in at the first instance that works. If none does, raise the last one's error."""
        *earlier_vaults, last_vault = self.vaults
        for vault in earlier_vaults:
            with contextlib.suppress(Unavailable):
                return IssuedToken(vault, vault.login(deployer))
        return IssuedToken(last_vault, last_vault.login(deployer))

    def _await_served(self, instance: str, deadline_s: float) -> None:
        last_problem = "the balancer does not know this instance"
        while True:
            try:
                if self.balancer.serves_canary(instance):
                    return
            except Unavailable as error:
                last_problem = reason(error)

            if self.clock.now_s() >= deadline_s:
                cause = f"timed out after {self.timeout_s:g} s: {last_problem}"
                raise Unavailable(f"reach {instance} through the balancer", cause)
            self.clock.sleep(POLL_S)

    def _deregister(self, instance: str) -> None:
        """Deregister an instance, and those that earlier deploys could not deregister."""
        pending = [instance]
        with contextlib.suppress(queue.Empty):
            while True:
                pending.append(self._leftover_instances.get_nowait())

        for position, name in enumerate(pending):
            try:
                self.catalog.deregister(name)
            except LabError:
                for leftover in pending[position:]:
                    self._leftover_instances.put(leftover)
                raise

    def _clean_up(self, failed_step: str, instance: str, issued: IssuedToken | None) -> None:
        if failed_step in ("register", "serve"):
            with contextlib.suppress(LabError):  # The next deploy tries again.
                self._deregister(instance)

        if issued is not None and failed_step != "revoke":
            with contextlib.suppress(LabError):  # The token expires within a minute anyway.
                issued.vault.revoke(issued.token)
