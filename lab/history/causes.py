"""Guesses the cause of each event while it is written, so that `lab why` can trace a symptom back.

The guess follows the chain of the incident, nearest cause first: a member leaves the gossip pool
because its pod ended, a pod ends because its node is lost, and a node is lost because of the run's
latest step. A healthy pod or node explains nothing once the run has taken another step, so that
step is named instead. A guess only names an earlier event on a related object, and proves nothing.

Events are referred to by their `seq`, and a higher `seq` is a later event.
"""

from collections import deque
from collections.abc import Mapping
from typing import Any, NamedTuple

from lab.core.agents import pod_of_member

_STEP_KINDS = {"step", "fault", "action", "locust"}
"""These kinds of event record a *step*, something that the run itself does."""

_POD_ENDING_CHANGES = {"evicting", "terminating", "deleted", "failed"}


class _NodeEvent(NamedTuple):
    seq: int
    is_ready: bool


class _PodEvent(NamedTuple):
    seq: int
    node: str
    is_ending: bool


class CauseTracker:
    """Remembers the latest event of each node, pod and member. The caller must hold a lock."""

    def __init__(self) -> None:
        self._phase_seq: int | None = None
        self._step_seq: int | None = None
        self._latest_by_node: dict[str, _NodeEvent] = {}
        self._latest_by_pod: dict[str, _PodEvent] = {}
        self._seq_by_member: dict[str, int] = {}
        self._unreplaced_pod_seqs: deque[int] = deque(maxlen=1000)

    def remember_event(self, seq: int, kind: str, fields: Mapping[str, Any]) -> None:
        """Take note of an event that was written, as a possible cause of later ones."""
        if kind == "run":
            self._phase_seq = seq
        elif kind == "phase":
            self._phase_seq = seq
            if fields.get("phase") == "steady":
                self._step_seq = None
        elif kind in _STEP_KINDS:
            self._step_seq = seq
        elif kind == "node":
            self._latest_by_node[fields["node"]] = _NodeEvent(seq, fields["ready"] == "True")
        elif kind == "pod":
            is_ending = fields["change"] in _POD_ENDING_CHANGES
            self._latest_by_pod[fields["pod"]] = _PodEvent(seq, fields.get("node") or "", is_ending)
            if fields["change"] in {"deleted", "failed"}:
                self._unreplaced_pod_seqs.append(seq)
        elif kind == "member_change":
            self._seq_by_member[fields["member"]] = seq

    def likely_cause(self, kind: str, fields: Mapping[str, Any]) -> int | None:
        """Return the event that most likely caused the one that is about to be written."""
        match kind:
            case "sample":
                return self._latest_step()
            case "node":
                return self._node_loss_or_latest_step(fields["node"])
            case "pod":
                return self._cause_of_pod_event(fields)
            case "member_change":
                return self._cause_of_member_change(fields)
            case "kube_event":
                return self._cause_of_kube_event(fields)
            case _:
                return self._phase_seq

    def _cause_of_pod_event(self, fields: Mapping[str, Any]) -> int | None:
        change = fields["change"]
        previous = self._latest_by_pod.get(fields["pod"])

        # A new pod replaces the pod that ended first.
        if change == "created" and previous is None and self._unreplaced_pod_seqs:
            return self._unreplaced_pod_seqs.popleft()

        if change == "deleted" and previous is not None:
            return previous.seq
        if change in _POD_ENDING_CHANGES:
            return self._node_loss_or_latest_step(fields.get("node") or "")
        return self._latest_step() if previous is None else previous.seq

    def _cause_of_member_change(self, fields: Mapping[str, Any]) -> int | None:
        member = fields["member"]
        pod = self._latest_by_pod.get(pod_of_member(member))

        if pod is None:
            return self._seq_by_member.get(member, self._latest_step())
        if fields["state"] == "alive":
            return pod.seq
        return self._cause_of_trouble_in(pod)

    def _cause_of_kube_event(self, fields: Mapping[str, Any]) -> int | None:
        # Kubernetes names the object with its kind, as in "Pod/app-x7k2p".
        _, _, name = str(fields.get("object", "")).rpartition("/")

        if name in self._latest_by_pod:
            return self._cause_of_trouble_in(self._latest_by_pod[name])

        node = self._latest_by_node.get(name)
        if node is None:
            return self._latest_step()
        return self._or_later_step(node.seq) if node.is_ready else node.seq

    def _cause_of_trouble_in(self, pod: _PodEvent) -> int:
        """Return the pod's own event, or else a later loss of its node or a later step."""
        node_loss_seq = self._node_loss(pod.node)
        if node_loss_seq is not None:
            return max(pod.seq, node_loss_seq)
        return pod.seq if pod.is_ending else self._or_later_step(pod.seq)

    def _node_loss(self, name: str) -> int | None:
        """Return the latest event of a node if it says that the node is not Ready."""
        node = self._latest_by_node.get(name)
        return None if node is None or node.is_ready else node.seq

    def _node_loss_or_latest_step(self, name: str) -> int | None:
        node_loss_seq = self._node_loss(name)
        return self._latest_step() if node_loss_seq is None else node_loss_seq

    def _latest_step(self) -> int | None:
        """Return the run's latest step, or else the current phase."""
        return self._phase_seq if self._step_seq is None else self._step_seq

    def _or_later_step(self, seq: int) -> int:
        """Return `seq`, unless the run has taken a step since that event."""
        step_seq = self._latest_step()
        return seq if step_seq is None else max(seq, step_seq)
