"""Follows the workload's pods, to measure their eviction from NotReady nodes.

`PodWatch` emits a `pod` event for each step in a pod's life, such as "scheduled" or "evicting". Its
cache gives the number of pods in each state, and also tells other probes which pod runs where.
"""

from collections.abc import Iterable
from dataclasses import dataclass

from lab.adapters.kube import REDEPLOYED_ANNOTATION, KubeCollection, Object
from lab.core.protocols import Emit, Probe, Reading
from lab.probes.polling import SimpleProbe, missing
from lab.probes.reflector import Reflector

_POD_COUNT_SERIES = ("pods_running", "pods_pending", "pods_terminating", "evictions_total")


@dataclass(frozen=True, slots=True)
class Pod:
    """Holds the fields of a pod that the probes need. A text is empty until the pod has it.

    Args:
        node: the node that the pod was scheduled to.
        phase: Pending, Running, Succeeded or Failed.
        ready: whether all containers are ready, and the node is not marked as NotReady.
        terminating: whether the pod's deletion was requested.
        disruption: the reason of its DisruptionTarget condition, such as DeletionByTaintManager.
        failure: the reason of the Failed phase.
        container: the id of its first container, without the runtime's prefix.
        created_at: its creationTimestamp.
        delete_by: its deletionTimestamp, which is the end of its grace period.
        unschedulable: whether the scheduler finds no node for the pod.
        redeployed: whether the pod comes from a redeployment of Consul.
    """

    name: str
    node: str = ""
    phase: str = ""
    ready: bool = False
    terminating: bool = False
    disruption: str = ""
    failure: str = ""
    container: str = ""
    created_at: str = ""
    delete_by: str = ""
    unschedulable: bool = False
    redeployed: bool = False

    @property
    def has_ended(self) -> bool:
        return self.phase in ("Succeeded", "Failed")


@dataclass(frozen=True, slots=True)
class _PodChange:
    """Describes one step in a pod's life, as a `pod` event records it."""

    name: str
    reason: str = ""

    @property
    def is_eviction(self) -> bool:
        """Return whether a taint or a kubelet has evicted the pod."""
        return self.name == "evicting" or (self.name == "failed" and self.reason == "Evicted")


class PodWatch(Reflector):
    """Caches the pods, and counts the evictions since the watch started.

    Only the watch's thread writes to the cache, and readers get copies.
    """

    name = "pods"

    def __init__(self, source: KubeCollection) -> None:
        super().__init__(source)
        self._pods_by_uid: dict[str, Pod] = {}
        self._has_listed = False
        self._unreplaced_evictions = 0
        self._waiting_replacements: set[str] = set()
        self.evictions = 0

    @property
    def waiting_replacements(self) -> list[Pod]:
        """Return the replacements of evicted pods that have yet to become ready."""
        pods_by_uid = self._pods_by_uid.copy()
        return [pod for uid, pod in pods_by_uid.items() if uid in self._waiting_replacements]

    def pods(self) -> list[Pod]:
        """Return all pods that the API has, including terminating ones."""
        return list(self._pods_by_uid.values())

    def replace(self, objects: Iterable[Object], emit: Emit) -> None:
        items_by_uid = {item["metadata"]["uid"]: item for item in objects}
        for uid in self._pods_by_uid.keys() - items_by_uid.keys():
            self._remove(uid, emit)

        for uid, item in items_by_uid.items():
            pod = _parse_pod(item)
            if self._has_listed:
                self._update(uid, pod, emit)
            else:
                # Whatever the first list shows, such as an eviction, happened before the run.
                self._pods_by_uid[uid] = pod
                state = "running" if pod.ready else "created"
                _emit_change(emit, pod, _PodChange(state, "at start"))
        self._has_listed = True

    def apply(self, change: str, item: Object, emit: Emit) -> None:
        # A deleted pod is updated too, because its last state may say why it was deleted.
        uid = item["metadata"]["uid"]
        self._update(uid, _parse_pod(item), emit)
        if change == "DELETED":
            self._remove(uid, emit)

    def _update(self, uid: str, pod: Pod, emit: Emit) -> None:
        changes = _changes_between(self._pods_by_uid.get(uid), pod)
        self._pods_by_uid[uid] = pod

        if any(change.is_eviction for change in changes):
            self.evictions += 1
            self._unreplaced_evictions += 1
        self._follow_replacement(uid, pod, is_new=_PodChange("created") in changes)

        for change in changes:
            _emit_change(emit, pod, change)

    def _follow_replacement(self, uid: str, pod: Pod, *, is_new: bool) -> None:
        # Kubernetes does not record which pod replaces which, so the next new pod counts.
        if is_new and self._unreplaced_evictions:
            self._unreplaced_evictions -= 1
            self._waiting_replacements.add(uid)
        if pod.ready or pod.terminating or pod.has_ended:
            self._waiting_replacements.discard(uid)

    def _remove(self, uid: str, emit: Emit) -> None:
        self._waiting_replacements.discard(uid)
        pod = self._pods_by_uid.pop(uid, None)
        if pod is not None:
            _emit_change(emit, pod, _PodChange("deleted", pod.disruption or pod.failure))


