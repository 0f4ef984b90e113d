"""Measures the failover after a fault has stopped nodes, or killed pods or Consul's leader, for the summary and for limits.

Times are on the run clock. The time of something that did not happen is infinite.
"""

import math
from collections.abc import Callable

from lab.checkers.node_losses import find_node_losses
from lab.faults.effects import Effect
from lab.history.faults import InjectedFault
from lab.history.history import History, Sample
from lab.history.planned_losses import PlannedLoss, find_node_stops
from lab.history.pod_changes import find_pod_changes

LEADER_SERIES = ("consul_read_ms", "consul_write_ms", "agent_read_ms")
"""Only a leader can answer these requests. The probes send four a second, at most half a second apart."""
UNFINISHED = "it was not over at the end of the run"

Span = tuple[float, float]
"""A span has a begin and an end."""


def failover_samples(series: str, history: History, until_s: float) -> list[Sample]:
    """Return one sample for each failover, at its begin. One that is not over has the time until `until_s`, and a reason."""
    samples = []
    for begin_s, end_s in sorted(_SPANS_BY_SERIES[series](history)):
        if begin_s <= until_s:
            took_s = max(0.0, min(end_s, until_s) - begin_s)
            samples.append(Sample(begin_s, round(took_s, 3), UNFINISHED if end_s > until_s else None))
    return samples


def replacement_spans_s(history: History, fault: InjectedFault) -> list[Span]:
    """Return for each pod that the fault killed when that was, and when its replacement became Ready."""
    ready_s = _replaced_at_s(history)
    return [(killed_s, ready_s.get(pod, math.inf)) for pod, killed_s in fault.pods.items()]


def leader_kills_s(history: History) -> list[float]:
    """Return when a leader of Consul was killed."""
    return [kill.injected_s for kill in history.faults_with(Effect.LEADER_KILLED) if "witnessed" in kill.changes]


def count_stopped_pods(history: History, stop: PlannedLoss) -> int:
    """Count the pods that ran on the nodes when they were stopped."""
    latest = {event["pod"]: event for event in history.events_of("pod") if event.at_s <= stop.fault.injected_s}
    return sum(event["change"] == "running" and event.get("node") in stop.nodes for event in latest.values())


def moved_at_s(history: History, stop: PlannedLoss) -> list[float]:
    """Return when each replacement of the nodes' pods became Ready on another node."""
    losses = (
        loss for loss in find_node_losses(history) if loss.node in stop.nodes and stop.fault.injected_s <= loss.at_s <= stop.not_ready_s
    )
    return [pod.ready_at_s for loss in losses for pod in loss.replacements if pod.node not in stop.nodes]


def _replaced_at_s(history: History) -> dict[str, float]:
    """Return when the replacement of each killed pod became Ready. They are paired in order of time."""
    changes = [change for change in find_pod_changes(history) if change.cause == "kill"]
    killed, created = ([change.event["pod"] for change in changes if change.is_end == is_end] for is_end in (True, False))
    running = {pod: history.first_event("pod", pod=new, change="running") for pod, new in zip(killed, created, strict=False)}
    return {pod: event.at_s for pod, event in running.items() if event}


def first_answer_s(history: History, since_s: float) -> float:
    """Return when a leader first answered a request that was sent after `since_s`."""
    requests = (request for series in LEADER_SERIES for request in history.samples(series))
    answered = ((request.started_s or request.at_s, request.value) for request in requests if request.value is not None)
    return min((sent_s + took_ms / 1000 for sent_s, took_ms in answered if sent_s >= since_s), default=math.inf)


def _pod_replacements(history: History) -> list[Span]:
    return [span for fault in history.faults_with(Effect.PODS_KILLED) for span in replacement_spans_s(history, fault)]


def _pod_moves(history: History) -> list[Span]:
    spans = []
    for stop in find_node_stops(history):
        ready_s = moved_at_s(history, stop)
        unmoved = count_stopped_pods(history, stop) - len(ready_s)
        spans += [(stop.fault.injected_s, at_s) for at_s in ready_s + [math.inf] * unmoved]
    return spans


_SPANS_BY_SERIES: dict[str, Callable[[History], list[Span]]] = {
    "pod_replacement_s": _pod_replacements,
    "pod_move_s": _pod_moves,
    "node_detection_s": lambda history: [(stop.fault.injected_s, stop.not_ready_s) for stop in find_node_stops(history)],
    "node_return_s": lambda history: [(stop.fault.healed_s, stop.ready_s) for stop in find_node_stops(history) if not stop.survivors],
    "consul_leaderless_s": lambda history: [(at_s, first_answer_s(history, at_s)) for at_s in leader_kills_s(history)],
}
