"""Starve nodes with CPU load alone: the control that separates the flood's CPU cost from its volume."""

from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.core.nodes import PODS, BackgroundScript
from lab.faults.fault import Fault

STRESS_LOOP = "lab-stress-node"
EFFECT_CPU_S = 0.2
"""This much CPU time proves the effect. A node with 0.1 core uses it in two seconds, and starting the script takes a tenth of it."""


class StressNode(Fault):
    """Use up the CPU of app nodes, like a busy pod."""

    fault: Literal["stress-node"]
    target = "nodes"
    title = "Nodes under CPU load"
    nodes: int = Field(1, ge=1, le=50, description="number of app nodes, the first ones by name")
    workers: int = Field(2, ge=1, le=64, description="busy processes per node; the default is more than any node's cap allows")

    @property
    def blast_radius(self) -> str:
        return f"the first {self.nodes} app nodes, and their pods"

    def inject(self, cluster: Cluster) -> None:
        script = " ".join([*["sh -c 'while :; do :; done' &"] * self.workers, "wait"])
        cluster.nodes.start(BackgroundScript(STRESS_LOOP, cluster.app_nodes[: self.nodes], script, PODS))

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.end(STRESS_LOOP)

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.runs(STRESS_LOOP)

    def has_effect(self, cluster: Cluster) -> bool:
        return cluster.nodes.used_s(STRESS_LOOP) > EFFECT_CPU_S
