"""Defines the experiment of a stored run as the checks read it. Unlike `Experiment`, it accepts what any version of the lab has stored."""

from typing import Any, Literal

from pydantic import BaseModel, ConfigDict, Field

from lab.experiments.experiment import NAME_PATTERN, Expected, Experiment, Shape, Workload
from lab.experiments.limits import Limit
from lab.experiments.links import unmeasured_links

_Number = int | float
"""A whole number stays whole, so that a comparison of two runs shows it as it was stored."""


class LenientModel(BaseModel):
    """Fills in defaults for missing settings, and keeps unknown ones."""

    model_config = ConfigDict(extra="allow", frozen=True, allow_inf_nan=False)


def _default(model: type[BaseModel], name: str, **constraints: Any) -> Any:
    """Return a field with the default that it has in an experiment file."""
    return Field(model.model_fields[name].default, **constraints)


class StoredWorkload(LenientModel):
    """Holds the settings of the workload that the checks read."""

    pods: int = _default(Workload, "pods")
    logging: bool = True
    consul_and_vault: bool = True
    requests_per_s: _Number = _default(Workload, "requests_per_s")
    lines_per_request: int = _default(Workload, "lines_per_request")
    flood_lines_per_s: _Number = 0
    backlog_s: _Number = Field(0, exclude_if=lambda seconds: not seconds)


class StoredShape(LenientModel):
    """Holds the settings of the nodes that the checks read."""

    cap_multiple: _Number = _default(Shape, "cap_multiple", gt=0)
    cap_period_s: _Number = _default(Shape, "cap_period_s")
    pods_weight: _Number = _default(Shape, "pods_weight")
    node_grace_period_s: _Number = _default(Shape, "node_grace_period_s")


class StoredVault(LenientModel):
    """Holds where Vault keeps its data."""

    storage: str = "consul"


class StoredNeighbour(LenientModel):
    """Holds the settings of the clusters without faults."""

    pods: int = 0
    pool: Literal["shared", "own"] = "shared"
    clusters: int = 1


class StoredClusters(LenientModel):
    """Holds the number of clusters that share the workload."""

    count: int = 1


class StoredFault(LenientModel):
    """Holds a fault, whose other settings only its own class knows."""

    fault: str


class StoredRemedy(LenientModel):
    """Holds a remedy, whose other settings only its own class knows."""

    remedy: str


class StoredStep(LenientModel):
    """Holds a step of the runbook and its trigger."""

    action: str
    after_link: int | None = None
    after_action: str = ""
    after_end_of: str = ""


class StoredExperiment(LenientModel):
    """Holds the settings that the checks read. `Experiment` describes them."""

    name: str = Field(pattern=NAME_PATTERN)
    title: str = ""
    hypothesis: str = ""
    hypothesis_links: list[int] = Field(default_factory=list)
    steady_s: _Number = _default(Experiment, "steady_s")
    outage_s: _Number = _default(Experiment, "outage_s")
    recovery_s: _Number = _default(Experiment, "recovery_s")
    recovery_stable_s: _Number = _default(Experiment, "recovery_stable_s")
    metastable_after_s: _Number = _default(Experiment, "metastable_after_s")
    stop_early: bool = False
    hold: bool = False
    workload: StoredWorkload = StoredWorkload()
    shape: StoredShape = StoredShape()
    vault: StoredVault = StoredVault()
    neighbour: StoredNeighbour | None = None
    clusters: StoredClusters = StoredClusters()
    faults: list[StoredFault] = Field(default_factory=list)
    remedies: list[StoredRemedy] = Field(default_factory=list)
    runbook: list[StoredStep] = Field(default_factory=list)
    limits: list[Limit] = Field(default_factory=list)
    expected: Expected

    @property
    def unmeasured_links(self) -> frozenset[int]:
        """Return the links that a run of this experiment has no probes for."""
        return unmeasured_links(has_consul=self.workload.consul_and_vault, clusters=self.clusters.count)