def pod_count_probe(watch: PodWatch) -> Probe:
    """Return a probe of the pods by state, and of evictions, which come in waves seconds apart."""

    def sample() -> list[Reading]:
        if watch.problem:
            return missing(_POD_COUNT_SERIES, "lab", watch.problem)

        pods = watch.pods()
        staying = [pod for pod in pods if not pod.terminating]
        return [
            Reading("pods_running", "lab", sum(pod.ready for pod in staying)),
            Reading("pods_pending", "lab", sum(pod.phase == "Pending" for pod in staying)),
            Reading("pods_terminating", "lab", len(pods) - len(staying)),
            Reading("evictions_total", "lab", watch.evictions),
        ]

    return SimpleProbe("pods", interval_s=1.0, timeout_s=1.0, sample=sample)


def _parse_pod(item: Object) -> Pod:
    metadata = item["metadata"]
    status = item.get("status", {})
    phase = status.get("phase", "Pending")
    conditions = status.get("conditions", ())
    true_conditions = {entry["type"]: entry for entry in conditions if entry["status"] == "True"}

    disruption = ""
    if "DisruptionTarget" in true_conditions:
        disruption = true_conditions["DisruptionTarget"].get("reason") or "DisruptionTarget"

    # An id looks like "containerd://4f2a...".
    containers = status.get("containerStatuses")
    container_id = containers[0].get("containerID", "") if containers else ""

    return Pod(
        name=metadata["name"],
        node=item["spec"].get("nodeName", ""),
        phase=phase,
        ready=phase == "Running" and "Ready" in true_conditions,
        terminating="deletionTimestamp" in metadata,
        disruption=disruption,
        failure=status.get("reason", "") if phase == "Failed" else "",
        container=container_id.rpartition("//")[2],
        created_at=metadata.get("creationTimestamp", ""),
        delete_by=metadata.get("deletionTimestamp", ""),
        unschedulable=any(entry.get("reason") == "Unschedulable" for entry in conditions),
        redeployed=REDEPLOYED_ANNOTATION in metadata.get("annotations", {}),
    )


def _changes_between(old: Pod | None, new: Pod) -> list[_PodChange]:
    """Return the steps from one state of a pod to the next, in the order in which they happen."""
    changes = []
    if old is None:
        changes.append(_PodChange("created"))
        old = Pod(new.name)  # Against a blank pod, each step so far shows as a change.

    if new.unschedulable and not old.unschedulable:
        changes.append(_PodChange("unschedulable"))
    if new.node and not old.node:
        changes.append(_PodChange("scheduled"))
    if new.ready and not old.ready:
        changes.append(_PodChange("running"))
    if new.disruption and not old.disruption:
        changes.append(_PodChange("evicting", new.disruption))
    if new.terminating and not old.terminating and not new.disruption:
        changes.append(_PodChange("terminating"))
    if new.phase == "Failed" and old.phase != "Failed":
        changes.append(_PodChange("failed", new.failure))
    return changes


def _emit_change(emit: Emit, pod: Pod, change: _PodChange) -> None:
    emit("pod", {"pod": pod.name, "node": pod.node, "change": change.name, "reason": change.reason})
