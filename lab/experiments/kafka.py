"""Defines the `kafka` group of an experiment, which can put a quota on the broker's producers.

The quota is the fix `broker-quota`. After an outage, the shippers may then send their backlog only
a little faster than their steady rate, so that shipping does not use up the nodes' CPU.
"""

from typing import Annotated

from pydantic import Field

from lab.core.strict import Strict
from lab.experiments.traits import NOT_SIMULATED, Traits

QUOTA_MULTIPLE = 1.7
"""The default quota, as a multiple of a producer's steady rate.

The CPU cap of a node in `cascade` is at least this multiple of the node's use. So the cap suffices
even if all of that use grew with the shipping.
"""

_NEEDS_LOCAL_UNDO = Traits(
    simulated=False,
    needs_kind="the node agent could not remove it if this machine lost its connection",
)


class Kafka(Strict):
    """Configures the broker."""

    quota: Annotated[bool, _NEEDS_LOCAL_UNDO] = Field(
        default=False,
        description="set a default producer_byte_rate for each client id before the fault; "
        "--fix broker-quota sets it",
    )
    quota_multiple: Annotated[float, NOT_SIMULATED] = Field(
        QUOTA_MULTIPLE,
        ge=1,
        le=100,
        description="size of that quota, as a multiple of the bytes per second "
        "that a client id produces in the steady phase",
    )
