"""Records the restarts of Kafka, Consul's servers, Vault and the load balancer.

Such a restart could pass for the cascading failure under test, so the verdict must know about it.
"""

from collections.abc import Iterable, Iterator

from lab.adapters.kube import NAME_LABEL, KubeCollection, Object
from lab.core.protocols import Emit
from lab.probes.reflector import Reflector

SERVICE_POD_SELECTOR = f"{NAME_LABEL} in (kafka,consul,vault,balancer)"


def service_name(pod: Object, container: str) -> str:
    """Return a short name for a container of a service, such as `consul-1` or `balancer-users`."""
    is_balancer = pod["metadata"]["labels"][NAME_LABEL] == "balancer"
    name = "balancer" if is_balancer else str(pod["metadata"]["name"])
    if len(pod["spec"]["containers"]) == 1:
        return name
    return f"{name}-{container}"


class ServiceWatch(Reflector):
    """Emits a `service_exit` event for each container that exits, and each pod that is deleted."""

    name = "services"

    def __init__(self, source: KubeCollection) -> None:
        super().__init__(source)
        self._pods_by_uid: dict[str, Object] = {}
        self._known_exits: set[tuple[str, str, str]] = set()  # pod uid, container name and id
        self._has_listed = False

    def replace(self, objects: Iterable[Object], emit: Emit) -> None:
        listed_pods = {pod["metadata"]["uid"]: pod for pod in objects}
        # A known pod that is no longer listed was deleted while the watch was down.
        known_and_listed_pods = self._pods_by_uid | listed_pods
        for uid, pod in known_and_listed_pods.items():
            self.apply("MODIFIED" if uid in listed_pods else "DELETED", pod, emit)
        self._has_listed = True

    def apply(self, change: str, item: Object, emit: Emit) -> None:
        metadata = item["metadata"]
        if change == "DELETED" or metadata.get("deletionTimestamp"):
            # A deletion takes several changes, and only the first one is reported.
            if self._pods_by_uid.pop(metadata["uid"], None):
                emit("service_exit", {"service": metadata["name"], "reason": "Deleted"})
            return

        self._pods_by_uid[metadata["uid"]] = item
        for status in item.get("status", {}).get("containerStatuses", []):
            for termination in _terminations(status):
                self._record_exit(item, status["name"], termination, emit)

    def _record_exit(self, pod: Object, container: str, termination: Object, emit: Emit) -> None:
        # An exit that the first list already shows happened before the run.
        exit_id = (pod["metadata"]["uid"], container, termination.get("containerID", ""))
        if self._has_listed and exit_id not in self._known_exits:
            fields = {
                "service": service_name(pod, container),
                "reason": termination.get("reason") or "Error",
                "exit_code": termination["exitCode"],
            }
            emit("service_exit", fields)
        self._known_exits.add(exit_id)


def _terminations(container_status: Object) -> Iterator[Object]:
    """Yield how the previous and the current instance of a container ended, if they have."""
    for state in ("lastState", "state"):
        termination = container_status.get(state, {}).get("terminated")
        if termination:
            yield termination
