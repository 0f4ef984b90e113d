"""Scales the app's Deployment down, and up again in steps."""

import math
from typing import Literal

from pydantic import Field

from lab.core.formatting import pluralize
from lab.faults.churn_pods import KUBECTL
from lab.faults.operator_action import Baseline, LoadShedding, Targets

KUBECTL_TIMEOUT_S = 15.0
"""The API server can take several seconds while pods are being evicted."""


class ScaleApp(LoadShedding):
    """Scale the app down, and then ramp it up again. Lines that a deleted pod has not shipped are lost."""

    action: Literal["scale-app"]
    title = "Scale the app down"
    scales_app = True
    keep_share: float = Field(0, ge=0, lt=1, description="share of the pods that remain, rounded down")

    def read_baseline(self, targets: Targets) -> Baseline:
        return {"replicas": _read_replicas(targets, "spec")}

    def apply(self, targets: Targets, baseline: Baseline) -> None:
        _scale(targets, self._kept(baseline))

    def readmit(self, targets: Targets, baseline: Baseline, share: float) -> None:
        kept = self._kept(baseline)
        _scale(targets, kept + round(share * (baseline["replicas"] - kept)))

    def undo(self, targets: Targets, baseline: Baseline) -> None:
        _scale(targets, baseline["replicas"])

    def is_active(self, targets: Targets, baseline: Baseline) -> bool:
        return bool(_read_replicas(targets, "spec") != baseline["replicas"])

    def prove_effect(self, targets: Targets, baseline: Baseline) -> str | None:
        pods = _read_replicas(targets, "status")
        return f"the app has {pods} of {pluralize(baseline['replicas'], 'pod')} left" if pods <= self._kept(baseline) else None

    def _kept(self, baseline: Baseline) -> int:
        return math.floor(round(self.keep_share * int(baseline["replicas"]), 6))


def _scale(targets: Targets, replicas: int) -> None:
    _kubectl(targets, f"scale deployment/app --replicas={replicas}")


def _read_replicas(targets: Targets, part: str) -> int:
    """Return the wanted (`spec`) or the existing (`status`) pods, without terminating ones. Kubernetes omits a status of 0."""
    return int(_kubectl(targets, f"get deployment/app --output=jsonpath='replicas={{.{part}.replicas}}'").split("replicas=")[-1] or 0)


def _kubectl(targets: Targets, arguments: str) -> str:
    return targets.cluster.nodes.shell(targets.cluster.control, f"{KUBECTL} {arguments}", timeout_s=KUBECTL_TIMEOUT_S)
