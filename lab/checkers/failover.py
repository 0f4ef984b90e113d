"""Measures how long the platform took to fail over, for the summary of a run and for its SLOs.

A *failover* is the period from a fault until the platform has reacted: a killed pod is replaced, a
stopped node is marked NotReady, or Consul has a new leader. For example, a pod that is killed at
60 s and replaced at 64 s has the failover (60, 64). If it is never replaced, that is (60, NEVER).
`_FAILOVERS_BY_SERIES` at the end lists the five kinds.
"""

import math
from collections.abc import Callable

from lab.checkers.node_losses import find_node_losses, running_pods
from lab.checkers.periods import Period
from lab.faults.effects import Effect
from lab.history.faults import InjectedFault
from lab.history.history import History, Sample
from lab.history.planned_losses import PlannedLoss, find_node_stops
from lab.history.pod_changes import find_pod_changes

NEVER = math.inf
UNFINISHED = "it was not over at the end of the run"

LEADER_SERIES = ("consul_read_ms", "consul_write_ms", "agent_read_ms")
"""Only a leader can answer these requests. The probes send four a second, at most 0.5 s apart."""


def failover_samples(series: str, history: History, until_s: float) -> list[Sample]:
    """Return the length of each failover of a series, such as "pod_move_s", as a sample.

    A failover that is not over at `until_s` has its length until then, and the reason `UNFINISHED`.
    """
    find_failovers = _FAILOVERS_BY_SERIES[series]

    samples = []
    for begin_s, end_s in sorted(find_failovers(history)):
        if begin_s <= until_s:
            took_s = max(0.0, min(end_s, until_s) - begin_s)
            reason = UNFINISHED if end_s > until_s else None
            samples.append(Sample(begin_s, round(took_s, 3), reason))
    return samples


# Killed pods


def _pod_replacements(history: History) -> list[Period]:
    kills = history.faults_with(Effect.PODS_KILLED)
    return [period for kill in kills for period in replacement_spans_s(history, kill)]


def replacement_spans_s(history: History, fault: InjectedFault) -> list[Period]:
    """Return for each pod that the fault killed the period until its replacement became Ready."""
    # Kubernetes does not record which pod replaces which, so they are paired in order.
    changes = [change for change in find_pod_changes(history) if change.cause == "kill"]
    killed = [change.event["pod"] for change in changes if change.is_end]
    created = [change.event["pod"] for change in changes if not change.is_end]
    replacements = dict(zip(killed, created, strict=False))

    periods_s = []
    for pod, killed_s in fault.pods.items():
        running = None
        if pod in replacements:
            running = history.first_event("pod", pod=replacements[pod], change="running")
        periods_s.append((killed_s, running.at_s if running else NEVER))
    return periods_s


# Stopped nodes


def _node_detections(history: History) -> list[Period]:
    return [(stop.fault.injected_s, stop.not_ready_s) for stop in find_node_stops(history)]


def _node_returns(history: History) -> list[Period]:
    stops = find_node_stops(history)
    # A stop counts only if all its nodes became NotReady. A survivor is one that stayed Ready.
    return [(stop.fault.healed_s, stop.ready_s) for stop in stops if not stop.survivors]


def _pod_moves(history: History) -> list[Period]:
    moves = []
    for stop in find_node_stops(history):
        ready_at_s = moved_at_s(history, stop)
        never_moved = count_stopped_pods(history, stop) - len(ready_at_s)
        moves += [(stop.fault.injected_s, at_s) for at_s in ready_at_s]
        moves += [(stop.fault.injected_s, NEVER) for _ in range(never_moved)]
    return moves


def moved_at_s(history: History, stop: PlannedLoss) -> list[float]:
    """Return the times at which the stopped nodes' pods were Ready on other nodes, or `NEVER`."""
    ready_at_s = []
    for loss in find_node_losses(history):
        is_due_to_stop = stop.fault.injected_s <= loss.at_s <= stop.not_ready_s
        if loss.node in stop.nodes and is_due_to_stop:
            moved = [pod for pod in loss.replacements if pod.node not in stop.nodes]
            ready_at_s += [pod.ready_at_s for pod in moved]
    return ready_at_s


def count_stopped_pods(history: History, stop: PlannedLoss) -> int:
    """Count the pods that ran on the nodes when they were stopped."""
    earlier = [event for event in history.events_of("pod") if event.at_s <= stop.fault.injected_s]
    return sum(event.get("node") in stop.nodes for event in running_pods(earlier))


# A killed leader of Consul


def _leader_elections(history: History) -> list[Period]:
    return [(at_s, first_answer_s(history, at_s)) for at_s in leader_kills_s(history)]


def leader_kills_s(history: History) -> list[float]:
    """Return the times at which a fault has verifiably killed Consul's leader."""
    kills = history.faults_with(Effect.LEADER_KILLED)
    return [kill.injected_s for kill in kills if "witnessed" in kill.changes]


def first_answer_s(history: History, since_s: float) -> float:
    """Return when a leader first answered a request that was sent from `since_s` on, or `NEVER`."""
    answers_s = []
    for series in LEADER_SERIES:
        for request in history.samples(series):
            sent_s = request.started_s or request.at_s
            latency_ms = request.value
            if latency_ms is not None and sent_s >= since_s:
                answers_s.append(sent_s + latency_ms / 1000)
    return min(answers_s, default=NEVER)


_FAILOVERS_BY_SERIES: dict[str, Callable[[History], list[Period]]] = {
    "pod_replacement_s": _pod_replacements,  # From a pod's kill until its replacement is Ready.
    "pod_move_s": _pod_moves,  # From a node's stop until its pod is Ready on another node.
    "node_detection_s": _node_detections,  # From a node's stop until it is NotReady.
    "node_return_s": _node_returns,  # From the heal of that stop until the node is Ready.
    "consul_leaderless_s": _leader_elections,  # From the leader's kill until one answers again.
}
