"""Finds which pods moved where after each loss of a node.

Reports use this to show whether a node was lost after it had received the pods of another one.
Kubernetes does not record which new pod replaces which evicted one, so they are paired in order.
"""

import math
from collections import defaultdict, deque
from dataclasses import dataclass, field
from operator import attrgetter

from lab.checkers.links.pods_evicted import eviction_times_s
from lab.checkers.run_times import RunTimes
from lab.history.history import Event, History
from lab.history.planned_losses import find_planned_losses


@dataclass(slots=True)
class Replacement:
    """Describes a pod that was created for an evicted one.

    `node` is empty if the pod was never seen on a node, and `ready_at_s` infinite if it never ran.
    """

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
        node: the node's name.
        at_s: when the node was lost.
        is_injected: whether a fault took the node away on purpose.
        is_repeat: whether the node had been lost before.
        received: the replacements that were scheduled to the node since its previous loss.
        evicted_at_s: when its pods were evicted.
        replacements: the pods that were created for the evicted ones.
    """

    node: str
    at_s: float
    is_injected: bool
    is_repeat: bool
    received: list[Replacement]
    evicted_at_s: list[float] = field(default_factory=list)
    replacements: list[Replacement] = field(default_factory=list)


def find_node_losses(history: History) -> list[NodeLoss]:
    """Return every loss of a node after the steady phase, in order of time."""
    times = RunTimes.from_history(history)
    if times is None:
        return []

    tracker = _MoveTracker(history, times)
    events = times.judged_events(history, "node") + times.judged_events(history, "pod")
    for event in sorted(events, key=attrgetter("seq")):
        if event.kind == "node":
            tracker.observe_node(event)
        else:
            tracker.observe_pod(event)
    return tracker.losses


class _MoveTracker:
    """Replays the events of nodes and pods, and collects the `losses`.

    Each eviction puts its node's loss into a queue, and the next pod that is created belongs to the
    first loss in that queue. The tracker then follows this replacement until it runs.
    """

    def __init__(self, history: History, times: RunTimes) -> None:
        self.losses: list[NodeLoss] = []
        self._planned_losses = find_planned_losses(history)

        # By node.
        self._not_ready: set[str] = set()
        self._latest_loss: dict[str, NodeLoss] = {}
        self._received: defaultdict[str, list[Replacement]] = defaultdict(list)

        # By pod.
        self._upcoming_evictions_s = eviction_times_s(history, times)
        self._unscheduled: dict[str, Replacement] = {}
        self._unready: dict[str, Replacement] = {}

        self._awaiting_replacement: deque[NodeLoss] = deque()

    def observe_node(self, event: Event) -> None:
        node = event["node"]
        if event["ready"] == "True":
            self._not_ready.discard(node)
            return
        if node in self._not_ready:
            return

        loss = NodeLoss(
            node,
            event.at_s,
            is_injected=any(planned.excuses(node, event.at_s) for planned in self._planned_losses),
            is_repeat=node in self._latest_loss,
            received=self._received.pop(node, []),
        )
        self.losses.append(loss)
        self._latest_loss[node] = loss
        self._not_ready.add(node)

    def observe_pod(self, event: Event) -> None:
        pod = event["pod"]
        node = event.get("node") or ""

        self._follow_replacement(pod, node, event)
        if event.at_s >= self._upcoming_evictions_s.get(pod, math.inf):
            self._record_eviction(pod, node, event.at_s)

    def _follow_replacement(self, pod: str, node: str, event: Event) -> None:
        change = event["change"]
        if change == "created" and self._awaiting_replacement:
            replacement = Replacement(event.at_s)
            self._awaiting_replacement.popleft().replacements.append(replacement)
            self._unscheduled[pod] = replacement
            self._unready[pod] = replacement

        if pod in self._unscheduled and change == "unschedulable":
            self._unscheduled[pod].was_unschedulable = True
        if pod in self._unscheduled and node:
            self._record_placement(self._unscheduled.pop(pod), node, event)
        if pod in self._unready and change == "running":
            self._unready.pop(pod).ready_at_s = event.at_s

    def _record_eviction(self, pod: str, node: str, at_s: float) -> None:
        del self._upcoming_evictions_s[pod]
        if loss := self._latest_loss.get(node):
            loss.evicted_at_s.append(at_s)
            self._awaiting_replacement.append(loss)

    def _record_placement(self, replacement: Replacement, node: str, event: Event) -> None:
        replacement.node = node
        if event["change"] == "scheduled":
            replacement.scheduled_at_s = event.at_s
        else:
            # A history without `scheduled` events names the node late, so the creation counts.
            replacement.scheduled_at_s = replacement.created_at_s

        loss = self._latest_loss.get(node)
        if loss and replacement.scheduled_at_s < loss.at_s:
            loss.received.append(replacement)  # The pod had arrived before the node was lost.
        elif node in self._not_ready:
            # The scheduler only avoids a lost node once that node has its taint.
            replacement.went_to_lost_node = True
        else:
            self._received[node].append(replacement)  # The node's next loss takes these over.
