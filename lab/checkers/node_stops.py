"""Reads which nodes the fault stop-node took down, and when Kubernetes noticed their loss and their return."""

import math
from dataclasses import dataclass

from lab.faults.stop_node import STOP_NODE
from lab.history.history import History


@dataclass(frozen=True, slots=True)
class NodeStop:
    """Describes one injection of stop-node on the run clock. The time of something that did not happen is infinite.

    Args:
        nodes: the stopped nodes.
        at_s: the injection.
        healed_s: the heal.
        not_ready_s: when the last of the nodes was marked NotReady.
        ready_s: when the last of them was Ready again.
    """

    nodes: list[str]
    at_s: float
    healed_s: float
    not_ready_s: float
    ready_s: float


def first_app_nodes(history: History, count: object) -> list[str]:
    """Return the nodes that a fault with this value of `nodes` acts on. The app nodes are those with a log backlog."""
    return sorted(history.targets("log_backlog_bytes"), key=lambda node: (len(node), node))[: count if isinstance(count, int) else 1]


def fault_times_s(history: History, fault: str, change: str) -> list[float]:
    """Return the times at which a fault went through this change, such as `injected`."""
    return [event.at_s for event in history.events_of("fault") if (event["fault"], event["change"]) == (fault, change)]


def find_node_stops(history: History) -> list[NodeStop]:
    """Return the stops in order of time. Two stops of one experiment never overlap."""
    if not (injections_s := fault_times_s(history, STOP_NODE, "injected")):
        return []
    planned = [fault for fault in history.header["experiment"]["faults"] if fault["fault"] == STOP_NODE]
    planned.sort(key=lambda fault: fault.get("inject_at_s") or 0)
    heals_s = [*fault_times_s(history, STOP_NODE, "healed"), math.inf]
    stops = []
    for fault, at_s, healed_s, next_s in zip(planned, injections_s, heals_s, [*injections_s[1:], math.inf], strict=False):
        if nodes := first_app_nodes(history, fault.get("nodes")):
            lost_s = {node: _changed_at_s(history, node, at_s, next_s, to_ready=False) for node in nodes}
            ready_s = max(_changed_at_s(history, node, lost_s[node], next_s, to_ready=True) for node in nodes)
            stops.append(NodeStop(nodes, at_s, healed_s, max(lost_s.values()), ready_s))
    return stops


def stopped_nodes(history: History) -> set[str]:
    """Return the nodes that were stopped at any time."""
    return {node for stop in find_node_stops(history) for node in stop.nodes}


def _changed_at_s(history: History, node: str, begin_s: float, end_s: float, *, to_ready: bool) -> float:
    events = (event for event in history.events_of("node") if event["node"] == node and begin_s <= event.at_s < end_s)
    return next((event.at_s for event in events if (event["ready"] == "True") == to_ready), math.inf)
