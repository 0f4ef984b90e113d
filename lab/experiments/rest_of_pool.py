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
SUSPECT_S = 13.0
"""A confirmed suspicion lasts 4 x log10(2,000) seconds (util.go in memberlist)."""
PUSH_PULL_INTERVAL_S = 30.0
"""This is memberlist's interval of push/pull on a LAN."""
PHANTOMS_TYPICAL = 4_000
"""A poisoned server of the lab lists about this many stale members as alive."""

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
    suspect_s: Annotated[float, SIMULATED] = Field(
        SUSPECT_S,
        ge=0,
        le=600,
        description="how long before its death a member is announced as suspected; "
        f"the default is memberlist's among {TARGET_WORKLOADS:,} members; 0 for no suspicions",
    )
    lasting_members: Annotated[int, SIMULATED] = Field(
        TARGET_WORKLOADS,
        ge=1,
        le=100_000,
        description="members that stay and hear all news; they are not announced, "
        "but their number sets how rare a push/pull is, and how long it still lists a death",
    )
    push_pull_interval_s: Annotated[float, SIMULATED] = Field(
        PUSH_PULL_INTERVAL_S,
        ge=0,
        le=3600,
        description="time between a lasting member's exchanges of its whole list (push/pull), "
        "which memberlist multiplies by 7 for 2,000 listed members and by 9 for 6,000; "
        "0 to start and answer none",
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
        description="share of the gossip to stale members that is passed on to a real member, "
        "and of the real members' push/pulls that are answered; "
        f"{TARGET_WORKLOADS:,} living among {TARGET_WORKLOADS + PHANTOMS_TYPICAL:,} listed members "
        "would get the default",
    )
