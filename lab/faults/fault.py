"""Defines the base class of faults.

An instance holds the settings of one entry in an experiment, and no state: another process must be
able to heal the fault from those settings alone. The runner calls the methods in this order:

1. `require_support`, before the run.
2. `inject`, and then `is_active` until it is true.
3. `hit_pods` at each of the `hit_times_s`, and `has_effect` until it is true.
4. `measure` and `heal`, and then `is_active` until it is false.

lab/README.md says how to write a fault.
"""

from abc import ABC, abstractmethod
from collections.abc import Collection, Mapping, Sequence
from typing import Annotated, Any, ClassVar, Self

from pydantic import Field, PrivateAttr, model_validator

from lab.core.cluster import Cluster
from lab.core.durations import Seconds
from lab.core.strict import Strict
from lab.core.units import BYTES, MILLISECONDS, SECONDS, SHARE, unit_of_name
from lab.faults.effects import NODE_LOSSES, Effect
from lab.faults.reach import ClusterSize, format_percent

Period = Annotated[float, Field(ge=1, le=600)]
"""The period of a repeating fault is at least a second, because finding its processes can take that
long."""

_UNIT_SYMBOLS = {SECONDS: "s", MILLISECONDS: "ms", BYTES: "B"}


class Fault(Strict, ABC):
    """A fault is damage that the node agent can undo by itself, even if the lab is killed.

    For that, the agent stores the commands of `heal` before the injection. So `heal` may only send
    commands through `cluster.nodes`, and must not use their replies.

    `inject` and `heal` must be idempotent. `heal` must also work when nothing was injected, because
    another process may call it.
    """

    target: ClassVar[str]
    """One word names the affected component, such as "broker"."""

    title: ClassVar[str]
    """Charts show the title for the time in which the fault is active."""

    agents_lost: ClassVar[str] = ""
    """If the fault removes agents from the gossip pool, this clause says how. The pool's recovery
    is then measured."""

    only_on_kind: ClassVar[str] = ""
    """If the fault is refused on an existing cluster, this clause says why."""

    acts_once: ClassVar[bool] = False
    """If this is true, `inject` does all the damage, as a kill does. `heal` then only allows the
    next injection of this kind."""

    effects: ClassVar[Collection[Effect]] = ()
    """The checks excuse these effects, but only on the `hit_nodes` and during the fault."""

    own_links: ClassVar[tuple[int, ...]] = ()
    """These links of the cascade only show the fault itself, so a hypothesis that names no links
    leaves them out."""

    inject_at_s: Seconds = 0
    heal_at_s: Seconds = Field(
        # The experiment replaces this value, and a factory keeps it out of the schema.
        default_factory=lambda: 45,
        description="must be after inject_at_s, and within the outage phase",
        json_schema_extra={"x-default-from": "outage_s"},
    )
    fault: str

    _seed: int = PrivateAttr(0)

    @model_validator(mode="after")
    def _require_heal_after_inject(self) -> Self:
        if self.heal_at_s <= self.inject_at_s and not self.has_default_heal:
            raise ValueError(
                f"heal_at_s ({self.heal_at_s:g}) must be greater than "
                f"inject_at_s ({self.inject_at_s:g})"
            )
        return self

    def with_seed(self, seed: int) -> Self:
        """Return a copy whose random choices follow this seed."""
        copy = self.model_copy()
        copy._seed = seed
        return copy

    # What the fault declares about itself

    @property
    def name(self) -> str:
        """Return the name that experiment files use, such as "pause-broker"."""
        return self.fault

    @property
    def has_default_heal(self) -> bool:
        """Return whether the file leaves out `heal_at_s`, so that the experiment must set it."""
        return "heal_at_s" not in self.model_fields_set

    @property
    @abstractmethod
    def blast_radius(self) -> str:
        """Describe the most that the fault can affect on any cluster, for the history."""

    def blast_radius_on(self, size: ClusterSize) -> str:
        """Describe the most that the fault can affect on a cluster of this size, for the plan."""
        return self.blast_radius

    def describe_amounts(self) -> str:
        """Describe the fault's own times and shares for the plan, as in "delay_ms: 80 ms"."""
        settings = self.model_dump(exclude={"inject_at_s", "heal_at_s"}, exclude_none=True)

        amounts = []
        for name, value in settings.items():
            unit = unit_of_name(name)
            if unit is SHARE:
                amounts.append(f"{name}: {format_percent(value)}")
            elif unit is not None:
                amounts.append(f"{name}: {value:g} {_UNIT_SYMBOLS[unit]}")
        return ", ".join(amounts)

    @property
    def exclusive_name(self) -> str:
        """Return a name that no two faults may have at once, because one heal would end both."""
        return self.fault

    @property
    def stopped_program(self) -> str:
        """Return the program that the fault freezes or stops, or "".

        Two faults on the same program must not overlap, because they would undo each other.
        """
        return ""

    @property
    def resources(self) -> set[str]:
        """Return names for what the fault changes.

        An injection waits for the heal of any earlier fault that shares one of these names.
        """
        names = {self.exclusive_name, self.stopped_program} - {""}
        if Effect.PODS_SCALED in self.effects or Effect.PODS_UPDATED in self.effects:
            names.add("the app's replicas")
        return names

    @property
    def needs_node_not_ready(self) -> bool:
        """Return whether the verdict is unknown unless Kubernetes marks a node NotReady.

        Such a fault must last longer than the nodes' grace period.
        """
        return not NODE_LOSSES.isdisjoint(self.effects)

    def hit_nodes(self, app_nodes: Sequence[str]) -> Sequence[str]:
        """Return the app nodes that the fault is aimed at, or none if it is not aimed at nodes."""
        return ()

    @property
    def hit_times_s(self) -> Sequence[float]:
        """Return the seconds after the injection at which the runner calls `hit_pods`."""
        return ()

    @property
    def is_single_act(self) -> bool:
        """Return whether the fault acts once, and does not repeat that by itself."""
        return self.acts_once and len(self.hit_times_s) <= 1

    def history_fields(self, app_nodes: Sequence[str]) -> dict[str, Any]:
        """Return what the history records about the fault before it is injected."""
        effects = set(self.effects)
        if self.target == "broker":
            effects.add(Effect.KAFKA_AWAY)
        if self.agents_lost:
            effects.add(Effect.AGENTS_LOST)

        return {"effects": sorted(map(str, effects)), "nodes": list(self.hit_nodes(app_nodes))}

    # What the fault does on a cluster

    def require_support(self, cluster: Cluster) -> None:
        """Raise `Refused` if the fault cannot work on this cluster. This must change nothing."""

    @abstractmethod
    def inject(self, cluster: Cluster) -> None:
        """Start the fault."""

    @abstractmethod
    def is_active(self, cluster: Cluster) -> bool:
        """Ask the cluster whether the fault is in place. Never rely on what this process did."""

    def hit_pods(self, cluster: Cluster, number: int) -> Sequence[str]:
        """Act on pods at the time `hit_times_s[number]`, and return their names for the history."""
        return ()

    @abstractmethod
    def has_effect(self, cluster: Cluster) -> bool:
        """Return whether the effect is visible from outside, such as a silent broker.

        If it never is, the run's verdict is unknown.
        """

    def measure(self, cluster: Cluster) -> dict[str, float | str]:
        """Return figures on what the fault did. An error makes the run's verdict unknown."""
        return {}

    @classmethod
    def describe_measured(cls, figures: Mapping[str, float | str]) -> str:  # noqa: ARG003  # Subclasses use it.
        """Return a sentence on the figures of `measure`, for the summary."""
        return ""

    @abstractmethod
    def heal(self, cluster: Cluster) -> None:
        """End the fault."""
