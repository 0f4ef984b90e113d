"""Defines the action `scale-app`, which sheds load by scaling the app's Deployment down.

The baseline is the number of replicas from before, to which the action then returns in steps.
"""

from typing import Literal

from pydantic import Field

from lab.core.formatting import pluralize
from lab.faults.kubectl import KUBECTL, scale_app_command
from lab.faults.operator_action import Baseline, LoadShedding, Targets, floor_share

KUBECTL_TIMEOUT_S = 15.0
"""The API server can take several seconds while pods are being evicted."""


class ScaleApp(LoadShedding):
    """Scale the app down, and then ramp it up again. Lines that a deleted pod has not shipped are
    lost.
    """

    action: Literal["scale-app"]
    title = "Scale the app down"
    scales_app = True

    keep_share: float = Field(
        0, ge=0, lt=1, description="share of the pods that remain, rounded down"
    )

    def read_baseline(self, targets: Targets) -> Baseline:
        return {"replicas": _read_replicas(targets, "spec")}

    def apply(self, targets: Targets, baseline: Baseline) -> None:
        _scale(targets, self._pods_to_keep(baseline))

    def readmit(self, targets: Targets, baseline: Baseline, share: float) -> None:
        kept = self._pods_to_keep(baseline)
        shed = baseline["replicas"] - kept
        _scale(targets, kept + round(share * shed))

    def undo(self, targets: Targets, baseline: Baseline) -> None:
        _scale(targets, baseline["replicas"])

    def is_active(self, targets: Targets, baseline: Baseline) -> bool:
        return bool(_read_replicas(targets, "spec") != baseline["replicas"])

    def prove_effect(self, targets: Targets, baseline: Baseline) -> str | None:
        pods_left = _read_replicas(targets, "status")
        if pods_left > self._pods_to_keep(baseline):
            return None
        return f"the app has {pods_left} of {pluralize(baseline['replicas'], 'pod')} left"

    def _pods_to_keep(self, baseline: Baseline) -> int:
        return floor_share(self.keep_share, int(baseline["replicas"]))


def _scale(targets: Targets, replicas: int) -> None:
    _run_in_control_plane(targets, scale_app_command(replicas))


def _read_replicas(targets: Targets, part: Literal["spec", "status"]) -> int:
    """Return how many pods the app should have (spec) or has (status), without terminating ones."""
    command = f"{KUBECTL} get deployment/app --output=jsonpath='replicas={{.{part}.replicas}}'"
    _, _, count = _run_in_control_plane(targets, command).rpartition("replicas=")
    return int(count or 0)  # Kubernetes omits a status of 0.


def _run_in_control_plane(targets: Targets, command: str) -> str:
    cluster = targets.cluster
    return cluster.nodes.shell(cluster.control, command, timeout_s=KUBECTL_TIMEOUT_S)
