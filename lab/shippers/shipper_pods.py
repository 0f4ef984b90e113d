"""Reads the state of a log shipper's pods from their Kubernetes objects."""

from dataclasses import dataclass

from lab.adapters.kube import Object
from lab.deployments.deployment import Deployment
from lab.logs.objects import OWNER_LABEL

DEFAULT_GRACE_S = 30


@dataclass(frozen=True, slots=True)
class ShipperPod:
    """Describes a shipper's pod. `container_id` is empty until the container has started once."""

    name: str
    uid: str
    container_id: str = ""
    ready: bool = False
    restarts: int = 0
    last_exit_code: int | None = None
    oom_killed: bool = False
    grace_s: int = DEFAULT_GRACE_S

    @property
    def has_started(self) -> bool:
        return bool(self.container_id)


def pods_of(deployment: Deployment, pods: list[Object]) -> list[ShipperPod]:
    """Pick the pods that run a shipper from those of all shippers."""
    labels = {*deployment.workload.selector.items(), (OWNER_LABEL, deployment.name)}
    matching = [pod for pod in pods if labels <= pod["metadata"]["labels"].items()]
    return [_parse_pod(pod, deployment.workload.container) for pod in matching]


def _parse_pod(pod: Object, container: str) -> ShipperPod:
    statuses = pod.get("status", {}).get("containerStatuses", ())
    status: Object = next((status for status in statuses if status["name"] == container), {})
    last_exit = status.get("lastState", {}).get("terminated") or {}
    is_being_deleted = "deletionTimestamp" in pod["metadata"]
    _runtime, _, container_id = status.get("containerID", "").rpartition("//")

    return ShipperPod(
        name=pod["metadata"]["name"],
        uid=pod["metadata"]["uid"],
        container_id=container_id,
        ready=bool(status.get("ready")) and not is_being_deleted,
        restarts=status.get("restartCount", 0),
        last_exit_code=last_exit.get("exitCode"),
        oom_killed=last_exit.get("reason") == "OOMKilled",
        grace_s=pod["spec"].get("terminationGracePeriodSeconds", DEFAULT_GRACE_S),
    )
