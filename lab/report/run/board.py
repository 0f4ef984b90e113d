"""Computes the status board, which shows the state of a run at one moment on a large screen."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.result import LinkResult
from lab.core.formatting import format_minutes_seconds, phase_label, short_node
from lab.faults.table import ACTIONS
from lab.history.history import History
from lab.report.run.state import OpenFault, RunState

NODES_SHOWN_MAX = 12
"""This many nodes fit on a screen. The others are counted, and nodes that are not Ready are shown first."""
PODS_SHOWN_PER_NODE_MAX = 60
"""This many pods fit into a node's box. The box still says how many there are."""
STARVED_LINK = 2
"""From this link on, the platform is affected. The board then says so in place of the phase."""
PHASE_TITLES = {"start": "Starting", "prepare": "Preparing", "steady": "Steady state", "heal": "Healing"}


@dataclass(frozen=True, slots=True)
class NodeBox:
    """Describes one box in the picture of the cluster: a node, or the pods that wait for a node.

    Args:
        name: the short name of the node.
        ready: the node's Ready condition: True, False or Unknown.
        pods: the name and state of each pod: pending, running or terminating.
        throttled: the share of scheduler periods in which the node was throttled, if it was measured.
    """

    name: str
    ready: str
    pods: Sequence[tuple[str, str]]
    throttled: float | None = None


def status_board_context(history: History, state: RunState, links: Sequence[LinkResult]) -> dict[str, Any]:
    """Return all that the board's template shows."""
    pods = _pods_by_node(history, state.at_s)
    nodes = [
        NodeBox(short_node(node), changes[-1][1], pods.get(node, []), state.values.get(("node_throttled_ratio", node)))
        for node, changes in sorted(state.nodes.items(), key=lambda item: (len(item[0]), item[0]))
    ]
    hosts = {
        short_node(node)
        for node in (*history.targets("log_backlog_bytes"), *(event.get("node") for event in history.events_of("pod")))
        if node
    }
    app_nodes = [node for node in nodes if state.simulated or not hosts or node.name in hosts or node.ready != "True"]
    shown = app_nodes if len(app_nodes) <= NODES_SHOWN_MAX else sorted(app_nodes, key=lambda node: node.ready == "True")[:NODES_SHOWN_MAX]
    rows, firing = link_rows(links, state.clock), {result.link for result in links if _is_link_firing(result)}
    planned_s = state.planned_s(state.phase)
    return {
        "alarm": "Platform failing" if max(firing, default=0) > STARVED_LINK else "Nodes starving" if STARVED_LINK in firing else "",
        "phase": PHASE_TITLES.get(state.phase, phase_label(state.phase).capitalize()),
        "phase_left": None if planned_s is None else format_minutes_seconds(planned_s - state.phase_elapsed_s),
        "left": None if state.left_s is None else format_minutes_seconds(state.left_s),
        "progress": _phase_progress(state),
        "faults": [_fault_title_and_countdown(fault, state.at_s) for fault in state.faults.values() if fault.change != "healed"],
        "nodes": shown,
        "other_nodes": len(nodes) - len(shown),
        "pending": NodeBox("Pending", "", pods.get("", [])),
        "pods_max": PODS_SHOWN_PER_NODE_MAX,
        "links": rows,
        "latest": max((row for row in rows if row["at_s"] is not None), key=lambda row: row["at_s"], default=None),
    }


def link_rows(links: Sequence[LinkResult], clock: IncidentClock) -> list[dict[str, Any]]:
    """Return the list of the links that the run measures."""
    return [_link_row(result, clock.zero_s) for result in links if result.status != "unmeasured"]


def _is_link_firing(result: LinkResult) -> bool:
    return result.fired_at_s is not None and result.recovered_at_s is None


def _link_row(result: LinkResult, origin_s: float) -> dict[str, Any]:
    reason = result.reason.replace("cascade-lab-", "")
    return {
        "number": result.link,
        "title": result.title,
        "state": "waiting" if result.fired_at_s is None else "active" if _is_link_firing(result) else "recovered",
        "at_s": None if result.fired_at_s is None else result.fired_at_s - origin_s,
        "sentence": f"{reason[:1].upper()}{reason[1:]}.",
    }


def _phase_progress(state: RunState) -> list[dict[str, Any]]:
    """Return each timed phase with its length, and the percentage of it that has passed."""
    phases, end_s = state.phase_schedule()
    ends = [*(begin_s for _, begin_s in phases[1:]), end_s]
    return [
        {
            "name": name,
            "length_s": round(until_s - begin_s),
            "done": min(max(round(100 * (state.at_s - begin_s) / (until_s - begin_s)), 0), 100),
        }
        for (name, begin_s), until_s in zip(phases, ends, strict=False)
        if until_s - begin_s >= 1
    ]


def _fault_title_and_countdown(fault: OpenFault, at_s: float) -> tuple[str, str | None]:
    """Return the title of a fault and the time until it is healed."""
    title = ACTIONS[fault.name].title if fault.name in ACTIONS else fault.name
    return title, None if fault.heal_at_s is None else format_minutes_seconds(fault.heal_at_s - at_s)


def _pods_by_node(history: History, until_s: float) -> dict[str, list[tuple[str, str]]]:
    """Return the pods that exist at `until_s` by node. Pods without a node have the key ""."""
    pods: dict[str, tuple[str, str]] = {}
    for event in history.events_of("pod"):
        if event.at_s > until_s:
            continue
        name, change = event["pod"], event["change"]
        node, state = pods.get(name, ("", "pending"))
        if change in {"deleted", "failed"}:
            pods.pop(name, None)
        elif change in {"evicting", "terminating"} or state == "terminating":
            pods[name] = (event.get("node") or node, "terminating")
        else:
            pods[name] = (event.get("node") or node, "running" if change == "running" else state)
    by_node: dict[str, list[tuple[str, str]]] = {}
    for name, (node, state) in pods.items():
        by_node.setdefault(node, []).append((name, state))
    return by_node
