"""Kill many Consul agents at once. They cannot leave the pool cleanly, as on a node whose runtime is starved."""

from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.faults import waves
from lab.faults.fault import Fault, Period
from lab.faults.reach import ClusterSize

KILL_LOOP = "lab-kill-agents"
_CONSEQUENCE = "in each wave, and what is known of their pods' health"


class KillAgents(Fault):
    """Kill Consul agents of the workload repeatedly, without a graceful leave."""

    fault: Literal["kill-agents"]
    target = "agents"
    own_links = (5,)
    title = "Agents killed"
    agents_lost = "Consul agents were killed"
    share: float = Field(0.5, gt=0, le=1, description="share of each app node's agents to kill each time; each node rounds up")
    every_s: Period = Field(20, description="seconds between two kills; after the default, the kubelets have restarted most agents")

    @property
    def blast_radius(self) -> str:
        return f"{waves.describe_share(self.share)} {_CONSEQUENCE}"

    def blast_radius_on(self, size: ClusterSize) -> str:
        return f"{waves.describe_count(self.share, size)} {_CONSEQUENCE}"

    def inject(self, cluster: Cluster) -> None:
        waves.start(cluster, KILL_LOOP, self.share, "KILL", f"sleep {self.every_s:g}")

    def heal(self, cluster: Cluster) -> None:
        """Stop killing agents. The kubelets restart the killed ones after their back-off."""
        cluster.nodes.end(KILL_LOOP)

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.runs(KILL_LOOP)

    def has_effect(self, cluster: Cluster) -> bool:
        return waves.signals_sent(cluster, KILL_LOOP) > 0
