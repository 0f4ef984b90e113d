"""Does an operator's work on Vault: initialises it, unseals it, and creates a role for deploys.

This happens in `lab up` and before each run, but never during one. So a Vault that seals itself
stays sealed, as in the incident. The keys are in one file of mode 0600, which `lab down` removes.
"""

from collections.abc import Sequence
from pathlib import Path

from lab.adapters.secrets import VaultKeys
from lab.adapters.vault import VaultClient
from lab.core.clock import Clock
from lab.core.endpoints import Endpoints
from lab.core.errors import START_OVER, Refused
from lab.core.progress import Progress
from lab.experiments.vault import ACTIVE_STATUS, INSTANCE_COUNTS, Storage
from lab.platform.wait import wait_until

SETUP_TIMEOUT_S = 300.0
"""After a restart, a new instance waits 15 to 45 s for the lock of the old one."""
REQUEST_TIMEOUT_S = 30.0
"""The time-out is long, because an initialisation cannot be repeated if its answer is lost."""


def instance_clients(storage: Storage, endpoints: Endpoints) -> list[VaultClient]:
    """Return a client for each instance that Vault has with this storage."""
    numbers = range(INSTANCE_COUNTS[storage])
    return [VaultClient(number, endpoints, timeout_s=REQUEST_TIMEOUT_S) for number in numbers]


def ensure_unsealed(
    progress: Progress, clock: Clock, instances: Sequence[VaultClient], keys_file: Path
) -> None:
    """Set Vault up, until all instances are unsealed and one is active. The call is idempotent.

    Raises:
        Refused: Vault is initialised, but its keys are not in `keys_file`.
        TimedOut: the time is up; the message has the last state.
    """
    wait_until(
        progress, clock, "Vault", lambda: _advance_setup(instances, keys_file), SETUP_TIMEOUT_S
    )


def _advance_setup(instances: Sequence[VaultClient], keys_file: Path) -> str | None:
    """Take the next steps of Vault's setup. Return what is still missing, or None."""
    keys = _load_or_create_keys(instances, keys_file)

    just_unsealed: list[str] = []
    active: VaultClient | None = None
    for instance in instances:
        health = instance.health()
        if health.sealed:
            instance.unseal(keys.unseal_key)
            just_unsealed.append(instance.name)
        elif health.status == ACTIVE_STATUS:
            active = instance

    if just_unsealed:
        return f"{', '.join(just_unsealed)} just unsealed"
    if active is None:
        return "no active instance yet"

    if keys.deployer is None:
        deployer = active.create_deployer_role(keys.root_token)
        # The first login creates the role's entity. If two probes did that at once, Vault would
        # merge both entities, and log the role's id.
        active.revoke(active.login(deployer))
        keys.model_copy(update={"deployer": deployer}).save(keys_file)
    return None


def _load_or_create_keys(instances: Sequence[VaultClient], keys_file: Path) -> VaultKeys:
    """Return Vault's keys. A new Vault is initialised, which overwrites an earlier one's keys."""
    # All instances are asked. One that lost its own storage is not initialised, but it must join
    # the others instead of becoming a new Vault.
    if not any(instance.initialized() for instance in instances):
        new_keys = instances[0].init()
        new_keys.save(keys_file)
        return new_keys

    keys = VaultKeys.load(keys_file)
    if keys is None:
        cause = f"it is initialised, but its keys are not in {keys_file}"
        raise Refused("unseal Vault", cause, START_OVER)
    return keys
