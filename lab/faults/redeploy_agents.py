"""Defines the remedy `redeploy-agents`, which applies the fix that ended the real incident.

It redeploys Consul with gossip encryption, under a key that the old agents do not have. Healing the
remedy stops the rollout. Replaced agents stay, and the next run starts with new ones.
"""

from typing import Literal

from pydantic import Field

from lab.core.cluster import Cluster
from lab.faults.effects import Effect
from lab.faults.fault import Remedy


class RedeployAgents(Remedy):
    """Replace all agents and servers, a share at a time, with or without a new key. Stops at
    heal_at_s, finished or not.
    """

    remedy: Literal["redeploy-agents"]
    target = "agents"
    title = "Agents redeployed"
    effects = (Effect.PODS_SCALED, Effect.SERVERS_RESTARTED)
    only_on_kind = "it reads the kubelet's files"

    key: Literal["new", "unchanged"] = Field(
        "new",
        description="new: a key that the old agents do not have, which is the fix; "
        "unchanged: only redeploy, which is the control arm",
    )
    verify: bool = Field(
        True, description="reject unencrypted gossip; otherwise old agents can still take part"
    )
    share_at_once: float = Field(
        0.25,
        gt=0,
        le=1,
        description="share of the pods that may be down at the same time; the default is that of "
        "Kubernetes for a rolling update",
    )
    mark: str = Field(
        "1",
        pattern=r"^[a-z0-9-]{1,20}$",
        description="name of this redeployment; must be unique within a run",
    )

    @property
    def blast_radius(self) -> str:
        return "every Consul agent and server: those with different keys cannot hear each other"

    def inject(self, cluster: Cluster) -> None:
        cluster.redeployment().begin(self.mark, self.key, self.share_at_once, verify=self.verify)

    def heal(self, cluster: Cluster) -> None:
        cluster.redeployment().stop()

    def is_active(self, cluster: Cluster) -> bool:
        return cluster.redeployment().is_under_way()

    def has_effect(self, cluster: Cluster) -> bool:
        return cluster.redeployment().count_replaced_pods() > 0
