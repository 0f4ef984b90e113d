"""Defines the settings and names of the neighbour, a second, small cluster that gets no faults.

In the incident the agents of all clusters were in one gossip pool, so the trouble of one cluster reached all others.
"""

from typing import Annotated, Literal

from pydantic import Field

from lab.core.strict import Strict
from lab.experiments.traits import SIMULATED, Traits

NAME_PREFIX = "neighbour"
"""The names of the neighbour's pods and gossip members start with `neighbour-`, those of its series and events with `neighbour_`."""
ExpectedState = Literal["calm", "poisoned", "unasked"]
ObservedState = Literal["calm", "poisoned", "unknown"]
"""`ExpectedState` is the expected state of the neighbour, and `ObservedState` the observed one."""


class Neighbour(Strict):
    """Configures the neighbour, a kind cluster with one control plane and one app node that exists during the run."""

    pods: Annotated[int, Traits(simulated=False, needs_kind="it creates a second cluster")] = Field(
        0,
        ge=0,
        le=30,
        description="pods of a second, small cluster, each with the app and a Consul agent but no logger; 0 for no such cluster",
    )
    # The other fields have no effect while `pods` is 0, so every back end accepts them.
    pool: Annotated[Literal["shared", "own"], SIMULATED] = Field(
        "shared",
        description="gossip pool of its agents: shared (with the first cluster, as in the incident) or own (the control)",
    )
    clusters: Annotated[int, SIMULATED] = Field(1, ge=1, le=3, description="number of such clusters")
    cap_cores: Annotated[float, SIMULATED] = Field(
        0.25, gt=0, le=16, description="CPU cap of its app node in cores; enough that it does not starve on its own"
    )

    @property
    def shares_the_pool(self) -> bool:
        """Return whether the neighbour's agents join the first cluster's gossip pool."""
        return self.pods > 0 and self.pool == "shared"


def is_neighbour(member: str) -> bool:
    """Return whether this gossip member belongs to the neighbour."""
    return member.startswith(f"{NAME_PREFIX}-")


def series_prefix(number: int) -> str:
    """Return the prefix of the series and events of the neighbour with this number, counted from 1."""
    return f"{NAME_PREFIX}{number if number > 1 else ''}_"
