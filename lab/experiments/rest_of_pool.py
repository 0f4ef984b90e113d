"""Defines the `rest_of_pool` group of an experiment: the stand-in for a large gossip pool.

The lab has 13 real members, and Target's pool had thousands. The stand-in (`lab.workload.pool`)
plays the others. The figures of Target are from D. Woods, "On Infrastructure at Scale" (2019).
"""

from typing import Annotated

from pydantic import Field

from lab.core.strict import Strict
from lab.experiments.traits import NOT_SIMULATED, SIMULATED, Traits

TARGET_MEMBERS = 41_000
"""About this many members came and went in Target's incident."""
TARGET_WORKLOADS = 2_000
"""Target's cluster had about this many workloads, each with an agent."""
LIFE_S = 30.0
"""Chosen, because Target did not publish it: the lab evicts a pod this long after its node fails.
With 10 s, and so three times the rate, one lost node poisons the pool."""
PHANTOMS_TYPICAL = 4_000
"""A poisoned server of the lab lists about this many gone members as alive."""

_JOINS_NODE_NETWORK = Traits(simulated=True, needs_kind="it runs in the core node's network")


class RestOfPool(Strict):
    """Configures the stand-in for the rest of a large gossip pool.
    While replacements of evicted pods wait to start, its short-lived members come and go.
    """

    members: Annotated[int, _JOINS_NODE_NETWORK] = Field(
        0,
        ge=0,
        le=100_000,
        description=f"most members that come and go in a run; Target had {TARGET_MEMBERS:,}; "
        "0 for no stand-in",
    )
    members_per_s: Annotated[float, SIMULATED] = Field(
        round(TARGET_WORKLOADS / LIFE_S, 0),
        gt=0,
        le=1000,
        description="new members a second while all pods wait, and fewer in proportion; "
        f"the default replaces Target's {TARGET_WORKLOADS:,} workloads once in life_s",
    )
    life_s: Annotated[float, SIMULATED] = Field(
        LIFE_S, ge=1, le=600, description="time until the death of a member is announced"
    )
    join_share: Annotated[float, SIMULATED] = Field(
        0.1,
        ge=0,
        le=1,
        description="share of the members that also join at each server, "
        "which then sends its whole list",
    )
    pass_on_share: Annotated[float, NOT_SIMULATED] = Field(
        round(TARGET_WORKLOADS / (TARGET_WORKLOADS + PHANTOMS_TYPICAL), 2),
        ge=0,
        le=1,
        description="share of the gossip to gone members that is passed on to a real member; "
        f"{TARGET_WORKLOADS:,} living among {TARGET_WORKLOADS + PHANTOMS_TYPICAL:,} listed members "
        "would get the default",
    )
