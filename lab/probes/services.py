"""Records the restarts of Kafka, Consul's servers, Vault and the load balancer, whose effects could pass for the cascade."""

from collections.abc import Iterable

from lab.adapters.kube import NAME_LABEL, KubeCollection, Object
from lab.core.protocols import Emit
from lab.probes.reflector import Reflector

SERVICE_POD_SELECTOR = f"{NAME_LABEL} in (kafka,consul,vault,balancer)"


def service_name(pod: Object, container: str) -> str:
    """Return a short name of a container, such as `consul-1` or `balancer-users`."""
    name = "balancer" if pod["metadata"]["labels"][NAME_LABEL] == "balancer" else str(pod["metadata"]["name"])
    return name if len(pod["spec"]["containers"]) == 1 else f"{name}-{container}"


class ServiceWatch(Reflector):
    """Emits a `service_exit` event for each container that exits after the first list, and for each pod that is deleted."""

    name = "services"

    def __init__(self, source: KubeCollection) -> None:
        super().__init__(source)
        self._pods: dict[str, Object] = {}
        self._exits: set[tuple[str, str, str]] = set()
        self._has_listed = False

    def replace(self, objects: Iterable[Object], emit: Emit) -> None:
        listed = {pod["metadata"]["uid"]: pod for pod in objects}
        for uid, pod in (self._pods | listed).items():
            self.apply("MODIFIED" if uid in listed else "DELETED", pod, emit)
        self._has_listed = True

    def apply(self, change: str, item: Object, emit: Emit) -> None:
        uid = item["metadata"]["uid"]
        if change == "DELETED" or item["metadata"].get("deletionTimestamp"):
            if self._pods.pop(uid, None):
                emit("service_exit", {"service": item["metadata"]["name"], "reason": "Deleted"})
            return
        self._pods[uid] = item
        for status in item.get("status", {}).get("containerStatuses", []):
            for ended in filter(None, (status.get(state, {}).get("terminated") for state in ("lastState", "state"))):
                key = (uid, status["name"], ended.get("containerID", ""))
                if self._has_listed and key not in self._exits:
                    service = service_name(item, status["name"])
                    emit("service_exit", {"service": service, "reason": ended.get("reason") or "Error", "exit_code": ended["exitCode"]})
                self._exits.add(key)
