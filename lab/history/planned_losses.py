"""Reads which nodes a fault took away on purpose, and when Kubernetes noticed their loss and their return."""

import math
from dataclasses import dataclass

from lab.faults.effects import NODE_LOSSES, Effect
from lab.history.faults import InjectedFault
from lab.history.history import History

RETURN_S_MAX = 30.0
"""A node must be Ready again this long after the heal. Chosen: it takes a few seconds, and a starved kubelet may miss some renewals."""


@dataclass(frozen=True, slots=True)
class PlannedLoss:
    """Describes one fault that takes nodes away. Times are on the run clock, and infinite for what did not happen.

    Args:
        fault: the injection.
        nodes: those of its nodes that the history knows.
        survivors: those that were not marked NotReady.
        not_ready_s: when the last of the nodes was marked NotReady.
        ready_s: when the last of them was Ready again.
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
    """Return the faults that took nodes away, in order of time."""
    faults, losses = [fault for fault in history.faults_with(*NODE_LOSSES) if "injected" in fault.changes], []
    for place, fault in enumerate(faults):
        next_s = min((later.opened_s for later in faults[place + 1 :] if set(later.nodes) & set(fault.nodes)), default=math.inf)
        if nodes := [node for node in fault.nodes if history.first_event("node", node=node)]:
            until_s = min(next_s, fault.healed_s + RETURN_S_MAX)
            lost_s = {node: _changed_at_s(history, node, fault.opened_s, until_s, to_ready=False) for node in nodes}
            ready_s = max(_changed_at_s(history, node, lost_s[node], next_s, to_ready=True) for node in nodes)
            losses.append(PlannedLoss(fault, nodes, [node for node in nodes if lost_s[node] == math.inf], max(lost_s.values()), ready_s))
    return losses


def find_node_stops(history: History) -> list[PlannedLoss]:
    """Return the planned losses in which the nodes' pods died too."""
    return [loss for loss in find_planned_losses(history) if Effect.NODES_STOPPED in loss.fault.effects]


def _changed_at_s(history: History, node: str, begin_s: float, end_s: float, *, to_ready: bool) -> float:
    events = (event for event in history.events_of("node") if event["node"] == node and begin_s <= event.at_s < end_s)
    return next((event.at_s for event in events if (event["ready"] == "True") == to_ready), math.inf)
