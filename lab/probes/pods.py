"""Measures link 4 from one watch: the workload's pods by state, their evictions, and the changes of each pod."""

from collections.abc import Iterable
from dataclasses import dataclass

from lab.adapters.kube import KubeCollection, Object
from lab.core.protocols import Emit, Probe, Reading
from lab.probes.polling import SimpleProbe, missing
from lab.probes.reflector import Reflector

_POD_COUNT_SERIES = ("pods_running", "pods_pending", "pods_terminating", "evictions_total")


@dataclass(frozen=True, slots=True)
class Pod:
    """Holds the fields of a pod that the probes need. A text field is empty if the pod does not have it yet.

    Args:
        node: the node that it was scheduled to.
        phase: Pending, Running, Succeeded or Failed.
        ready: true if all containers are ready, and the node is not known to be lost.
        terminating: true once its deletion was requested.
        disruption: the reason of its DisruptionTarget condition, such as DeletionByTaintManager.
        failure: the reason of the Failed phase.
        container: the id of its first container, without the runtime's prefix.
        created_at: its creationTimestamp.
        delete_by: its deletionTimestamp, which is the end of its grace period.
        unschedulable: true while the scheduler finds no node for it.
    """

    name: str
    node: str
    phase: str
    ready: bool
    terminating: bool
    disruption: str
    failure: str
    container: str = ""
    created_at: str = ""
    delete_by: str = ""
    unschedulable: bool = False


def parse_pod(item: Object) -> Pod:
    """Convert an API object to a `Pod`."""
    status = item.get("status", {})
    conditions = {entry["type"]: entry.get("reason", "") for entry in status.get("conditions", ()) if entry["status"] == "True"}
    phase = status.get("phase", "Pending")
    return Pod(
        name=item["metadata"]["name"],
        node=item["spec"].get("nodeName", ""),
        phase=phase,
        ready=phase == "Running" and "Ready" in conditions,
        terminating="deletionTimestamp" in item["metadata"],
        disruption=(conditions["DisruptionTarget"] or "DisruptionTarget") if "DisruptionTarget" in conditions else "",
        failure=status.get("reason", "") if phase == "Failed" else "",
        container=next((entry.get("containerID", "").rpartition("//")[2] for entry in status.get("containerStatuses", ())), ""),
        created_at=item["metadata"].get("creationTimestamp", ""),
        delete_by=item["metadata"].get("deletionTimestamp", ""),
        unschedulable=any(entry.get("reason") == "Unschedulable" for entry in status.get("conditions", ())),
    )


def pod_state_changes(old: Pod | None, new: Pod) -> list[tuple[str, str]]:
    """Return the changes between two states of a pod as (change, reason), in the order in which they happened."""
    happened = [("created", "")] if old is None else []
    if new.unschedulable and not (old and old.unschedulable):
        happened.append(("unschedulable", ""))
    if new.node and not (old and old.node):
        happened.append(("scheduled", ""))
    if new.ready and not (old and old.ready):
        happened.append(("running", ""))
    if new.disruption and not (old and old.disruption):
        happened.append(("evicting", new.disruption))
    if new.terminating and not new.disruption and not (old and old.terminating):
        happened.append(("terminating", ""))
    if new.phase == "Failed" and not (old and old.phase == "Failed"):
        happened.append(("failed", new.failure))
    return happened


class PodWatch(Reflector):
    """Tracks the pods by uid, and counts evictions since the watch started. One thread writes, and readers get copies."""

    name = "pods"

    def __init__(self, source: KubeCollection) -> None:
        super().__init__(source)
        self._pods: dict[str, Pod] = {}
        self.evictions = 0
        self._listed = False

    def pods(self) -> list[Pod]:
        """Return all pods in the API, including terminating ones."""
        return list(self._pods.values())

    def replace(self, objects: Iterable[Object], emit: Emit) -> None:
        """Apply a fresh list. Evictions in the first list are not counted, because they happened before the run."""
        listed = {item["metadata"]["uid"]: item for item in objects}
        for uid in self._pods.keys() - listed.keys():
            self._remove(uid, emit)
        for item in listed.values():
            if self._listed:
                self._update(item, emit)
            else:
                pod = self._pods[item["metadata"]["uid"]] = parse_pod(item)
                _emit_change(emit, pod, "running" if pod.ready else "created", "at start")
        self._listed = True

    def apply(self, change: str, item: Object, emit: Emit) -> None:
        """Apply one change. The last state of a deleted pod may say why it was deleted."""
        self._update(item, emit)
        if change == "DELETED":
            self._remove(item["metadata"]["uid"], emit)

    def _update(self, item: Object, emit: Emit) -> None:
        uid, pod = item["metadata"]["uid"], parse_pod(item)
        happened = pod_state_changes(self._pods.get(uid), pod)
        self._pods[uid] = pod
        self.evictions += any(change == "evicting" or (change, reason) == ("failed", "Evicted") for change, reason in happened)
        for change, reason in happened:
            _emit_change(emit, pod, change, reason)

    def _remove(self, uid: str, emit: Emit) -> None:
        pod = self._pods.pop(uid, None)
        if pod is not None:
            _emit_change(emit, pod, "deleted", pod.disruption or pod.failure)


def _emit_change(emit: Emit, pod: Pod, change: str, reason: str) -> None:
    emit("pod", {"pod": pod.name, "node": pod.node, "change": change, "reason": reason})


def pod_count_probe(watch: PodWatch) -> Probe:
    """Return a probe that counts pods by state, and evictions by a taint or a kubelet. Evictions come in waves, seconds apart."""

    def sample() -> list[Reading]:
        if watch.problem:
            return missing(_POD_COUNT_SERIES, "lab", watch.problem)
        pods = watch.pods()
        active = [pod for pod in pods if not pod.terminating]
        counts = (
            sum(pod.ready for pod in active),
            sum(pod.phase == "Pending" for pod in active),
            len(pods) - len(active),
            watch.evictions,
        )
        return [Reading(series, "lab", count) for series, count in zip(_POD_COUNT_SERIES, counts, strict=True)]

    return SimpleProbe("pods", interval_s=1.0, timeout_s=1.0, sample=sample)
