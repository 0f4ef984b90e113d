"""Finds which pods moved where after each loss of a node.

Kubernetes does not record which new pod replaces which evicted one, so they are paired in order of time.
"""

import math
from collections import defaultdict, deque
from dataclasses import dataclass, field

from lab.checkers.links.pods_evicted import eviction_times_s
from lab.checkers.run_times import RunTimes
from lab.history.history import Event, History
from lab.history.planned_losses import find_planned_losses


@dataclass(slots=True)
class Replacement:
    """Describes a pod that was created for an evicted one. `node` is empty if it was never seen on a node."""

    created_at_s: float
    node: str = ""
    scheduled_at_s: float = 0.0
    ready_at_s: float = math.inf
    was_unschedulable: bool = False
    went_to_lost_node: bool = False


@dataclass(slots=True)
class NodeLoss:
    """Describes one period in which a node was not Ready.

    Args:
        is_repeat: whether the node had been lost before.
        received: the replacements that were scheduled to the node before, but after any earlier loss of it.
        evicted_at_s: when its pods were evicted.
        replacements: the pods that were created for them.
    """

    node: str
    at_s: float
    is_injected: bool
    is_repeat: bool
    received: list[Replacement]
    evicted_at_s: list[float] = field(default_factory=list)
    replacements: list[Replacement] = field(default_factory=list)


class _MoveTracker:
    """Follows the events of nodes and pods after the steady phase, and collects the `losses`."""

    def __init__(self, history: History, times: RunTimes) -> None:
        self.losses: list[NodeLoss] = []
        self._planned = find_planned_losses(history)
        self._eviction_times_s = eviction_times_s(history, times)
        self._latest_loss: dict[str, NodeLoss] = {}
        self._not_ready: set[str] = set()
        self._awaiting_replacement: deque[NodeLoss] = deque()
        self._unscheduled: dict[str, Replacement] = {}
        self._unready: dict[str, Replacement] = {}
        self._received: defaultdict[str, list[Replacement]] = defaultdict(list)

    def observe_node(self, event: Event) -> None:
        node = event["node"]
        if event["ready"] == "True":
            self._not_ready.discard(node)
        elif node not in self._not_ready:
            self._not_ready.add(node)
            is_injected = any(planned.excuses(node, event.at_s) for planned in self._planned)
            loss = NodeLoss(node, event.at_s, is_injected, node in self._latest_loss, self._received.pop(node, []))
            self.losses.append(loss)
            self._latest_loss[node] = loss

    def observe_pod(self, event: Event) -> None:
        pod, node = event["pod"], event.get("node") or ""
        if event["change"] == "created" and self._awaiting_replacement:
            self._unscheduled[pod] = self._unready[pod] = Replacement(event.at_s)
            self._awaiting_replacement.popleft().replacements.append(self._unscheduled[pod])
        if pod in self._unscheduled and event["change"] == "unschedulable":
            self._unscheduled[pod].was_unschedulable = True
        if pod in self._unscheduled and node:
            self._record_placement(self._unscheduled.pop(pod), node, event)
        if pod in self._unready and event["change"] == "running":
            self._unready.pop(pod).ready_at_s = event.at_s
        if event.at_s >= self._eviction_times_s.get(pod, math.inf):
            del self._eviction_times_s[pod]
            if loss := self._latest_loss.get(node):
                loss.evicted_at_s.append(event.at_s)
                self._awaiting_replacement.append(loss)

    def _record_placement(self, replacement: Replacement, node: str, event: Event) -> None:
        """Record a replacement's node. Histories without `scheduled` events name it late, so there the pod's creation gives the time."""
        replacement.node, replacement.scheduled_at_s = node, event.at_s if event["change"] == "scheduled" else replacement.created_at_s
        loss = self._latest_loss.get(node)
        if loss and replacement.scheduled_at_s < loss.at_s:
            loss.received.append(replacement)
        elif node in self._not_ready:  # The scheduler only avoids a lost node once it has its taint.
            replacement.went_to_lost_node = True
        else:
            self._received[node].append(replacement)


def find_node_losses(history: History) -> list[NodeLoss]:
    """Return every loss of a node after the steady phase, in order of time."""
    if (times := RunTimes.from_history(history)) is None:
        return []
    tracker = _MoveTracker(history, times)
    for event in sorted((*history.events_of("node"), *history.events_of("pod")), key=lambda event: event.seq):
        if times.is_judged(event.at_s):
            (tracker.observe_node if event.kind == "node" else tracker.observe_pod)(event)
    return tracker.losses
