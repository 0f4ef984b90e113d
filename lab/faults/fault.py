"""Defines the base classes of faults and remedies: their settings in an experiment, and how they are injected, checked and healed."""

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
"""A period is at least a second, because finding the processes can take that long."""
_UNIT_SYMBOLS = {SECONDS: "s", MILLISECONDS: "ms", BYTES: "B"}


class Action(Strict, ABC):
    """Defines the settings and methods that faults and remedies share.

    `inject` and `heal` must be idempotent. `heal` must also work when nothing was injected, because another process may call it.
    """

    target: ClassVar[str]
    """This names the affected component in one word."""
    title: ClassVar[str]
    """Charts show this label for the time in which the action is active."""
    agents_lost: ClassVar[str] = ""
    """This clause says how the action removes agents from the gossip pool, if it does. The pool's recovery is then measured."""
    only_on_kind: ClassVar[str] = ""
    """This clause says why the action is refused on an existing cluster. It is empty if the action works there."""

    acts_once: ClassVar[bool] = False
    """If this is true, `inject` does all the damage, as a kill does. `heal` then only allows the next injection of this kind."""

    effects: ClassVar[Collection[Effect]] = ()
    """The action does this on purpose. The checks excuse it on the nodes of `hit_nodes`, and only for the time of the action."""

    inject_at_s: Seconds = 0
    heal_at_s: Seconds = Field(45, description="must be after inject_at_s")

    _seed: int = PrivateAttr(0)

    @model_validator(mode="after")
    def _require_heal_after_inject(self) -> "Action":
        if self.heal_at_s <= self.inject_at_s and not self.has_default_heal:
            raise ValueError(f"heal_at_s ({self.heal_at_s:g}) must be greater than inject_at_s ({self.inject_at_s:g})")
        return self

    @property
    def has_default_heal(self) -> bool:
        """Return whether the experiment has yet to set `heal_at_s`, because the file does not."""
        return False

    @property
    @abstractmethod
    def name(self) -> str:
        """Return the name that experiment files use."""

    @property
    @abstractmethod
    def blast_radius(self) -> str:
        """Describe the most that the action can affect on any cluster. This is recorded before it is injected."""

    def blast_radius_on(self, size: ClusterSize) -> str:
        """Describe the most that the action can affect on a cluster of this size, for the plan."""
        return self.blast_radius

    def describe_amounts(self) -> str:
        """Return the action's own times and shares with their units, such as `delay_ms: 80 ms, loss_ratio: 1 %`, for the plan."""
        amounts = []
        for name, value in self.model_dump(exclude={"inject_at_s", "heal_at_s"}, exclude_none=True).items():
            unit = unit_of_name(name)
            if unit is SHARE:
                amounts.append(f"{name}: {format_percent(value)}")
            elif unit is not None:
                amounts.append(f"{name}: {value:g} {_UNIT_SYMBOLS[unit]}")
        return ", ".join(amounts)

    @property
    def resources(self) -> set[str]:
        """Return names for what the action changes. An injection waits for the heal of an earlier action with one of these names."""
        return {self.name}

    def hit_nodes(self, app_nodes: Sequence[str]) -> Sequence[str]:
        """Return those of the app nodes that the action is aimed at, or none if it is not aimed at nodes."""
        return ()

    @property
    def hit_times_s(self) -> Sequence[float]:
        """Return the seconds after the injection at which the runner calls `hit_pods`."""
        return ()

    @property
    def is_single_act(self) -> bool:
        """Return whether the action acts once, and does not repeat that by itself."""
        return self.acts_once and len(self.hit_times_s) <= 1

    def hit_pods(self, cluster: Cluster, number: int) -> Sequence[str]:
        """Act on pods, for the time with this index in `hit_times_s`, and return their names for the history."""
        return ()

    def with_seed(self, seed: int) -> Self:
        """Return a copy whose random choices follow this seed."""
        copy = self.model_copy()
        copy._seed = seed
        return copy

    def require_support(self, cluster: Cluster) -> None:
        """Raise `Refused` if this cluster cannot have the action. This is called before the run, and must change nothing."""

    def measure(self, cluster: Cluster) -> dict[str, float | str]:
        """Return figures on what the action did, just before its heal. An error makes the verdict unknown."""
        return {}

    @classmethod
    def describe_measured(cls, figures: Mapping[str, float | str]) -> str:  # noqa: ARG003  # Subclasses use it.
        """Return a sentence on the figures of `measure`, for the summary."""
        return ""

    def history_fields(self, app_nodes: Sequence[str]) -> dict[str, Any]:
        """Return what the history records about the action before it is injected."""
        implied = {Effect.KAFKA_AWAY: self.target == "broker", Effect.AGENTS_LOST: bool(self.agents_lost)}
        effects = {*self.effects, *(effect for effect, applies in implied.items() if applies)}
        return {"effects": sorted(map(str, effects)), "nodes": list(self.hit_nodes(app_nodes)), "is_remedy": isinstance(self, Remedy)}

    @abstractmethod
    def inject(self, cluster: Cluster) -> None:
        """Start the action."""

    @abstractmethod
    def heal(self, cluster: Cluster) -> None:
        """End the action."""

    @abstractmethod
    def is_active(self, cluster: Cluster) -> bool:
        """Return whether the action is in place. Ask the cluster itself, rather than remembering what was done."""

    @abstractmethod
    def has_effect(self, cluster: Cluster) -> bool:
        """Return whether the effect is visible from outside, such as a silent broker. If it never is, the verdict is unknown."""

    def __init_subclass__(cls, **kwargs: Any) -> None:
        """Accept `witness` as another name for `has_effect`, because users' own faults define and call it."""
        super().__init_subclass__(**kwargs)
        names = ("has_effect", "witness")
        method = next(vars(base)[name] for base in cls.__mro__ for name in names if name in vars(base))
        for name in names:
            setattr(cls, name, method)


class Fault(Action):
    """A fault is damage that the node agent can undo by itself.

    `heal` may only send commands through `cluster.nodes`, and must not use their replies: the agent stores them before the injection.
    """

    own_links: ClassVar[tuple[int, ...]] = ()
    """These links only show the fault itself, so a hypothesis that names no links leaves them out."""

    heal_at_s: Seconds = Field(
        default_factory=lambda: 45,  # An experiment replaces this value, and a factory keeps it out of the schema.
        description="must be after inject_at_s, and within the outage phase",
        json_schema_extra={"x-default-from": "outage_s"},
    )
    fault: str

    @property
    def has_default_heal(self) -> bool:
        return "heal_at_s" not in self.model_fields_set

    @property
    def name(self) -> str:
        return self.fault

    @property
    def exclusive_name(self) -> str:
        """Return a name that no two faults may have at the same time, because healing one would end both."""
        return self.fault

    @property
    def stopped_program(self) -> str:
        """Return the program that this fault freezes or stops, if any. Faults on the same one would undo each other if they overlap."""
        return ""

    @property
    def resources(self) -> set[str]:
        names = {self.exclusive_name, self.stopped_program} - {""}
        if Effect.PODS_SCALED in self.effects or Effect.PODS_UPDATED in self.effects:
            names.add("the app's replicas")
        return names

    @property
    def needs_node_not_ready(self) -> bool:
        """Return whether the verdict is unknown unless Kubernetes marks a node NotReady, so the fault must outlast the grace period."""
        return not NODE_LOSSES.isdisjoint(self.effects)


class Remedy(Action):
    """A remedy helps the system, in any phase. Healing a remedy ends it."""

    remedy: str

    @property
    def name(self) -> str:
        return self.remedy
