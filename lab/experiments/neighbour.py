"""Defines the `neighbour` group of an experiment, and the names of the neighbour's parts.

The *neighbour* is a second, small cluster that gets no faults. In the incident, the Consul agents
of all clusters were in one gossip pool, so the trouble of one cluster reached all others. A run
with a neighbour shows whether that happens.
"""

from typing import Annotated, Literal

from pydantic import Field

from lab.core.strict import Strict
from lab.experiments.traits import SIMULATED, Traits

NAME_PREFIX = "neighbour"
"""The names of the neighbour's pods and gossip members start with `neighbour-`, and the names of
its series and events with `neighbour_`."""

ExpectedState = Literal["calm", "poisoned", "lost", "unasked"]
"""What an experiment expects of its neighbour.

A poisoned neighbour stays Ready, but link 5 or 6 fires there. A lost one has a node that became
NotReady after the stand-in's members had come. `unasked` accepts any state.
"""

ObservedState = Literal["calm", "poisoned", "lost", "unknown"]
"""The state in which a run found its neighbour."""

_CREATES_CLUSTER = Traits(simulated=False, needs_kind="it creates a second cluster")


class Neighbour(Strict):
    """Configures the neighbour,
    a kind cluster with one control plane and one app node that exists during the run.
    """

    pods: Annotated[int, _CREATES_CLUSTER] = Field(
        0,
        ge=0,
        le=30,
        description="pods of a second, small cluster, each with the app and a Consul agent "
        "but no logger; 0 for no such cluster",
    )

    # The other fields have no effect while `pods` is 0, so every back end accepts them.
    pool: Annotated[Literal["shared", "own"], SIMULATED] = Field(
        "shared",
        description="gossip pool of its agents: "
        "shared (with the first cluster, as in the incident) or own (the control)",
    )
    clusters: Annotated[int, SIMULATED] = Field(
        1, ge=1, le=3, description="number of such clusters"
    )
    cap_cores: Annotated[float, SIMULATED] = Field(
        0.25,
        gt=0,
        le=16,
        description="CPU cap of its app node in cores; enough that it does not starve on its own",
    )
    tight: Annotated[bool, SIMULATED] = Field(
        default=False,
        description="leave it no CPU to spare: its app node gets shape.cap_multiple times its use "
        "at rest, like those of the first cluster, instead of cap_cores",
    )

    @property
    def shares_the_pool(self) -> bool:
        """Return whether there is a neighbour whose agents join the first cluster's gossip pool."""
        return self.pods > 0 and self.pool == "shared"


def is_neighbour(member: str) -> bool:
    """Return whether the gossip member of this name belongs to a neighbour."""
    return member.startswith(f"{NAME_PREFIX}-")


def series_prefix(number: int) -> str:
    """Return the prefix of a neighbour's series and events: "neighbour_", then "neighbour2_"."""
    if number > 1:
        return f"{NAME_PREFIX}{number}_"
    return f"{NAME_PREFIX}_"
