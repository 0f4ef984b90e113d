"""Computes the status board, which shows one moment of a live or replayed run.

The board has a headline, the clock, the active faults and actions, a box of pods for each node, and
the list of links. The macros of `board.html.j2` draw it.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from lab.checkers.actions import action_results
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.links.metastable import fired_platform_links
from lab.checkers.node_losses import find_node_losses
from lab.checkers.quiet_nodes import quiet_nodes
from lab.checkers.recovery import measure_recovery
from lab.checkers.result import LinkResult
from lab.core.formatting import format_minutes_seconds, phase_label, short_node
from lab.faults.table import FAULTS
from lab.history.history import History
from lab.report.run import board_arrows
from lab.report.run.actions import action_title, actions_by_start
from lab.report.run.headline import Symptom, choose_headline, find_symptoms, is_firing
from lab.report.run.state import RunState

NODES_IN_ONE_ROW_MAX = 6
"""With more nodes, the boxes are small and wrap, and so get no arrows."""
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
        is_quiet: whether the node got no long backlog of logs, whereas others did.
    """

    name: str
    ready: str
    pods: Sequence[PodTile]
    throttled: float | None = None
    is_quiet: bool = False


class Hindsight(NamedTuple):
    """Holds what a replay knows of its run in advance. `recovered_at_s` is on the run clock."""

    clock: IncidentClock
    recovered_at_s: float | None


def status_board_context(
    history: History,
    state: RunState,
    links: Sequence[LinkResult],
    hindsight: Hindsight | None = None,
) -> dict[str, Any]:
    """Return the template variables of the board at the time of `state`.

    A replay passes `hindsight`, and a history that goes on after that time.
    """
    clock, recovered_s = hindsight or Hindsight(state.clock, recovered_at_s(history, links))
    has_recovered = recovered_s is not None and recovered_s <= state.at_s
    steady_since_s = recovered_s - clock.zero_s if recovered_s and has_recovered else None
    symptoms = find_symptoms(history, state, links)

    # While the steady phase of a live run may still grow, the clock's zero would move.
    has_clock = hindsight is not None or "steady" in state.begun.keys() - {state.phase}
    return {
        "headline": choose_headline(links, symptoms, steady_since_s),
        "phase": PHASE_TITLES.get(state.phase, phase_label(state.phase).capitalize()),
        "clock": clock if has_clock else None,
        "at_s": state.at_s - clock.zero_s,
        "plan": None if hindsight else _plan_context(state),
        "faults": _active_faults(state),
        "actions": _active_actions(history, state, clock),
        "links": [_current_link_row(row, symptoms) for row in link_rows(links, clock)],
        **_cluster_context(history, state),
    }


def recovered_at_s(history: History, links: Sequence[LinkResult]) -> float | None:
    """Return since when a platform that had failed is steady again, by the rule of the verdict."""
    failures = fired_platform_links(links)
    if not failures or any(map(is_firing, failures)):
        return None

    recovery = measure_recovery(history, links)
    if recovery is None or recovery.after_s is None:
        return None
    return recovery.counted_from_s + recovery.after_s


def _plan_context(state: RunState) -> dict[str, Any]:
    """Return what a live run plans to do. A replay shows its true end in the player instead."""
    may_end_early = any(state.experiment.get(key) for key in ("recovery_ends_early", "stop_early"))

    # The plan of a phase with an open end grows in steps, so a countdown would jump back.
    left_s = None if state.has_open_end else state.left_s
    left = None if left_s is None else format_minutes_seconds(left_s)
    return {
        "phase_end": _describe_phase_end(state, may_end_early=may_end_early),
        "left": f"at most {left}" if left and may_end_early else left,
        "progress": _phase_progress(state),
    }


def _describe_phase_end(state: RunState, *, may_end_early: bool) -> str | None:
    """Return words such as "ends in 0:42", or None for a phase without a planned length."""
    if state.has_open_end and state.phase == "steady":
        return "continues until the sized nodes have settled"
    if state.has_open_end:
        return "has no planned end"

    planned_s = state.planned_s(state.phase)
    if planned_s is None:
        return None

    left = format_minutes_seconds(planned_s - state.phase_elapsed_s)
    if may_end_early and state.phase == "recovery":
        return f"ends within {left}"
    return f"ends in {left}"


def link_rows(links: Sequence[LinkResult], clock: IncidentClock) -> list[dict[str, Any]]:
    """Return a row of the board's list for each link that the run measures."""
    return [_link_row(result, clock.zero_s) for result in links if result.status != "unmeasured"]


def _link_row(result: LinkResult, origin_s: float) -> dict[str, Any]:
    if result.fired_at_s is None:
        state = "waiting"
    elif is_firing(result):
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


def _current_link_row(row: dict[str, Any], symptoms: Mapping[int, Symptom]) -> dict[str, Any]:
    """Describe a firing link by its symptom, since its reason sums up the whole run."""
    if row["state"] != "active":
        return row
    if symptom := symptoms.get(row["number"]):
        return {**row, "sentence": symptom.sentence}
    return {**row, "state": "easing", "sentence": "It is not steady for good yet."}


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


def _active_actions(
    history: History, state: RunState, clock: IncidentClock
) -> list[dict[str, Any]]:
    """Return the title and the start of each of the operator's actions that is in place."""
    if history.first_event("action") is None:
        return []

    actions = []
    for started_s, action in actions_by_start(action_results(history)):
        has_ended = action.ended_at_s is not None and action.ended_at_s <= state.at_s
        if started_s <= state.at_s and not has_ended:
            actions.append({"title": action_title(action), "at_s": started_s - clock.zero_s})
    return actions


def _cluster_context(history: History, state: RunState) -> dict[str, Any]:
    pods_by_node = _pods_by_node(history, state.at_s)
    nodes = _node_boxes(history, state, pods_by_node)
    shown_nodes = _choose_shown_nodes(history, state, nodes)

    is_crowded = len(shown_nodes) > NODES_IN_ONE_ROW_MAX
    arrows = []
    if shown_nodes and not is_crowded:
        names = [*(node.name for node in shown_nodes), board_arrows.PENDING]
        arrows = board_arrows.recent_arrows(find_node_losses(history), names, state.at_s)
    return {
        "nodes": shown_nodes,
        "is_crowded": is_crowded,
        "other_nodes": len(nodes) - len(shown_nodes),
        "pending": NodeBox(board_arrows.PENDING, "", pods_by_node.get(_NO_NODE, [])),
        "pods_max": PODS_SHOWN_PER_NODE_MAX,
        "arrows": arrows,
        "arrows_s": board_arrows.SHOWN_S,
    }


def _node_boxes(
    history: History, state: RunState, pods_by_node: dict[str, list[PodTile]]
) -> list[NodeBox]:
    quiet = quiet_nodes(history)

    boxes = []
    # Shorter names come first, so that worker10 follows worker9.
    for node in sorted(state.nodes, key=lambda node: (len(node), node)):
        _, ready = state.nodes[node][-1]
        pods = pods_by_node.get(node, [])
        throttled = state.values.get(("node_throttled_ratio", node))
        boxes.append(NodeBox(short_node(node), ready, pods, throttled, is_quiet=node in quiet))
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
