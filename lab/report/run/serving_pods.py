"""Counts the pods that can serve requests, for the overview and the chart of pods.

Kubernetes' own count leaves out the pods of a NotReady node, although they serve until the node
returns. This count therefore replays the events of the pods and of their Consul agents:

- A pod serves from when it is Ready, or its agent joins.
- A pod stops when it is gone, or when its agent leaves after the pod's deletion has begun.
- A pod does not serve while a fault has stopped its node.

The agents matter because a starved kubelet reports both changes much later than they do.
"""

from collections import deque
from heapq import merge

from lab.checkers.series import peak_value
from lab.core.agents import pod_of_member
from lab.history.history import Event, History, Sample
from lab.history.planned_losses import PlannedLoss, find_node_stops


def count_serving_pods(history: History) -> list[Sample]:
    """Return the count at each sample of `pods_running`. A missing sample stays missing.

    The result is empty if most pods have no events, as in a large simulated run.
    """
    pod_events = history.events_of("pod")
    agent_events = history.events_of("member_change")
    upcoming = deque(merge(pod_events, agent_events, key=lambda event: event.seq))
    stops = find_node_stops(history)

    pods = ServingPods()
    counts = []
    for sample in history.samples("pods_running"):
        stopped_nodes = _nodes_stopped_at(stops, sample.at_s)
        while upcoming and upcoming[0].at_s <= sample.at_s:
            pods.observe(upcoming.popleft(), stopped_nodes)

        count = None if sample.value is None else pods.count(stopped_nodes)
        counts.append(Sample(sample.at_s, count))

    running_max = peak_value(history.samples("pods_running")) or 0
    return counts if (peak_value(counts) or 0) > running_max / 2 else []


def _nodes_stopped_at(stops: list[PlannedLoss], at_s: float) -> set[str]:
    nodes: set[str] = set()
    for stop in stops:
        if stop.fault.injected_s <= at_s < stop.fault.healed_s:
            nodes.update(stop.nodes)
    return nodes


class ServingPods:
    """Tracks which pods serve, from events in order of time."""

    def __init__(self) -> None:
        self._node_by_pod: dict[str, str] = {}
        self._serving: set[str] = set()
        self._being_deleted: set[str] = set()

    def observe(self, event: Event, stopped_nodes: set[str]) -> None:
        if event.kind == "pod":
            pod = event["pod"]
            change = event["change"]
            self._node_by_pod[pod] = event.get("node") or ""
        else:
            pod = pod_of_member(event["member"])
            change = f"agent {event['state']}"

        if change in ("evicting", "terminating", "deleted", "failed"):
            self._being_deleted.add(pod)

        if pod in self._being_deleted:
            is_gone = change in ("deleted", "failed", "agent left")
            if is_gone or self._node_by_pod[pod] in stopped_nodes:
                self._serving.discard(pod)
        elif change in ("running", "agent alive") and pod in self._node_by_pod:
            self._serving.add(pod)

    def count(self, stopped_nodes: set[str]) -> int:
        return sum(self._node_by_pod[pod] not in stopped_nodes for pod in self._serving)
