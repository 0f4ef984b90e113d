"""What all faults and remedies have: an entry in an experiment, and the way to inject, see and heal it."""

from abc import ABC, abstractmethod
from typing import Annotated, ClassVar

from pydantic import Field, model_validator

from lab.core.cluster import Cluster
from lab.core.durations import Duration, Seconds
from lab.core.strict import Strict

Period = Annotated[Duration, Field(ge=1, le=600)]
"""Chosen: finding the processes takes up to a second."""


class Action(Strict, ABC):
    """A fault or remedy.

    `inject` and `heal` are safe to repeat, `heal` also when nothing was injected: another process may do it.
    """

    target: ClassVar[str]
    """What it affects, in one word."""
    title: ClassVar[str]
    """How charts call the time in which it is active."""
    agents_lost: ClassVar[str] = ""
    """How it takes agents from the gossip pool, as a clause; empty if it does not. After it the pool's recovery is measured."""
    only_on_kind: ClassVar[str] = ""
    """Why it is refused on a cluster that the lab did not make, as a clause; empty if it works there."""

    inject_at_s: Seconds = 0
    heal_at_s: Seconds = Field(45, description="must be after inject_at_s, and for a fault within the outage phase")

    @model_validator(mode="after")
    def _heals_after_it_injects(self) -> "Action":
        if self.heal_at_s <= self.inject_at_s:
            raise ValueError(f"heal_at_s ({self.heal_at_s:g}) must be greater than inject_at_s ({self.inject_at_s:g})")
        return self

    @property
    @abstractmethod
    def name(self) -> str:
        """Its name in experiments."""

    @property
    @abstractmethod
    def blast_radius(self) -> str:
        """The most that it can affect with its settings; recorded before it is injected."""

    @abstractmethod
    def inject(self, cluster: Cluster) -> None:
        """Start it."""

    @abstractmethod
    def heal(self, cluster: Cluster) -> None:
        """End it."""

    @abstractmethod
    def is_active(self, cluster: Cluster) -> bool:
        """Ask the cluster itself, not a memory of what was done."""

    @abstractmethod
    def witness(self, cluster: Cluster) -> bool:
        """Does it have a visible effect, such as a broker that does not answer? Without one, the verdict is unknown."""


class Fault(Action):
    """Damage that the node agent can undo by itself.

    `heal` only gives orders to `cluster.nodes` and uses no answer: the agent writes them down before the fault is injected.
    """

    fault: str

    @property
    def name(self) -> str:
        """See `Action.name`."""
        return self.fault


class Remedy(Action):
    """What helps the system, in any phase. Healing it means to end it."""

    remedy: str

    @property
    def name(self) -> str:
        """See `Action.name`."""
        return self.remedy
