"""Finds which pods moved where after each loss of a node, and tells it in order of time. The order alone proves no cause.

Kubernetes does not record which new pod replaces which evicted one, so they are paired in order of time.
"""

import math
from collections import Counter, defaultdict, deque
from collections.abc import Sequence
from dataclasses import dataclass, field

from lab.checkers.links.pods_evicted import eviction_times_s
from lab.checkers.run_times import RunTimes
from lab.core.formatting import NBSP, join_with_and, offset, pluralize, short_node
from lab.history.history import Event, History
from lab.history.planned_losses import find_planned_losses

LOSSES_DESCRIBED_MAX = 8
"""Later losses are only counted, because a simulated cluster has thousands."""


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


def describe_losses(losses: Sequence[NodeLoss], origin_s: float) -> list[str]:
    """Return one line for each loss, with what happened to the node's pods. Times count from `origin_s`."""
    untracked = (pod.created_at_s for loss in losses for pod in loss.replacements if not pod.node and not pod.was_unschedulable)
    complete_until_s = min(untracked, default=math.inf)
    lines = [
        f"{_describe_loss(loss, origin_s, complete_until_s)} {_describe_evictions(loss, origin_s)}"
        for loss in losses[:LOSSES_DESCRIBED_MAX]
    ]
    if later := losses[LOSSES_DESCRIBED_MAX:]:
        lines.append(f"From {offset(later[0].at_s - origin_s)} on, a node was lost {pluralize(len(later), 'more time')}.")
    return lines


def summarize_injected_loss(losses: Sequence[NodeLoss]) -> str:
    """Say in brief, without a full stop, what followed the loss of the injected nodes. At least one of `losses` must be injected."""
    injected = [loss for loss in losses if loss.is_injected and not loss.is_repeat]
    others = [loss for loss in losses if not loss.is_injected and not loss.is_repeat]
    lost = f"{short_node(injected[0].node)} was" if len(injected) == 1 else f"{len(injected):,} nodes were"
    replacements = [replacement for loss in injected for replacement in loss.replacements]
    nodes = [replacement.node for replacement in replacements if replacement.node]
    moved = [f"{pluralize(len(nodes), 'pod')} moved to {pluralize(len(set(nodes)), 'node')}"] if nodes else []
    if pending := sum(replacement.was_unschedulable and not replacement.node for replacement in replacements):
        moved.append(f"{pluralize(pending, 'pod')} stayed Pending")
    evicted = sum(len(loss.evicted_at_s) for loss in injected)
    unmoved = "no evicted pod was seen on another node" if evicted else "no pod was evicted"
    opening = f"After {lost} lost, {join_with_and(moved) or unmoved}"
    if not others:
        return f"{opening}; the other nodes stayed Ready"
    lag_s, given = others[0].at_s - injected[0].at_s, pluralize(len(others[0].received), "pod") if others[0].received else "no pod"
    when = f"{_format_time(abs(lag_s))} {'later' if lag_s >= 0 else 'earlier'}"
    more = f", and {pluralize(len(others) - 1, 'more node')} followed" if len(others) > 1 else ""
    return f"{opening}; {short_node(others[0].node)}, which had been given {given}, was lost {when}{more}"


def _describe_loss(loss: NodeLoss, origin_s: float, complete_until_s: float) -> str:
    """Say when a node was lost and what it had been given. After `complete_until_s`, the history may lack some of its pods."""
    opening = f"At {offset(loss.at_s - origin_s)}, {short_node(loss.node)} was lost{' again' if loss.is_repeat else ''}"
    if loss.is_injected:
        return f"{opening}; that was the fault."
    if not loss.received and loss.at_s > complete_until_s:
        return f"{opening}."
    if not loss.received:
        return f"{opening}; it had been given no replacement pod{' since its return' if loss.is_repeat else ''}."
    lag_s = loss.at_s - max(replacement.scheduled_at_s for replacement in loss.received)
    given = "a replacement pod" if len(loss.received) == 1 else f"the last of {len(loss.received):,} replacement pods"
    return f"{opening}, {_format_time(lag_s)} after it had been given {given}."


def _describe_evictions(loss: NodeLoss, origin_s: float) -> str:
    if not (count := len(loss.evicted_at_s)):
        return "None of its pods was evicted."
    evicted = f"At {offset(loss.evicted_at_s[0] - origin_s)}, {count:,} of its pods {'was' if count == 1 else 'were'} evicted"
    by_node = Counter(short_node(pod.node) + (" (already lost)" if pod.went_to_lost_node else "") for pod in loss.replacements if pod.node)
    places = [f"{pods:,} to {node}" for node, pods in sorted(by_node.items())]
    pending = sum(replacement.was_unschedulable and not replacement.node for replacement in loss.replacements)
    unseen = len(loss.replacements) - by_node.total() - pending
    fates = [
        *([f"scheduled {join_with_and(places)}"] if places else []),
        *([f"{pending:,} left Pending"] if pending else []),
        *([f"{unseen:,} not seen on a node"] if unseen else []),
    ]
    return f"{evicted}. Replacements: {'; '.join(fates)}." if fates else f"{evicted}."


def _format_time(time_s: float) -> str:
    return f"{time_s:.0f}{NBSP}s"
