"""Defines the base classes of the actions that an operator takes during an incident, in a runbook or by hand."""

from abc import ABC, abstractmethod
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, ClassVar, Protocol, runtime_checkable

from pydantic import Field, model_validator

from lab.core.cluster import Cluster
from lab.core.durations import Seconds
from lab.core.strict import Strict

Baseline = Mapping[str, Any]
"""A baseline holds, as JSON values, what an action found before it changed anything. It is stored in the ledger."""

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
    """Holds what an action can change.

    Args:
        cluster: the cluster of the run.
        queries: the clients of Consul, or None in a process that only heals. They exit with the run's process.
        queries_total: the number of blocking queries at full load.
    """

    cluster: Cluster
    queries: BlockingQueries | None = None
    queries_total: int = 0


class OperatorAction(Strict, ABC):
    """Defines the trigger and the methods that all actions share.

    `apply` and `undo` must be idempotent. `undo` may reach the cluster only through `cluster.nodes`, and must not use the replies,
    because the node agent stores its commands before the action starts.
    """

    title: ClassVar[str]
    """Buttons and charts show this label."""
    needs: ClassVar[str] = ""
    """This names a field of the experiment, such as `workload.watches`, that must not be 0 or false."""
    is_reapplied: ClassVar[bool] = False
    """If this is true, `apply` is repeated until the release, so that it also reaches new pods."""

    scales_app: ClassVar[bool] = False
    """If this is true, the action creates and deletes the app's pods."""

    action: str
    after_link: int | None = Field(None, ge=0, description="count wait_s from the time at which this link fired")
    after_action: str = Field("", description="count wait_s from the start of this earlier action")
    after_end_of: str = Field("", description="count wait_s from the time at which this earlier action was completely undone")
    wait_s: Seconds = Field(
        0, description="delay after the trigger; without one, after the start of the previous step, or else the end of the steady phase"
    )
    for_s: Seconds | None = Field(None, description="time until the action is undone; null for the rest of the run")

    @model_validator(mode="after")
    def _require_one_trigger(self) -> "OperatorAction":
        if len(given := [name for name in TRIGGER_FIELDS if getattr(self, name) not in (None, "")]) > 1:
            raise ValueError(f"a step has one trigger, but this one has {' and '.join(given)}")
        return self

    def read_baseline(self, targets: Targets) -> Baseline:
        """Read the state that `undo` restores."""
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
        """Describe the effect as measured on the system, or return None if it is not visible yet."""


class LoadShedding(OperatorAction):
    """Takes load away, and lets it back in equal steps. The platform does not count as recovered before the last step."""

    for_s: Seconds | None = Field(60, description="time until the first part of the load returns; null for the rest of the run")
    steps: int = Field(5, ge=1, le=100, description="number of equal parts in which the load returns")
    step_s: Seconds = Field(10, description="time between two of these parts")

    @abstractmethod
    def readmit(self, targets: Targets, baseline: Baseline, share: float) -> None:
        """Let this share of the shed load back, counted in total. It is more than 0 and less than 1. The call is idempotent."""
