"""Defines the base classes of the actions that an operator takes during an incident.

Unlike a fault, an action has no fixed time. The user starts it by hand, or it is a step of a
runbook and follows a *trigger*, such as a link that fires. Each action first reads a *baseline*,
the state that it must restore. Then it changes one thing, proves its effect, and is undone.
"""

import math
from abc import ABC, abstractmethod
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, ClassVar, Protocol, Self, runtime_checkable

from pydantic import Field, model_validator

from lab.core.cluster import Cluster
from lab.core.durations import Seconds
from lab.core.strict import Strict

Baseline = Mapping[str, Any]
"""A baseline, such as {"replicas": 25}, has only JSON values, because the ledger stores it."""

TRIGGER_FIELDS = ("after_link", "after_action", "after_end_of")
TIMING_FIELDS = (*TRIGGER_FIELDS, "wait_s")


@runtime_checkable
class BlockingQueries(Protocol):
    """Controls the clients that keep blocking queries open at Consul."""

    def limit_queries(self, number: int) -> None:
        """Keep only this many queries open."""

    def count_open_queries(self) -> int:
        """Return the number of connections that the clients have to Consul."""


@dataclass(frozen=True, slots=True)
class Targets:
    """Holds the things that an action can change.

    Args:
        cluster: the cluster of the run.
        queries: the clients of Consul. A process that only heals has none, because they exit with
            the run's process.
        queries_total: the number of blocking queries at full load.
    """

    cluster: Cluster
    queries: BlockingQueries | None = None
    queries_total: int = 0


class OperatorAction(Strict, ABC):
    """Defines the trigger and the methods that all actions share.

    `apply` and `undo` must be idempotent. The node agent stores the commands of `undo` before the
    action starts. So `undo` may reach the cluster only through `cluster.nodes`, and must not use
    the replies.
    """

    title: ClassVar[str]
    """Buttons and charts show the title."""

    needs: ClassVar[str] = ""
    """The action requires that this field of the experiment, such as `workload.watches`, is neither
    0 nor false."""

    is_reapplied: ClassVar[bool] = False
    """If this is true, `apply` is repeated until the release, so that it also reaches new pods."""

    scales_app: ClassVar[bool] = False
    """If this is true, the action creates and deletes the app's pods."""

    restarts_consul: ClassVar[bool] = False
    """If this is true, each Consul server exits once because of the action."""

    action: str
    after_link: int | None = Field(
        None, ge=0, description="count wait_s from the time at which this link fired"
    )
    after_action: str = Field("", description="count wait_s from the start of this earlier action")
    after_end_of: str = Field(
        "",
        description="count wait_s from the time at which this earlier action was completely undone",
    )
    wait_s: Seconds = Field(
        0,
        description="delay after the trigger; without one, after the start of the previous step, "
        "or else the end of the steady phase",
    )
    for_s: Seconds | None = Field(
        None, description="time until the action is undone; null for the rest of the run"
    )

    @model_validator(mode="after")
    def _require_one_trigger(self) -> Self:
        # Link 0 is a trigger too, so a test for truth would not do.
        triggers = [name for name in TRIGGER_FIELDS if getattr(self, name) not in (None, "")]
        if len(triggers) > 1:
            raise ValueError(f"a step has one trigger, but this one has {' and '.join(triggers)}")
        return self

    @classmethod
    def title_with(cls, settings: Mapping[str, Any]) -> str:  # noqa: ARG003
        """Return the title of the action as it ran with these settings, which a history has."""
        return cls.title

    def read_baseline(self, targets: Targets) -> Baseline:
        """Read the state that `undo` restores. The other methods get it as `baseline`."""
        return {}

    @abstractmethod
    def apply(self, targets: Targets, baseline: Baseline) -> None:
        """Start the action."""

    @abstractmethod
    def undo(self, targets: Targets, baseline: Baseline) -> None:
        """Restore the baseline at once."""

    @abstractmethod
    def is_active(self, targets: Targets, baseline: Baseline) -> bool:
        """Return whether any part of the action is still in place."""

    @abstractmethod
    def prove_effect(self, targets: Targets, baseline: Baseline) -> str | None:
        """Describe the effect as measured on the system, or return None until it is visible."""


class LoadShedding(OperatorAction):
    """Takes load away, and later lets it back in equal steps.

    The platform does not count as recovered before the last step.
    """

    for_s: Seconds | None = Field(
        60,
        description="time until the first part of the load returns; null for the rest of the run",
    )
    steps: int = Field(
        5, ge=1, le=100, description="number of equal parts in which the load returns"
    )
    step_s: Seconds = Field(10, description="time between two of these parts")

    @abstractmethod
    def readmit(self, targets: Targets, baseline: Baseline, share: float) -> None:
        """Let a part of the shed load back. The call is idempotent.

        `share` includes the earlier steps, and is strictly between 0 and 1.
        """


def floor_share(share: float, total: int) -> int:
    """Return this share of a count, rounded down."""
    # Floats make 0.29 * 100 a little less than 29, which must not become 28.
    return math.floor(round(share * total, 6))
