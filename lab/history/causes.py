"""Finds the likely cause of each event, from a late symptom back to the step of the timeline that started it.

An unknown cause is guessed along the chain of the incident, nearest first: a pod ends because its node is in trouble, a member leaves
because its pod ended, a node is in trouble because of the run's latest step. A healthy pod explains nothing after the run's next step;
that step is named instead. A guess names an earlier event on the same object; it proves nothing.
"""

from collections import deque
from collections.abc import Mapping
from typing import Any

from lab.core.agents import pod_of_member

_ACTION_EVENT_KINDS = {"step", "fault", "action", "locust"}
_POD_ENDED_CHANGES = {"evicting", "terminating", "deleted", "failed"}


class CauseTracker:
    """Remembers the newest event of each object. It is not thread-safe; the recorder holds a lock."""

    def __init__(self) -> None:
        self._last_action: int | None = None
        self._phase: int | None = None
        self._node: dict[str, tuple[int, bool]] = {}
        self._pod: dict[str, tuple[int, str, bool]] = {}
        self._member: dict[str, int] = {}
        self._ended: deque[int] = deque(maxlen=1000)

    def likely_cause(self, kind: str, fields: Mapping[str, Any]) -> int | None:
        """Return the `seq` of the event that most likely caused the one about to be written."""
        newest = self._phase if self._last_action is None else self._last_action
        match kind:
            case "node":
                return self._cause_of_node_event(fields, newest)
            case "pod":
                return self._cause_of_pod_event(fields, newest)
            case "member_change":
                return self._cause_of_member_change(fields, newest)
            case "kube_event":
                return self._cause_of_kube_event(str(fields.get("object", "")), newest)
            case "sample":
                return newest
            case _:
                return self._phase

    def remember_event(self, seq: int, kind: str, fields: Mapping[str, Any]) -> None:
        """Remember an event that was written."""
        if kind == "run":
            self._phase = seq
        elif kind == "phase":
            self._phase = seq
            self._last_action = None if fields.get("phase") == "steady" else self._last_action
        elif kind in _ACTION_EVENT_KINDS:
            self._last_action = seq
        elif kind == "node":
            self._node[fields["node"]] = (seq, fields["ready"] == "True")
        elif kind == "pod":
            self._pod[fields["pod"]] = (seq, fields.get("node") or "", fields["change"] in _POD_ENDED_CHANGES)
            if fields["change"] in {"deleted", "failed"}:
                self._ended.append(seq)
        elif kind == "member_change":
            self._member[fields["member"]] = seq

    def _cause_of_node_event(self, fields: Mapping[str, Any], newest: int | None) -> int | None:
        seq, ready = self._node.get(fields["node"], (None, True))
        return newest if ready else seq

    def _cause_of_pod_event(self, fields: Mapping[str, Any], newest: int | None) -> int | None:
        change, pod = fields["change"], fields["pod"]
        before = self._pod.get(pod, (None, "", False))[0]
        if change == "created" and before is None:
            return self._ended.popleft() if self._ended else newest
        if change in _POD_ENDED_CHANGES:
            return before if change == "deleted" and before is not None else self._not_ready_event_seq(fields.get("node"), newest)
        return newest if before is None else before

    def _cause_of_member_change(self, fields: Mapping[str, Any], newest: int | None) -> int | None:
        pod = self._pod.get(pod_of_member(fields["member"]))
        if fields["state"] == "alive" or pod is None:
            return pod[0] if pod else self._member.get(fields["member"], newest)
        return self._cause_for_existing_pod(pod, newest)

    def _cause_of_kube_event(self, name: str, newest: int | None) -> int | None:
        name = name.rpartition("/")[2]
        if name in self._pod:
            return self._cause_for_existing_pod(self._pod[name], newest)
        if name not in self._node:
            return newest
        seq, ready = self._node[name]
        return max(seq, newest) if ready and newest is not None else seq

    def _cause_for_existing_pod(self, pod: tuple[int, str, bool], newest: int | None) -> int:
        """Return the latest of the pod's own event, its node's problem and, if both are healthy, the run's latest step."""
        seq, node, ended = pod
        trouble = self._not_ready_event_seq(node, None)
        if trouble is not None:
            return max(seq, trouble)
        return seq if ended or newest is None else max(seq, newest)

    def _not_ready_event_seq(self, node: str | None, otherwise: int | None) -> int | None:
        seq, ready = self._node.get(node or "", (None, True))
        return otherwise if ready else seq
