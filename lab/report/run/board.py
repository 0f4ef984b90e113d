"""Computes the status board, which shows a run in progress on a large screen.

The board has the current phase, the active faults, a box of pods for each node, and the list of
links. The macros of `board.html.j2` draw it.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.links.link_numbers import CONSUL_LINK, NODE_LOSS_LINK, STARVATION_LINK
from lab.checkers.result import LinkResult
from lab.core.formatting import format_minutes_seconds, phase_label, short_node
from lab.experiments.links import METASTABLE_LINK
from lab.faults.table import FAULTS
from lab.history.history import History
from lab.report.run.state import RunState

NODES_SHOWN_MAX = 12
"""This many nodes fit on a screen. The others are only counted."""
PODS_SHOWN_PER_NODE_MAX = 60
"""This many pods fit into a node's box. The box still says how many there are."""
PHASE_TITLES = {
    "start": "Starting",
    "prepare": "Preparing",
    "steady": "Steady state",
    "heal": "Healing",
}
_ALARM_BY_LINK = {
    CONSUL_LINK: "Consul slow",
    NODE_LOSS_LINK: "Nodes NotReady",
    STARVATION_LINK: "Nodes starving",
}
"""These links are named, the worst first, while no service fails. Moved pods and changes in the
gossip raise no alarm, because they are also how a healthy platform replaces a lost node."""
_NO_NODE = ""


class PodTile(NamedTuple):
    """Describes one pod in a box. `state` is pending, running or terminating."""

    name: str
    state: str


@dataclass(frozen=True, slots=True)
class NodeBox:
    """Describes one box in the picture of the cluster: a node, or the pods that wait for a node.

    Args:
        name: the short name of the node.
        ready: the node's Ready condition: True, False or Unknown.
        pods: the pods in the box.
        throttled: the share of scheduler periods in which the node was throttled, if measured.
    """

    name: str
    ready: str
    pods: Sequence[PodTile]
    throttled: float | None = None


def status_board_context(
    history: History, state: RunState, links: Sequence[LinkResult]
) -> dict[str, Any]:
    """Return the template variables of the board."""
    pods_by_node = _pods_by_node(history, state.at_s)
    nodes = _node_boxes(state, pods_by_node)
    shown_nodes = _choose_shown_nodes(history, state, nodes)

    rows = link_rows(links, state.clock)
    fired_rows = [row for row in rows if row["at_s"] is not None]

    # The plan of a phase with an open end grows in steps, so a countdown would jump back.
    left_s = None if state.has_open_end else state.left_s
    return {
        "alarm": _alarm(links),
        "phase": PHASE_TITLES.get(state.phase, phase_label(state.phase).capitalize()),
        "phase_end": _describe_phase_end(state),
        "left": None if left_s is None else format_minutes_seconds(left_s),
        "progress": _phase_progress(state),
        "faults": _active_faults(state),
        "nodes": shown_nodes,
        "other_nodes": len(nodes) - len(shown_nodes),
        "pending": NodeBox("Pending", "", pods_by_node.get(_NO_NODE, [])),
        "pods_max": PODS_SHOWN_PER_NODE_MAX,
        "links": rows,
        "latest": max(fired_rows, key=lambda row: row["at_s"], default=None),
    }


def _describe_phase_end(state: RunState) -> str | None:
    """Return words such as "ends in 0:42", or None for a phase without a planned length."""
    if state.has_open_end and state.phase == "steady":
        return "continues until the sized nodes have settled"
    if state.has_open_end:
        return "has no planned end"

    planned_s = state.planned_s(state.phase)
    if planned_s is None:
        return None
    return f"ends in {format_minutes_seconds(planned_s - state.phase_elapsed_s)}"


def link_rows(links: Sequence[LinkResult], clock: IncidentClock) -> list[dict[str, Any]]:
    """Return a row of the board's list for each link that the run measures."""
    return [_link_row(result, clock.zero_s) for result in links if result.status != "unmeasured"]


