"""Defines the Kafka settings of an experiment."""

from typing import Annotated

from pydantic import Field

from lab.core.strict import Strict
from lab.experiments.traits import NOT_SIMULATED, Traits

QUOTA_MULTIPLE = 1.7
"""The cap of a node in `cascade` is at least this multiple of its use, so it suffices even if all of that use grew with the shipping."""


class Kafka(Strict):
    """Configures the broker."""

    quota: Annotated[bool, Traits(simulated=False, needs_kind="the node agent could not remove it if this machine lost its connection")] = (
        Field(default=False, description="set a default producer_byte_rate for each client id before the fault; --fix broker-quota sets it")
    )
    quota_multiple: Annotated[float, NOT_SIMULATED] = Field(
        QUOTA_MULTIPLE,
        ge=1,
        le=100,
        description="size of that quota, as a multiple of the bytes per second that a client id produces in the steady phase",
    )
