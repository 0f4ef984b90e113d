"""Defines the fault `pause-agents`, which freezes Consul agents for a while, in waves.

As on a node without CPU, an agent is alive but silent, and then busy with all that it was sent. The
pattern follows the blocked members in Dadgar, Phillips and Currey, "Lifeguard: Local Health
Awareness for More Accurate Failure Detection" (2018).
"""

from signal import SIGCONT
from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.faults import waves
from lab.faults.fault import Fault, Period
from lab.faults.reach import ClusterSize

SCRIPT_NAME = "lab-pause-agents"
_BLAST_RADIUS = "{agents} at a time, and what the gossip pool believes about them"


class PauseAgents(Fault):
    """Freeze and resume Consul agents of the workload in turn, like starved nodes do. Messages to
    them wait in the meantime.
    """

    fault: Literal["pause-agents"]
    target = "agents"
    own_links = (5,)  # The gossip pool churns.
    title = "Agents frozen"
    agents_lost = "Consul agents were frozen and resumed"

    share: float = Field(
        0.5,
        gt=0,
        le=1,
        description="share of each app node's agents to freeze at a time, chosen at random each "
        "time; each node rounds up",
    )
    away_s: Period = Field(
        12,
        description="seconds frozen; the default exceeds the 9.2 s (4 x log10(200) x 1 s) after "
        "which a pool of 200 declares a member dead",
    )
    back_s: Period = Field(
        4,
        description="seconds running in between; the default is enough to refute the suspicion, "
        "but not to settle",
    )

    @property
    def blast_radius(self) -> str:
        return _BLAST_RADIUS.format(agents=waves.describe_share(self.share))

    def blast_radius_on(self, size: ClusterSize) -> str:
        return _BLAST_RADIUS.format(agents=waves.describe_count(self.share, size))

    def inject(self, cluster: Cluster) -> None:
        resume_all = f"pkill -CONT -x {waves.AGENT_PROGRAM}"
        between = f"sleep {self.away_s:g}; {resume_all}; sleep {self.back_s:g}"
        waves.start(cluster, SCRIPT_NAME, self.share, "STOP", between)

    def heal(self, cluster: Cluster) -> None:
        cluster.nodes.end(SCRIPT_NAME)
        # The script may have ended while agents were frozen.
        cluster.nodes.signal(cluster.app_nodes, waves.AGENT_PROGRAM, SIGCONT)

    def is_active(self, cluster: Cluster) -> bool:
        nodes = cluster.nodes
        return nodes.runs(SCRIPT_NAME) or nodes.stopped(cluster.app_nodes, waves.AGENT_PROGRAM)

    def has_effect(self, cluster: Cluster) -> bool:
        return waves.count_signals(cluster, SCRIPT_NAME) > 0
