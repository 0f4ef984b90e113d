"""Lays out the picture of the pods' moves: a row for each app node over time, and an arrow for the pods that moved together."""

from collections.abc import Iterator, Sequence
from typing import Any

from lab.checkers.node_losses import NodeLoss, find_node_losses
from lab.core.formatting import offset, pluralize, short_node
from lab.history.history import History
from lab.report.run.chain import NODE_STRIPS_MAX, TimeAxis, node_strips
from lab.report.run.pod_moves import describe_losses

PENDING_ROW = "Pending"
ROW_HEIGHT_PX = 40
LABEL_WIDTH_PERCENT = 3
MOVE_GROUPING_WINDOW_S = 5.0
"""Moves between the same two rows within this time share an arrow. A pod that waits longer for a node passes through `PENDING_ROW`."""


def pod_moves_context(history: History, time: TimeAxis) -> dict[str, Any] | None:
    """Return the sentences, rows and arrows for the template, or None if no node was lost. A large cluster gets only the sentences."""
    if not (losses := find_node_losses(history)):
        return None
    sentences, is_injected = describe_losses(losses, time.origin_s), any(loss.is_injected for loss in losses)
    context = {"sentences": sentences, "is_injected": is_injected, "rows": [], "arrows": [], "row_px": ROW_HEIGHT_PX}
    if len({event["node"] for event in history.events_of("node")}) > NODE_STRIPS_MAX:
        return context
    waves = _group_into_waves(losses)
    shown = {short_node(event.get("node") or "") for event in history.events_of("pod")} | {short_node(loss.node) for loss in losses}
    rows = [strip for strip in node_strips(history, time) if strip["node"] in shown]
    rows += [{"node": PENDING_ROW, "tone": "grey", "parts": []}] if any(target == PENDING_ROW for _, _, target, _ in waves) else []
    index = {row["node"]: number for number, row in enumerate(rows)}
    arrivals = _count_arrivals(waves, time)
    arrows = [
        {
            "x": time.percent_at(at_s),
            "from_row": index[source],
            "to_row": index[target],
            "tone": rows[index[source]]["tone"],
            "arrivals": arrivals.get(place),
            "words": f"{offset(at_s - time.origin_s)}: {pluralize(pods, 'pod')} from {source} to {target}",
        }
        for place, (at_s, source, target, pods) in enumerate(waves)
        if source in index and target in index
    ]
    return context | {"rows": rows, "arrows": arrows}


def _count_arrivals(waves: Sequence[tuple[float, str, str, int]], time: TimeAxis) -> dict[int, int]:
    """Return the number of pods to write at an arrow, by its place in `waves`. Arrows that end close together share one number."""
    arrivals: dict[int, int] = {}
    for place in sorted(range(len(waves)), key=lambda place: (waves[place][2], waves[place][0])):
        at_s, _, target, pods = waves[place]
        last = next(reversed(arrivals), None)
        is_close = last is not None and waves[last][2] == target and time.width_percent(waves[last][0], at_s) < LABEL_WIDTH_PERCENT
        arrivals[place] = pods + (arrivals.popitem()[1] if is_close else 0)
    return arrivals


def _group_into_waves(losses: Sequence[NodeLoss]) -> list[tuple[float, str, str, int]]:
    """Return the time, the two rows and the number of pods of each arrow."""
    waves: list[tuple[float, str, str, int]] = []
    for source, target, at_s in sorted(_moves_between_rows(losses)):
        if waves and waves[-1][1:3] == (source, target) and at_s - waves[-1][0] <= MOVE_GROUPING_WINDOW_S:
            waves[-1] = (*waves[-1][:3], waves[-1][3] + 1)
        else:
            waves.append((at_s, source, target, 1))
    return waves


def _moves_between_rows(losses: Sequence[NodeLoss]) -> Iterator[tuple[str, str, float]]:
    for loss in losses:
        for pod in loss.replacements:
            has_waited = pod.scheduled_at_s - pod.created_at_s > MOVE_GROUPING_WINDOW_S if pod.node else pod.was_unschedulable
            if has_waited:
                yield short_node(loss.node), PENDING_ROW, pod.created_at_s
            if pod.node:
                yield PENDING_ROW if has_waited else short_node(loss.node), short_node(pod.node), pod.scheduled_at_s
