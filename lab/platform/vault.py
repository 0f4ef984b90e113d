"""Operates Vault: initialises it once per storage, unseals every instance, and creates a role for deploys.

This happens in `lab up` and before each run, never during one: a Vault that seals itself stays sealed, as in the incident. The keys are
in one file of mode 0600, which `lab down` removes.
"""

from collections.abc import Sequence
from pathlib import Path

from lab.adapters.secrets import VaultKeys
from lab.adapters.vault import Vault
from lab.core.clock import Clock
from lab.core.endpoints import Endpoints
from lab.core.errors import Refused
from lab.core.progress import Progress
from lab.experiments.vault import ACTIVE_STATUS, INSTANCE_COUNTS, Storage
from lab.platform.wait import wait_until

SETUP_TIMEOUT_S = 300.0
"""After a restart, a new instance waits 15 to 45 s for the lock of the old one."""
REQUEST_TIMEOUT_S = 30.0
"""The time-out is long because an initialisation cannot be repeated if its answer is lost."""


def instance_clients(storage: Storage, endpoints: Endpoints) -> list[Vault]:
    """Return a client for each Vault instance of this storage, with time-outs that suit an operator's requests."""
    return [Vault(number, endpoints, timeout_s=REQUEST_TIMEOUT_S) for number in range(INSTANCE_COUNTS[storage])]


def ensure_unsealed(progress: Progress, clock: Clock, vaults: Sequence[Vault], keys_file: Path) -> None:
    """Initialise and unseal Vault, wait until one instance is active, and create the deployer's role. The call is idempotent.

    Args:
        progress: shows what is missing.
        clock: for the time between two checks.
        vaults: the instances.
        keys_file: file with the keys.

    Raises:
        Refused: Vault has keys that are not in the file.
        Aborted: the time is up; the message has the last state.
    """
    wait_until(progress, clock, "Vault", lambda: _next_setup_step(vaults, keys_file), SETUP_TIMEOUT_S)


def _next_setup_step(vaults: Sequence[Vault], keys_file: Path) -> str | None:
    """Take the next step of Vault's setup, and return what is still missing, if anything."""
    keys = _load_or_create_keys(vaults, keys_file)
    sealed: list[str] = []
    active: Vault | None = None
    for vault in vaults:
        health = vault.health()
        if health.sealed:
            vault.unseal(keys.unseal_key)
            sealed.append(vault.name)
        elif health.status == ACTIVE_STATUS:
            active = vault
    if sealed:
        return f"{', '.join(sealed)} just unsealed"
    if active is None:
        return "no active instance yet"
    if keys.deployer is None:
        deployer = active.create_deployer_role(keys.root_token)
        # The first login creates the role's entity. If two probes did that at once, Vault would merge both and log the role's id.
        active.revoke(active.login(deployer))
        keys.model_copy(update={"deployer": deployer}).save(keys_file)
    return None


def _load_or_create_keys(vaults: Sequence[Vault], keys_file: Path) -> VaultKeys:
    """Return the keys of this Vault. A new Vault is initialised, which overwrites the keys of an earlier one.

    All instances are asked: one that lost its own storage is not initialised, but must join the others instead of becoming a new Vault.
    """
    if not any(vault.initialized() for vault in vaults):
        new_keys = vaults[0].init()
        new_keys.save(keys_file)
        return new_keys
    keys = VaultKeys.load(keys_file)
    if keys is None:
        raise Refused("unseal Vault", f"it is initialised, but its keys are not in {keys_file}", "lab down && lab up")
    return keys