def _link_row(result: LinkResult, origin_s: float) -> dict[str, Any]:
    if result.fired_at_s is None:
        state = "waiting"
    elif _is_firing(result):
        state = "active"
    else:
        state = "recovered"

    reason = result.reason.replace("cascade-lab-", "")
    return {
        "number": result.link,
        "title": result.title,
        "state": state,
        "at_s": None if result.fired_at_s is None else result.fired_at_s - origin_s,
        "sentence": f"{reason[:1].upper()}{reason[1:]}.",
    }


def _is_firing(result: LinkResult) -> bool:
    return result.fired_at_s is not None and result.recovered_at_s is None


def _alarm(links: Sequence[LinkResult]) -> str:
    """Return the words that replace the phase's title while the platform is affected, or ""."""
    firing = {result.link for result in links if _is_firing(result)}
    if any(link > CONSUL_LINK and link != METASTABLE_LINK for link in firing):
        return "Platform failing"
    return next((alarm for link, alarm in _ALARM_BY_LINK.items() if link in firing), "")


def _phase_progress(state: RunState) -> list[dict[str, Any]]:
    """Return each timed phase with its length, and the percentage that has passed."""
    phases = []
    for name, begin_s, end_s in state.phase_spans():
        length_s = end_s - begin_s
        if length_s >= 1:
            percent = round(100 * (state.at_s - begin_s) / length_s)
            done = min(max(percent, 0), 100)
            phases.append({"name": name, "length_s": round(length_s), "done": done})
    return phases


def _active_faults(state: RunState) -> list[dict[str, str | None]]:
    """Return the title of each unhealed fault, and the time that is left until its heal."""
    faults = []
    for fault in state.faults.values():
        if fault.change == "healed":
            continue

        title = FAULTS[fault.name].title if fault.name in FAULTS else fault.name
        left = None
        if fault.heal_at_s is not None:
            left = format_minutes_seconds(fault.heal_at_s - state.at_s)
        faults.append({"title": title, "left": left})
    return faults


def _node_boxes(state: RunState, pods_by_node: dict[str, list[PodTile]]) -> list[NodeBox]:
    boxes = []
    # Shorter names come first, so that worker10 follows worker9.
    for node in sorted(state.nodes, key=lambda node: (len(node), node)):
        _, ready = state.nodes[node][-1]
        throttled = state.values.get(("node_throttled_ratio", node))
        boxes.append(NodeBox(short_node(node), ready, pods_by_node.get(node, []), throttled))
    return boxes


def _choose_shown_nodes(history: History, state: RunState, nodes: list[NodeBox]) -> list[NodeBox]:
    """Return the nodes that host the app or are not Ready, as far as they fit on the screen."""
    pod_nodes = [event.get("node") for event in history.events_of("pod")]
    hosts = [*history.targets("log_backlog_bytes"), *pod_nodes]
    host_names = {short_node(node) for node in hosts if node}

    def is_worth_showing(node: NodeBox) -> bool:
        return node.name in host_names or node.ready != "True"

    if host_names and not state.simulated:
        nodes = [node for node in nodes if is_worth_showing(node)]

    if len(nodes) <= NODES_SHOWN_MAX:
        return nodes
    not_ready_first = sorted(nodes, key=lambda node: node.ready == "True")
    return not_ready_first[:NODES_SHOWN_MAX]


def _pods_by_node(history: History, until_s: float) -> dict[str, list[PodTile]]:
    """Return the pods that exist at `until_s`. Unscheduled pods have the key `_NO_NODE`."""
    node_and_state: dict[str, tuple[str, str]] = {}
    for event in history.events_of("pod"):
        if event.at_s > until_s:
            continue

        pod = event["pod"]
        change = event["change"]
        if change in {"deleted", "failed"}:
            node_and_state.pop(pod, None)
            continue

        node, state = node_and_state.get(pod, (_NO_NODE, "pending"))
        if change in {"evicting", "terminating"}:
            state = "terminating"
        elif change == "running" and state != "terminating":
            state = "running"
        node_and_state[pod] = (event.get("node") or node, state)

    by_node: dict[str, list[PodTile]] = {}
    for pod, (node, state) in node_and_state.items():
        by_node.setdefault(node, []).append(PodTile(pod, state))
    return by_node
