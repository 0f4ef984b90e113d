"""Defines the `kubernetes` group of an experiment: what happens to the pods of a lost node.

A node is *lost* when Kubernetes marks it NotReady. These fields decide whether its pods are
evicted, how soon, and whether they fit on the other nodes. The defaults evict much sooner than
Kubernetes does, and the descriptions give Kubernetes' own defaults.
"""

from typing import Annotated, Literal

from pydantic import AfterValidator, Field

from lab.core.strict import Strict
from lab.experiments.traits import SIMULATED, Traits

TOLERATION_S = 10
"""The pods of manifests/workload/app.yaml stay on a lost node for this long."""

_CONTROLLER_MANAGER_FLAG = Traits(simulated=False, needs_kind="it restarts the controller manager")
_NEEDS_CAPS = Traits(simulated=False, needs_kind="it depends on the nodes' CPU caps")


def _refuse_rate_of_one(rate: float) -> float:
    # Kubernetes' limiter that blocks all evictions reports a rate of 1, and Kubernetes replaces a
    # limiter only by one with another rate.
    if rate == 1:
        raise ValueError(
            "an eviction rate of exactly 1 can stop all evictions in Kubernetes 1.34; "
            "use 0.99 or 1.01"
        )
    return rate


EvictionRate = Annotated[float, Field(ge=0, le=100), AfterValidator(_refuse_rate_of_one)]
"""The number of lost nodes per second whose pods are evicted."""


class Kubernetes(Strict):
    """Configures evictions and scheduling.
    The last four fields are the flags of kube-controller-manager that slow evictions down.
    """

    evict_pods: Annotated[bool, SIMULATED] = Field(
        default=True,
        description="evict the workload's pods from a lost node; "
        "otherwise their tolerations have no time limit",
    )
    toleration_s: Annotated[int, SIMULATED] = Field(
        TOLERATION_S,
        ge=TOLERATION_S,
        le=3600,
        description="time for which the workload's pods stay on a lost node before they are "
        "evicted; Kubernetes' default is 300 s",
    )
    cpu_requests: Annotated[Literal["minimal", "honest"], _NEEDS_CAPS] = Field(
        "minimal",
        description="minimal lets any number of pods fit on a node; "
        "with honest, the scheduler sees it as full as its cap is",
    )
    max_skew: Annotated[int, SIMULATED] = Field(
        0,
        ge=0,
        le=110,
        exclude_if=lambda skew: not skew,
        description="a node takes at most this many pods more than the emptiest one, lost nodes "
        "included, so replacements spread over the nodes; 0 for no limit",
    )

    node_eviction_rate: Annotated[EvictionRate, _CONTROLLER_MANAGER_FLAG] = Field(
        5, description="lost nodes per second whose pods are evicted; Kubernetes' default is 0.1"
    )
    secondary_node_eviction_rate: Annotated[EvictionRate, _CONTROLLER_MANAGER_FLAG] = Field(
        0.01, description="the same in an unhealthy zone of a large cluster"
    )
    unhealthy_zone_threshold: Annotated[float, _CONTROLLER_MANAGER_FLAG] = Field(
        1,
        gt=0,
        le=1,
        description="a zone is unhealthy if this share of all nodes, and at least 3, are lost; "
        "Kubernetes' default is 0.55",
    )
    large_cluster_size_threshold: Annotated[int, _CONTROLLER_MANAGER_FLAG] = Field(
        0,
        ge=0,
        le=5000,
        description="an unhealthy zone with at most this many nodes evicts nothing; "
        "Kubernetes' default is 50",
    )

    @property
    def eviction_flags(self) -> dict[str, float]:
        """Return the controller manager's flags, such as `{"node-eviction-rate": 5, ...}`."""
        flags = self.model_dump(exclude={"evict_pods", "toleration_s", "cpu_requests", "max_skew"})
        return {name.replace("_", "-"): value for name, value in flags.items()}
