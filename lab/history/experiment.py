"""Defines the experiment of a stored run, as the checks read it.

`Experiment` rejects whatever today's lab cannot run, but a history may come from any version of the
lab. So these models name only the settings that the checks need, and accept all others unchecked.
`lab.experiments.experiment` explains what each setting means.
"""

from typing import Any, Literal

from pydantic import BaseModel, ConfigDict, Field

from lab.experiments.experiment import Experiment
from lab.experiments.kubernetes import Kubernetes
from lab.experiments.limits import Limit
from lab.experiments.links import unmeasured_links
from lab.experiments.model import NAME_PATTERN, Expected, Shape, Workload

_Number = int | float
"""A whole number stays whole, so that a comparison of two runs shows it as it was stored."""


class LenientModel(BaseModel):
    """Fills in defaults for missing settings, and keeps unknown ones."""

    model_config = ConfigDict(extra="allow", frozen=True, allow_inf_nan=False)


def _default_from(model: type[BaseModel], name: str, **constraints: Any) -> Any:
    """Return a field with the same default as the field `name` of an experiment's model."""
    return Field(model.model_fields[name].default, **constraints)


class StoredWorkload(LenientModel):
    """Describes the pods, and the load on them."""

    pods: int = _default_from(Workload, "pods")
    logging: bool = True
    consul_and_vault: bool = True
    requests_per_s: _Number = _default_from(Workload, "requests_per_s")
    lines_per_request: int = _default_from(Workload, "lines_per_request")
    flood_lines_per_s: _Number = 0
    backlog_s: _Number = Field(0, exclude_if=lambda seconds: not seconds)


class StoredShape(LenientModel):
    """Describes the nodes: their CPU caps and weights, and how soon they count as lost."""

    cap_multiple: _Number = _default_from(Shape, "cap_multiple", gt=0)
    cap_period_s: _Number = _default_from(Shape, "cap_period_s")
    pods_weight: _Number = _default_from(Shape, "pods_weight")
    node_grace_period_s: _Number = _default_from(Shape, "node_grace_period_s")


class StoredKubernetes(LenientModel):
    """Says whether and when pods are evicted from a lost node."""

    evict_pods: bool = True
    toleration_s: _Number = _default_from(Kubernetes, "toleration_s")


class StoredRestOfPool(LenientModel):
    """Says how many members the stand-in for the rest of the gossip pool may announce."""

    members: int = 0


class StoredVault(LenientModel):
    """Says where Vault keeps its data."""

    storage: str = "consul"


class StoredNeighbour(LenientModel):
    """Describes the clusters that run beside the lab's own, without faults."""

    pods: int = 0
    pool: Literal["shared", "own"] = "shared"
    clusters: int = 1


class StoredClusters(LenientModel):
    """Says how many clusters share the workload."""

    count: int = 1


class StoredFault(LenientModel):
    """Names a fault. Only the fault's own class knows its other settings."""

    fault: str


class StoredStep(LenientModel):
    """Names the action of one step in the runbook, and its trigger."""

    action: str
    after_link: int | None = None
    after_action: str = ""
    after_end_of: str = ""


class StoredExperiment(LenientModel):
    """Describes the experiment of a stored run. Only its name and `expected` are required."""

    name: str = Field(pattern=NAME_PATTERN)
    title: str = ""
    hypothesis: str = ""
    hypothesis_links: list[int] = Field(default_factory=list)

    steady_s: _Number = _default_from(Experiment, "steady_s")
    outage_s: _Number = _default_from(Experiment, "outage_s")
    recovery_s: _Number = _default_from(Experiment, "recovery_s")
    recovery_stable_s: _Number = _default_from(Experiment, "recovery_stable_s")
    metastable_after_s: _Number = _default_from(Experiment, "metastable_after_s")
    stop_early: bool = False
    hold: bool = False

    workload: StoredWorkload = StoredWorkload()
    shape: StoredShape = StoredShape()
    kubernetes: StoredKubernetes = StoredKubernetes()
    rest_of_pool: StoredRestOfPool | None = Field(None, exclude_if=lambda rest: rest is None)
    vault: StoredVault = StoredVault()
    neighbour: StoredNeighbour | None = None
    clusters: StoredClusters = StoredClusters()

    faults: list[StoredFault] = Field(default_factory=list)
    runbook: list[StoredStep] = Field(default_factory=list)

    limits: list[Limit] = Field(default_factory=list)
    expected: Expected

    @property
    def unmeasured_links(self) -> frozenset[int]:
        """Return the links of the cascade for which a run of this experiment has no probes."""
        has_consul = self.workload.consul_and_vault
        return unmeasured_links(has_consul=has_consul, clusters=self.clusters.count)
