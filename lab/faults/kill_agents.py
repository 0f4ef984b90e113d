"""Defines the fault `kill-agents`, which kills many Consul agents at once, in waves.

A killed agent cannot tell the gossip pool that it leaves. The same happens on a node whose
container runtime is starved.
"""

from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.faults import waves
from lab.faults.fault import Fault, Period
from lab.faults.reach import ClusterSize

SCRIPT_NAME = "lab-kill-agents"
_BLAST_RADIUS = "{agents} in each wave, and what is known of their pods' health"


class KillAgents(Fault):
    """Kill Consul agents of the workload repeatedly, without a graceful leave."""

    fault: Literal["kill-agents"]
    target = "agents"
    own_links = (5,)  # The gossip pool churns.
    title = "Agents killed"
    agents_lost = "Consul agents were killed"

    share: float = Field(
        0.5,
        gt=0,
        le=1,
        description="share of each app node's agents to kill each time; each node rounds up",
    )
    every_s: Period = Field(
        20,
        description="seconds between two kills; after the default, the kubelets have restarted "
        "most agents",
    )

    @property
    def blast_radius(self) -> str:
        return _BLAST_RADIUS.format(agents=waves.describe_share(self.share))

    def blast_radius_on(self, size: ClusterSize) -> str:
        return _BLAST_RADIUS.format(agents=waves.describe_count(self.share, size))

    def inject(self, cluster: Cluster) -> None:
        waves.start(cluster, SCRIPT_NAME, self.share, "KILL", between=f"sleep {self.every_s:g}")

    def heal(self, cluster: Cluster) -> None:
        """Stop killing agents. The kubelets restart the killed ones after their back-off."""
        cluster.nodes.end(SCRIPT_NAME)

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.runs(SCRIPT_NAME)

    def has_effect(self, cluster: Cluster) -> bool:
        return waves.count_signals(cluster, SCRIPT_NAME) > 0
