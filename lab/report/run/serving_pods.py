"""Counts the pods that can serve requests. Kubernetes' own count leaves out those of a NotReady node, which serve until it returns."""

from collections import deque
from heapq import merge

from lab.core.agents import pod_of_member
from lab.history.history import History, Sample
from lab.history.planned_losses import find_node_stops


def count_serving_pods(history: History) -> list[Sample]:
    """Return the count at each sample of the pods.

    A pod serves from when it is Ready or its Consul agent joins, until it is gone or its agent leaves after its deletion has begun. A
    starved kubelet reports both much later than the agent does. The pods of a node that a fault has stopped do not serve.
    """
    events = deque(merge(history.events_of("pod"), history.events_of("member_change"), key=lambda event: event.seq))
    stops = find_node_stops(history)
    node_by_pod: dict[str, str] = {}
    serving: set[str] = set()
    ending: set[str] = set()
    counts = []
    for sample in history.samples("pods_running"):
        stopped = {node for stop in stops if stop.fault.injected_s <= sample.at_s < stop.fault.healed_s for node in stop.nodes}
        while events and events[0].at_s <= sample.at_s:
            event = events.popleft()
            if event.kind == "pod":
                pod, change = event["pod"], event["change"]
                node_by_pod[pod] = event.get("node") or ""
            else:
                pod, change = pod_of_member(event["member"]), f"agent {event['state']}"
            if change in ("evicting", "terminating", "deleted", "failed"):
                ending.add(pod)
            if change in ("running", "agent alive") and pod in node_by_pod and pod not in ending:
                serving.add(pod)
            if pod in ending and (change in ("deleted", "failed", "agent left") or node_by_pod[pod] in stopped):
                serving.discard(pod)
        count = sum(node_by_pod[pod] not in stopped for pod in serving)
        counts.append(Sample(sample.at_s, None if sample.value is None else count))
    return counts
