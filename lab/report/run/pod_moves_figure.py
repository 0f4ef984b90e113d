"""Lays out the picture of the pods' moves, which `pod_moves.html.j2` draws.

Each app node has a row over time, and so have the pods that wait for a node. Pods that moved
between the same two rows at about the same time form a *wave*, which is drawn as one arrow.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any

from lab.checkers.node_losses import NodeLoss, find_node_losses
from lab.core.formatting import offset, pluralize, short_node
from lab.history.history import History
from lab.report.run.chain import NODE_STRIPS_MAX, TimeAxis, node_strips
from lab.report.run.pod_moves import describe_losses

PENDING_ROW = "Pending"
ROW_HEIGHT_PX = 40
LABEL_WIDTH_PERCENT = 3
"""Arrows that end closer together than this share one label with their number of pods."""
WAVE_S = 5.0
"""Moves within this time form a wave. A pod that waits longer passes through `PENDING_ROW`."""


@dataclass(frozen=True, slots=True, order=True)
class _Wave:
    """Describes pods that moved from the row `source` to the row `target`, from `at_s` on."""

    source: str
    target: str
    at_s: float
    pods: int = 1


def pod_moves_context(history: History, time: TimeAxis) -> dict[str, Any] | None:
    """Return the template variables of the section, or None if no node was lost."""
    losses = find_node_losses(history)
    if not losses:
        return None

    # A large cluster gets only the sentences.
    rows = []
    arrows = []
    nodes = {event["node"] for event in history.events_of("node")}
    if len(nodes) <= NODE_STRIPS_MAX:
        waves = _group_into_waves(losses)
        rows = _app_node_rows(history, losses, time)
        if any(wave.target == PENDING_ROW for wave in waves):
            rows.append({"node": PENDING_ROW, "tone": "grey", "parts": []})
        arrows = _arrows(waves, rows, time)

    return {
        "sentences": describe_losses(losses, time.origin_s),
        "is_injected": any(loss.is_injected for loss in losses),
        "rows": rows,
        "arrows": arrows,
        "row_px": ROW_HEIGHT_PX,
    }


def _app_node_rows(
    history: History, losses: Sequence[NodeLoss], time: TimeAxis
) -> list[dict[str, Any]]:
    """Return the strips of the nodes that had pods or were lost."""
    names = {short_node(event.get("node") or "") for event in history.events_of("pod")}
    names |= {short_node(loss.node) for loss in losses}
    return [strip for strip in node_strips(history, time) if strip["node"] in names]


def _group_into_waves(losses: Sequence[NodeLoss]) -> list[_Wave]:
    waves: list[_Wave] = []
    for move in sorted(_single_moves(losses)):
        if waves and _belongs_to(move, waves[-1]):
            waves[-1] = replace(waves[-1], pods=waves[-1].pods + 1)
        else:
            waves.append(move)
    return waves


def _belongs_to(move: _Wave, wave: _Wave) -> bool:
    has_same_rows = move.source == wave.source and move.target == wave.target
    return has_same_rows and move.at_s - wave.at_s <= WAVE_S


def _single_moves(losses: Sequence[NodeLoss]) -> Iterator[_Wave]:
    """Yield each move of a replacement as a wave of one pod."""
    for loss in losses:
        for pod in loss.replacements:
            if pod.node:
                has_waited = pod.scheduled_at_s - pod.created_at_s > WAVE_S
            else:
                has_waited = pod.was_unschedulable

            source = short_node(loss.node)
            if has_waited:
                yield _Wave(source, PENDING_ROW, pod.created_at_s)
                source = PENDING_ROW
            if pod.node:
                yield _Wave(source, short_node(pod.node), pod.scheduled_at_s)


def _arrows(
    waves: Sequence[_Wave], rows: Sequence[dict[str, Any]], time: TimeAxis
) -> list[dict[str, Any]]:
    row_numbers = {row["node"]: number for number, row in enumerate(rows)}
    arrivals = _count_arrivals(waves, time)

    arrows = []
    for wave in waves:
        if wave.source not in row_numbers or wave.target not in row_numbers:
            continue

        when = offset(wave.at_s - time.origin_s)
        from_row = row_numbers[wave.source]
        arrow = {
            "x": time.percent_at(wave.at_s),
            "from_row": from_row,
            "to_row": row_numbers[wave.target],
            "tone": rows[from_row]["tone"],
            "arrivals": arrivals.get(wave),
            "words": f"{when}: {pluralize(wave.pods, 'pod')} from {wave.source} to {wave.target}",
        }
        arrows.append(arrow)
    return arrows


def _count_arrivals(waves: Sequence[_Wave], time: TimeAxis) -> dict[_Wave, int]:
    """Return the number of pods to write at each wave's arrow.

    Of the arrows that end close together, only the last gets a number, which is their sum.
    """
    arrivals: dict[_Wave, int] = {}
    previous = None
    for wave in sorted(waves, key=lambda wave: (wave.target, wave.at_s)):
        arrivals[wave] = wave.pods
        if previous and _end_close_together(previous, wave, time):
            arrivals[wave] += arrivals.pop(previous)
        previous = wave
    return arrivals


def _end_close_together(earlier: _Wave, later: _Wave, time: TimeAxis) -> bool:
    distance = time.width_percent(earlier.at_s, later.at_s)
    return earlier.target == later.target and distance < LABEL_WIDTH_PERCENT
