"""Defines the Vault settings of an experiment: its storage, its instances, and the status of the active one."""

from collections.abc import Mapping
from typing import Annotated, Final, Literal

from pydantic import Field

from lab.core.strict import Strict
from lab.experiments.traits import NOT_SIMULATED

Storage = Literal["consul", "raft"]
"""With consul, Vault keeps its data and lock in Consul, as in the incident. raft is Vault's own storage, which needs version 1.4."""

DEFAULT_STORAGE: Storage = "consul"

INSTANCE_COUNTS: Final[Mapping[Storage, int]] = {"consul": 2, "raft": 3}
"""With Consul, Vault has an active instance and a standby. With raft it has three, because a majority must survive the loss of one."""

ACTIVE_STATUS: Final = 200
"""`/v1/sys/health` returns this status for the active instance; 429 is a standby, 503 is sealed (Vault http/sys_health.go)."""


class Vault(Strict):
    """Configures Vault."""

    storage: Annotated[Storage, NOT_SIMULATED] = Field(
        DEFAULT_STORAGE,
        description="storage of Vault's data and lock: consul (Vault 1.1.2, two instances), "
        "or raft (its own storage, without Consul; Vault 1.4.3, three instances, built on first use)",
    )
