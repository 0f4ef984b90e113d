"""Computes the status board, which shows the state of a run at one moment on a large screen."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from lab.checkers.result import LinkResult
from lab.core.formatting import NBSP, number, short_node
from lab.faults.table import ACTIONS
from lab.history.history import History
from lab.report.run.state import OpenFault, RunState

NODES_SHOWN_MAX = 12
"""This many nodes fit on a screen. The others are counted, and nodes that are not Ready are shown first."""
PODS_SHOWN_PER_NODE_MAX = 60
"""This many pods fit into a node's box. The box still says how many there are."""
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
    rows = [_link_row(result, history.origin_s) for result in links if result.status != "unmeasured"]
    planned_s = state.planned_s(state.phase)
    return {
        "phase": PHASE_TITLES.get(state.phase, state.phase.capitalize()),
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
        "gauges": _key_figures(state, app_nodes, {result.link for result in links if _is_link_firing(result)}),
    }


def format_minutes_seconds(duration_s: float) -> str:
    """Format a duration as `2:05`. A negative duration is shown as 0."""
    return "{}:{:02}".format(*divmod(max(round(duration_s), 0), 60))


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


def _key_figures(state: RunState, nodes: Sequence[NodeBox], active_links: set[int]) -> list[tuple[str, str, bool]]:
    """Return the current key figures, each with its value, its meaning and whether it is out of its steady state."""
    ready = sum(node.ready == "True" for node in nodes)
    backlog = [value for (series, _), value in state.values.items() if series == "log_backlog_bytes"]
    total = sum(filter(None, backlog)) if backlog and None not in backlog else None
    return [
        (number(total, "B"), "log backlog", 1 in active_links),
        (f"{ready:,}{NBSP}of{NBSP}{len(nodes):,}" if nodes else "-", "app nodes Ready", ready < len(nodes)),
        (number(state.values.get(("pods_running", "lab"))), "pods running", 4 in active_links),
        (number(state.p99_ms, "answer ms"), "Consul read p99", 6 in active_links),
    ]
