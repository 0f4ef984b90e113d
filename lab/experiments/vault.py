"""Defines the `vault` group of an experiment, which chooses where Vault stores its data.

In the incident, Vault kept its data and its lock in Consul, so it failed when Consul did. The fix
`vault-raft` removes that dependency. The constants here also serve the code that starts and probes
Vault's instances.
"""

from collections.abc import Mapping
from typing import Annotated, Final, Literal

from pydantic import Field

from lab.core.strict import Strict
from lab.experiments.traits import NOT_SIMULATED

Storage = Literal["consul", "raft"]
"""Vault's storage back ends. raft is Vault's own storage, which needs version 1.4."""

DEFAULT_STORAGE: Storage = "consul"

INSTANCE_COUNTS: Final[Mapping[Storage, int]] = {"consul": 2, "raft": 3}
"""The number of Vault's instances for each storage.

With Consul, Vault has an active instance and a standby. With raft it has three, because a majority
must survive the loss of one. All run on the core node, so the lab does not test the loss of a node
under raft. Deploys need Consul with either storage.
"""

ACTIVE_STATUS: Final = 200
"""The HTTP status of `/v1/sys/health` on the active instance.

A standby answers 429, and a sealed instance 503 (http/sys_health.go in Vault's source).
"""


class Vault(Strict):
    """Configures Vault."""

    storage: Annotated[Storage, NOT_SIMULATED] = Field(
        DEFAULT_STORAGE,
        description="storage of Vault's data and lock: consul (Vault 1.1.2, two instances), "
        "or raft (its own storage, without Consul; Vault 1.4.3, three instances, "
        "built on first use)",
    )
