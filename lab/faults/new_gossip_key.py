"""Defines the action `new-gossip-key`, with which Target cured its poisoned gossip pool.

The action has nothing to undo on the nodes: the redeployment first marks the cluster as changed, so
the next run replaces all of it.
"""

from collections.abc import Mapping
from typing import Any, Literal
from uuid import uuid4

from pydantic import Field

from lab.faults.operator_action import Baseline, OperatorAction, Targets


class NewGossipKey(OperatorAction):
    """Restart Consul's servers with a gossip key that the old agents do not have, and replace all
    pods.
    """

    action: Literal["new-gossip-key"]
    title = "Redeploy Consul"
    needs = "workload.consul_and_vault"
    scales_app = True
    restarts_consul = True

    key: Literal["new", "unchanged"] = Field(
        "new", description="unchanged: only redeploy, which is the control"
    )
    verify: bool = Field(
        True, description="reject unencrypted gossip; otherwise old agents can still take part"
    )
    share_at_once: float = Field(
        1.0,
        gt=0,
        le=1,
        description="share of the pods that may be down at the same time, but at least one pod",
    )

    @classmethod
    def title_with(cls, settings: Mapping[str, Any]) -> str:
        if settings.get("key") == "unchanged":
            return f"{cls.title} without a new gossip key"
        return f"{cls.title} with a new gossip key"

    def read_baseline(self, targets: Targets) -> Baseline:
        # With this mark, a repeated `apply` starts no second redeployment.
        return {"mark": uuid4().hex[:8]}

    def apply(self, targets: Targets, baseline: Baseline) -> None:
        redeployment = targets.cluster.redeployment()
        redeployment.begin(baseline["mark"], self.key, self.share_at_once, verify=self.verify)

    def undo(self, targets: Targets, baseline: Baseline) -> None:
        pass

    def is_active(self, targets: Targets, baseline: Baseline) -> bool:
        return False

    def prove_effect(self, targets: Targets, baseline: Baseline) -> str | None:
        if not targets.cluster.redeployment().count_replaced_pods():
            return None
        if self.key == "new":
            return "Consul's servers were restarted with a new key, and the pods are being replaced"
        return "Consul's servers were restarted without a new key, and the pods are being replaced"
