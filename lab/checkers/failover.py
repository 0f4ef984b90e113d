"""Measures how long the platform took to fail over, for the summary of a run and for its SLOs.

A *failover* follows a fault that stops nodes, kills pods, or kills Consul's leader. It is a period
from the fault until the platform has reacted. Times are on the run clock, and the time of
something that did not happen is infinite.
"""

import math
from collections.abc import Callable

from lab.checkers.node_losses import find_node_losses
from lab.checkers.periods import Period
from lab.faults.effects import Effect
from lab.history.faults import InjectedFault
from lab.history.history import History, Sample
from lab.history.planned_losses import PlannedLoss, find_node_stops
from lab.history.pod_changes import find_pod_changes

LEADER_SERIES = ("consul_read_ms", "consul_write_ms", "agent_read_ms")
"""Only a leader can answer these requests. The probes send four a second, at most 0.5 s apart."""
UNFINISHED = "it was not over at the end of the run"


def failover_samples(series: str, history: History, until_s: float) -> list[Sample]:
    """Return the length of each failover of a series, as a sample at its begin.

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


def replacement_spans_s(history: History, fault: InjectedFault) -> list[Period]:
    """Return for each pod that the fault killed the time until its replacement became Ready."""
    replaced_at_s = _replaced_at_s(history)
    return [(killed_s, replaced_at_s.get(pod, math.inf)) for pod, killed_s in fault.pods.items()]


def _replaced_at_s(history: History) -> dict[str, float]:
    """Return when the replacement of each killed pod became Ready. They are paired in order."""
    changes = [change for change in find_pod_changes(history) if change.cause == "kill"]
    killed = [change.event["pod"] for change in changes if change.is_end]
    created = [change.event["pod"] for change in changes if not change.is_end]

    replaced_at_s = {}
    for pod, replacement in dict(zip(killed, created, strict=False)).items():
        running = history.first_event("pod", pod=replacement, change="running")
        if running:
            replaced_at_s[pod] = running.at_s
    return replaced_at_s


def count_stopped_pods(history: History, stop: PlannedLoss) -> int:
    """Count the pods that ran on the nodes when they were stopped."""
    earlier = [event for event in history.events_of("pod") if event.at_s <= stop.fault.injected_s]
    last_events = {event["pod"]: event for event in earlier}
    running = [event for event in last_events.values() if event["change"] == "running"]
    return sum(event.get("node") in stop.nodes for event in running)


def moved_at_s(history: History, stop: PlannedLoss) -> list[float]:
    """Return the times at which the stopped nodes' pods were replaced on other nodes, and Ready."""
    ready_at_s = []
    for loss in find_node_losses(history):
        if loss.node in stop.nodes and stop.fault.injected_s <= loss.at_s <= stop.not_ready_s:
            moved = [pod for pod in loss.replacements if pod.node not in stop.nodes]
            ready_at_s += [pod.ready_at_s for pod in moved]
    return ready_at_s


def leader_kills_s(history: History) -> list[float]:
    """Return the times at which a fault has verifiably killed Consul's leader."""
    kills = history.faults_with(Effect.LEADER_KILLED)
    return [kill.injected_s for kill in kills if "witnessed" in kill.changes]


def first_answer_s(history: History, since_s: float) -> float:
    """Return when a leader first answered a request that was sent from `since_s` on."""
    first_s = math.inf
    for series in LEADER_SERIES:
        for request in history.samples(series):
            sent_s = request.started_s or request.at_s
            if request.value is not None and sent_s >= since_s:
                first_s = min(first_s, sent_s + request.value / 1000)
    return first_s


def _pod_replacements(history: History) -> list[Period]:
    kills = history.faults_with(Effect.PODS_KILLED)
    return [period for kill in kills for period in replacement_spans_s(history, kill)]


def _pod_moves(history: History) -> list[Period]:
    moves = []
    for stop in find_node_stops(history):
        ready_at_s = moved_at_s(history, stop)
        never_moved = count_stopped_pods(history, stop) - len(ready_at_s)
        ready_at_s += [math.inf] * never_moved
        moves += [(stop.fault.injected_s, at_s) for at_s in ready_at_s]
    return moves


def _node_detections(history: History) -> list[Period]:
    return [(stop.fault.injected_s, stop.not_ready_s) for stop in find_node_stops(history)]


def _node_returns(history: History) -> list[Period]:
    stops = find_node_stops(history)
    # A survivor is a node that stayed Ready despite the stop, and so has no return.
    return [(stop.fault.healed_s, stop.ready_s) for stop in stops if not stop.survivors]


def _leader_elections(history: History) -> list[Period]:
    return [(at_s, first_answer_s(history, at_s)) for at_s in leader_kills_s(history)]


_FAILOVERS_BY_SERIES: dict[str, Callable[[History], list[Period]]] = {
    "pod_replacement_s": _pod_replacements,
    "pod_move_s": _pod_moves,
    "node_detection_s": _node_detections,
    "node_return_s": _node_returns,
    "consul_leaderless_s": _leader_elections,
}
