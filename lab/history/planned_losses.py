"""Finds the nodes that a fault took away on purpose, and when Kubernetes noticed.

A node is *lost* while it is NotReady. A loss that a fault such as `stop-node` intends is no failure
of the platform, so the checkers excuse it, from the injection until shortly after the heal.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass

from lab.faults.effects import NODE_LOSSES, Effect
from lab.history.faults import InjectedFault
from lab.history.history import History

RETURN_S_MAX = 30.0
"""A node must be Ready again this long after the heal. It normally takes a few seconds, but a
starved kubelet may miss some lease renewals."""


@dataclass(frozen=True, slots=True)
class PlannedLoss:
    """Describes what became of the nodes of one fault that takes nodes away.

    Times are on the run clock, and are infinite for what did not happen.

    Args:
        fault: the injection.
        nodes: the fault's nodes, as far as the history has events on them.
        survivors: the nodes among them that were never marked NotReady.
        not_ready_s: when the last of the nodes was marked NotReady.
        ready_s: when the last of the nodes was Ready again.
    """

    fault: InjectedFault
    nodes: list[str]
    survivors: list[str]
    not_ready_s: float
    ready_s: float

    @property
    def excused_until_s(self) -> float:
        """Return the time from which a node that is not Ready counts as a failure again."""
        return self.fault.healed_s + RETURN_S_MAX

    def excuses(self, node: str, at_s: float) -> bool:
        """Return whether the fault explains that this node is not Ready at this time."""
        return node in self.nodes and self.fault.opened_s <= at_s < self.excused_until_s


def find_planned_losses(history: History) -> list[PlannedLoss]:
    """Return a record for each injected fault that takes nodes away, in order of time."""
    faults = [fault for fault in history.faults_with(*NODE_LOSSES) if "injected" in fault.changes]

    losses = []
    for index, fault in enumerate(faults):
        nodes = [node for node in fault.nodes if history.first_event("node", node=node)]
        if nodes:
            next_fault_s = _first_fault_on_s(fault.nodes, faults[index + 1 :])
            losses.append(_follow_nodes(history, fault, nodes, next_fault_s))
    return losses


def find_node_stops(history: History) -> list[PlannedLoss]:
    """Return the planned losses in which the nodes' pods died too."""
    losses = find_planned_losses(history)
    return [loss for loss in losses if Effect.NODES_STOPPED in loss.fault.effects]


def _first_fault_on_s(nodes: Sequence[str], faults: Sequence[InjectedFault]) -> float:
    """Return when the first of these faults began that hit any of these nodes."""
    starts_s = [fault.opened_s for fault in faults if set(fault.nodes) & set(nodes)]
    return min(starts_s, default=math.inf)


def _follow_nodes(
    history: History, fault: InjectedFault, nodes: list[str], next_fault_s: float
) -> PlannedLoss:
    """Find when the nodes were lost and back. From `next_fault_s` on, another fault is at work."""
    lost_by_s = min(next_fault_s, fault.healed_s + RETURN_S_MAX)

    survivors = []
    losses_s = []
    returns_s = []
    for node in nodes:
        lost_s = _first_change_s(history, node, fault.opened_s, lost_by_s, to_ready=False)
        if lost_s == math.inf:
            survivors.append(node)
        losses_s.append(lost_s)
        returns_s.append(_first_change_s(history, node, lost_s, next_fault_s, to_ready=True))

    return PlannedLoss(fault, nodes, survivors, not_ready_s=max(losses_s), ready_s=max(returns_s))


def _first_change_s(
    history: History, node: str, begin_s: float, end_s: float, *, to_ready: bool
) -> float:
    """Return when a node first became Ready, or not Ready, within a period. Never is infinite."""
    for event in history.events_of("node"):
        is_ready = event["ready"] == "True"
        if event["node"] == node and begin_s <= event.at_s < end_s and is_ready == to_ready:
            return event.at_s
    return math.inf
