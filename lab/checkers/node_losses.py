"""Finds which pods moved where after each loss of a node.

Reports use this to show whether a node was lost after it had received the pods of another one.
Kubernetes does not record which new pod replaces which evicted one, so they are paired in order.
"""

import math
from collections import defaultdict, deque
from collections.abc import Iterable
from dataclasses import dataclass, field
from operator import attrgetter

from lab.checkers.links.pods_evicted import eviction_times_s
from lab.checkers.quiet_nodes import quiet_nodes
from lab.checkers.run_times import RunTimes
from lab.history.history import Event, History
from lab.history.planned_losses import find_planned_losses


@dataclass(slots=True)
class Replacement:
    """Describes a pod that was created for an evicted one.

    `node` is empty if the pod was never seen on a node, and `ready_at_s` infinite if never Ready.
    """

    created_at_s: float
    node: str = ""
    scheduled_at_s: float = 0.0  # It is set together with `node`.
    ready_at_s: float = math.inf
    was_unschedulable: bool = False  # At first, no node had room for it.
    went_to_lost_node: bool = False  # It was scheduled to a node that was NotReady.
    was_evicted: bool = False  # Its node was lost too, so it has a replacement of its own.
    was_discarded: bool = False  # It was deleted before it was Ready, as by a redeployment.

    @property
    def is_pending(self) -> bool:
        return self.was_unschedulable and not self.node and not self.was_discarded

    @property
    def has_run(self) -> bool:
        return math.isfinite(self.ready_at_s)


@dataclass(slots=True)
class NodeLoss:
    """Describes one period in which a node was not Ready."""

    node: str
    at_s: float
    is_injected: bool  # A fault took the node away on purpose.
    is_quiet: bool  # The node had no long backlog, whereas others did.
    is_repeat: bool  # The node had been lost before.
    received: list[Replacement]  # These were scheduled to the node since its previous loss.
    evicted_at_s: list[float] = field(default_factory=list)  # It has one time for each evicted pod.
    replacements: list[Replacement] = field(default_factory=list)  # These replace the evicted pods.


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


def running_pods(pod_events: Iterable[Event]) -> list[Event]:
    """Return the last event of each pod that is running after these events."""
    last_events = {event["pod"]: event for event in pod_events}
    return [event for event in last_events.values() if event["change"] == "running"]


class _MoveTracker:
    """Replays the events of nodes and pods in order, and collects the `losses`.

    For example, worker1 becomes NotReady, which opens a loss. Its pod is evicted, so the loss waits
    for a replacement, and gets the next pod that is created. That pod is scheduled to worker2. If
    worker2 is lost later, the pod is among those that its loss has `received`.
    """

    def __init__(self, history: History, times: RunTimes) -> None:
        self.losses: list[NodeLoss] = []
        self._planned_losses = find_planned_losses(history)
        self._quiet_nodes = quiet_nodes(history)

        self._not_ready_nodes: set[str] = set()
        self._latest_loss_by_node: dict[str, NodeLoss] = {}
        self._received_by_node: defaultdict[str, list[Replacement]] = defaultdict(list)

        self._eviction_times_s = eviction_times_s(history, times)  # By pod, until replayed.
        self._awaiting_replacement: deque[NodeLoss] = deque()  # One entry for each evicted pod.
        self._replacements_by_pod: dict[str, Replacement] = {}

    def observe_node(self, event: Event) -> None:
        node = event["node"]
        if event["ready"] == "True":
            self._not_ready_nodes.discard(node)
        elif node not in self._not_ready_nodes:
            self._not_ready_nodes.add(node)
            self._open_loss(node, event.at_s)

    def observe_pod(self, event: Event) -> None:
        pod = event["pod"]
        if event["change"] == "created" and self._awaiting_replacement:
            self._replacements_by_pod[pod] = Replacement(event.at_s)
            loss = self._awaiting_replacement.popleft()
            loss.replacements.append(self._replacements_by_pod[pod])

        if pod in self._replacements_by_pod:
            self._update_replacement(self._replacements_by_pod[pod], event)
        if event.at_s >= self._eviction_times_s.get(pod, math.inf):
            self._record_eviction(event)

    def _open_loss(self, node: str, at_s: float) -> None:
        loss = NodeLoss(
            node,
            at_s,
            is_injected=any(planned.excuses(node, at_s) for planned in self._planned_losses),
            is_quiet=node in self._quiet_nodes,
            is_repeat=node in self._latest_loss_by_node,
            received=self._received_by_node.pop(node, []),
        )
        self.losses.append(loss)
        self._latest_loss_by_node[node] = loss

    def _record_eviction(self, event: Event) -> None:
        del self._eviction_times_s[event["pod"]]
        if replacement := self._replacements_by_pod.get(event["pod"]):
            replacement.was_evicted = True
        if loss := self._latest_loss_by_node.get(event.get("node")):
            loss.evicted_at_s.append(event.at_s)
            self._awaiting_replacement.append(loss)

    def _update_replacement(self, replacement: Replacement, event: Event) -> None:
        if not replacement.node and event["change"] == "unschedulable":
            replacement.was_unschedulable = True
        if not replacement.node and event.get("node"):
            self._record_placement(replacement, event)
        if not replacement.has_run and event["change"] == "running":
            replacement.ready_at_s = event.at_s

        is_ending = event["change"] in ("terminating", "deleted")
        if is_ending and not replacement.has_run and not replacement.was_evicted:
            replacement.was_discarded = True

    def _record_placement(self, replacement: Replacement, event: Event) -> None:
        node = event["node"]
        replacement.node = node
        if event["change"] == "scheduled":
            replacement.scheduled_at_s = event.at_s
        else:
            # Without a `scheduled` event, only a later one has the node, so the creation counts.
            replacement.scheduled_at_s = replacement.created_at_s

        loss = self._latest_loss_by_node.get(node)
        if loss and replacement.scheduled_at_s < loss.at_s:
            loss.received.append(replacement)  # It was placed before the loss, but seen after.
        elif node in self._not_ready_nodes:
            # The scheduler only avoids a lost node once that node has its taint.
            replacement.went_to_lost_node = True
        else:
            self._received_by_node[node].append(replacement)  # The node's next loss receives it.
