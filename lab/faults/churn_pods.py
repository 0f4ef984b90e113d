"""Start and stop pods while no node fails: shows what scaling alone does to the gossip pool."""

from typing import Literal

from pydantic import Field, model_validator

from lab.core.cluster import Cluster
from lab.core.nodes import BackgroundScript
from lab.faults.effects import Effect
from lab.faults.fault import Fault, Period

CHURN_LOOP = "lab-churn-pods"
KUBECTL = "kubectl --kubeconfig /etc/kubernetes/admin.conf --namespace lab"
"""This command works in the control-plane node."""


class ChurnPods(Fault):
    """Scale the workload down and up in turn."""

    fault: Literal["churn-pods"]
    target = "workload"
    title = "Pods scaled up and down"
    effects = (Effect.PODS_SCALED,)
    agents_lost = "Pods were scaled up and down"
    only_on_kind = "it acts as the cluster's administrator"
    pods_low: int = Field(ge=0, le=110, description="number of pods after scaling down")
    pods_high: int = Field(ge=1, le=110, description="number of pods after scaling up, and after the heal; must be workload.pods")
    half_period_s: Period = Field(15, description="seconds between scaling up and down; pods start within 10 s")

    @model_validator(mode="after")
    def _require_low_below_high(self) -> "ChurnPods":
        if self.pods_low >= self.pods_high:
            raise ValueError(f"pods_low ({self.pods_low}) must be less than pods_high ({self.pods_high})")
        return self

    @property
    def blast_radius(self) -> str:
        return f"{self.pods_high - self.pods_low} of {self.pods_high} workload pods at a time"

    def inject(self, cluster: Cluster) -> None:
        halves = [f"{_scale_command(pods)}; sleep {self.half_period_s:g}" for pods in (self.pods_low, self.pods_high)]
        cluster.nodes.start(BackgroundScript(CHURN_LOOP, [cluster.control], f"while :; do {'; '.join(halves)}; done"))

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.end(CHURN_LOOP)
        cluster.nodes.shell(cluster.control, _scale_command(self.pods_high))

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.runs(CHURN_LOOP) or _read_replicas(cluster) != self.pods_high

    def has_effect(self, cluster: Cluster) -> bool:
        return _read_replicas(cluster) < self.pods_high


def _scale_command(pods: int) -> str:
    return f"{KUBECTL} scale deployment/app --replicas={pods}"


def _read_replicas(cluster: Cluster) -> int:
    return int(cluster.nodes.shell(cluster.control, f"{KUBECTL} get deployment/app --output=jsonpath='{{.spec.replicas}}'"))
