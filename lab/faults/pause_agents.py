"""Freeze Consul agents for a while, as on a node without CPU: they are alive but silent, then busy with everything they were sent.

The pattern follows the blocked members in Dadgar, Phillips, Currey, "Lifeguard: Local Health Awareness for More Accurate Failure
Detection" (2018).
"""

from signal import SIGCONT
from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.faults import waves
from lab.faults.fault import Fault, Period
from lab.faults.reach import ClusterSize

PAUSE_LOOP = "lab-pause-agents"
_CONSEQUENCE = "at a time, and what the gossip pool believes about them"


class PauseAgents(Fault):
    """Freeze and resume Consul agents of the workload in turn, like starved nodes do. Messages to them wait in the meantime."""

    fault: Literal["pause-agents"]
    target = "agents"
    own_links = (5,)
    title = "Agents frozen"
    agents_lost = "Consul agents were frozen and resumed"
    share: float = Field(
        0.5, gt=0, le=1, description="share of each app node's agents to freeze at a time, chosen at random each time; each node rounds up"
    )
    away_s: Period = Field(
        12,
        description="seconds frozen; the default exceeds the 9.2 s (4 x log10(200) x 1 s) after which a pool of 200 declares a member dead",
    )
    back_s: Period = Field(4, description="seconds running in between; the default is enough to refute the suspicion, but not to settle")

    @property
    def blast_radius(self) -> str:
        return f"{waves.describe_share(self.share)} {_CONSEQUENCE}"

    def blast_radius_on(self, size: ClusterSize) -> str:
        return f"{waves.describe_count(self.share, size)} {_CONSEQUENCE}"

    def inject(self, cluster: Cluster) -> None:
        between = f"sleep {self.away_s:g}; pkill -CONT -x {waves.AGENT_PROGRAM}; sleep {self.back_s:g}"
        waves.start(cluster, PAUSE_LOOP, self.share, "STOP", between)

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.end(PAUSE_LOOP)
        cluster.nodes.signal(cluster.app_nodes, waves.AGENT_PROGRAM, SIGCONT)

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.nodes.runs(PAUSE_LOOP) or cluster.nodes.stopped(cluster.app_nodes, waves.AGENT_PROGRAM)

    def has_effect(self, cluster: Cluster) -> bool:
        return waves.signals_sent(cluster, PAUSE_LOOP) > 0
