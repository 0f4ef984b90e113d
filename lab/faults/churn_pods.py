"""Defines the fault `churn-pods`, which starts and stops pods while no node fails.

Each pod has a Consul agent, so this shows what scaling alone does to the gossip pool.
"""

from typing import Literal, Self

from pydantic import Field, model_validator

from lab.core.cluster import Cluster
from lab.core.nodes import BackgroundScript
from lab.faults.effects import Effect
from lab.faults.fault import Fault, Period
from lab.faults.kubectl import count_replicas_command, scale_app_command

SCRIPT_NAME = "lab-churn-pods"


class ChurnPods(Fault):
    """Scale the workload down and up in turn."""

    fault: Literal["churn-pods"]
    target = "workload"
    title = "Pods scaled up and down"
    effects = (Effect.PODS_SCALED,)
    agents_lost = "Pods were scaled up and down"
    only_on_kind = "it acts as the cluster's administrator"

    pods_low: int = Field(ge=0, le=110, description="number of pods after scaling down")
    pods_high: int = Field(
        ge=1,
        le=110,
        description="number of pods after scaling up, and after the heal; must be workload.pods",
    )
    half_period_s: Period = Field(
        15, description="seconds between scaling up and down; pods start within 10 s"
    )

    @model_validator(mode="after")
    def _require_low_below_high(self) -> Self:
        if self.pods_low >= self.pods_high:
            raise ValueError(
                f"pods_low ({self.pods_low}) must be less than pods_high ({self.pods_high})"
            )
        return self

    @property
    def blast_radius(self) -> str:
        return f"{self.pods_high - self.pods_low} of {self.pods_high} workload pods at a time"

    def inject(self, cluster: Cluster) -> None:
        scale_down = scale_app_command(self.pods_low)
        scale_up = scale_app_command(self.pods_high)
        wait = f"sleep {self.half_period_s:g}"

        script = f"while :; do {scale_down}; {wait}; {scale_up}; {wait}; done"
        cluster.nodes.start(BackgroundScript(SCRIPT_NAME, [cluster.control], script))

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.end(SCRIPT_NAME)
        cluster.nodes.shell(cluster.control, scale_app_command(self.pods_high))

    def is_active(self, cluster: Cluster) -> bool:
        # The script may have ended while the app was scaled down.
        return cluster.nodes.runs(SCRIPT_NAME) or _wanted_pods(cluster) != self.pods_high

    def has_effect(self, cluster: Cluster) -> bool:
        return _wanted_pods(cluster) < self.pods_high


def _wanted_pods(cluster: Cluster) -> int:
    return int(cluster.nodes.shell(cluster.control, count_replicas_command("spec")))
