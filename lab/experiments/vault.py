"""The Vault of an experiment: its storage, its instances, and the status of the active one."""

from collections.abc import Mapping
from typing import Annotated, Final, Literal

from pydantic import Field

from lab.core.strict import Strict
from lab.experiments.traits import NOT_SIMULATED

Storage = Literal["consul", "raft"]
"""consul: Vault keeps data and lock in Consul, as for the incident. raft: Vault's own storage, stable since 1.4, and so with a newer
Vault."""

DEFAULT_STORAGE: Storage = "consul"

INSTANCES: Final[Mapping[Storage, int]] = {"consul": 2, "raft": 3}
"""Number of instances. With Consul, one active and one standby. With raft three, because a majority must answer: two would not survive the
loss of one."""

ACTIVE: Final = 200
"""Status of `/v1/sys/health` for the active instance; 429 is a standby, 503 is sealed (Vault http/sys_health.go)."""


class Vault(Strict):
    """The Vault of the platform."""

    storage: Annotated[Storage, NOT_SIMULATED] = Field(
        DEFAULT_STORAGE,
        description="storage of Vault's data and lock: consul (Vault 1.1.2, two instances), or raft (its own storage, without Consul; Vault 1.4.3, three instances, built on first use)",
    )
