"""Lays out the arrows that show on the board where the replacements of evicted pods have gone.

The boxes of the nodes and of the pending pods stand in one row. An arrow rises from one box, runs
along a *level* above the row, and points down into another box. Arrows that would overlap get
different levels. An arrow stays for a while, so that it can also be read in a paused replay.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from lab.checkers.node_losses import NodeLoss
from lab.core.formatting import short_node

PENDING = "Pending"
"""The box of the pods that wait for a node has this name."""
SHOWN_S = 30.0
"""Chosen: at a replay's default speed, an arrow stays for 6 s."""
LEVELS = 4
"""The board has room for this many levels. The oldest arrows give way if they need more."""


class Arrow(NamedTuple):
    """Stands for `pods` that went from one box to another. Positions are in percent of the row."""

    source: str
    target: str
    pods: int
    level: int
    left: float
    width: float
    points_left: bool


class _Move(NamedTuple):
    at_s: float
    source: str
    target: str


def recent_arrows(losses: Sequence[NodeLoss], boxes: Sequence[str], now_s: float) -> list[Arrow]:
    """Return the arrows between these boxes, which are named from left to right."""
    pods_by_route: dict[tuple[str, str], int] = {}
    for at_s, source, target in sorted(_moves(losses), reverse=True):
        if 0 <= now_s - at_s <= SHOWN_S and source != target and {source, target} <= {*boxes}:
            pods_by_route[source, target] = pods_by_route.get((source, target), 0) + 1

    # Short arrows take the low levels, so that long ones pass above them and cross less.
    def length(route: tuple[str, str]) -> tuple[int, tuple[str, str]]:
        return abs(boxes.index(route[0]) - boxes.index(route[1])), route

    routes = list(pods_by_route)  # The latest comes first.
    while True:
        arrows: list[Arrow] = []
        for route in sorted(routes, key=length):
            arrows.append(_place(route, pods_by_route[route], boxes, arrows))
        if all(arrow.level < LEVELS for arrow in arrows):
            return arrows
        routes.pop()


def _moves(losses: Sequence[NodeLoss]) -> Iterator[_Move]:
    """Yield the way of each replacement. One that found no node goes through the pending box."""
    for loss in losses:
        for pod in loss.replacements:
            source = short_node(loss.node)
            if pod.was_unschedulable:
                yield _Move(pod.created_at_s, source, PENDING)
                source = PENDING
            if pod.node:
                yield _Move(pod.scheduled_at_s, source, short_node(pod.node))


def _place(
    route: tuple[str, str], pods: int, boxes: Sequence[str], placed: Sequence[Arrow]
) -> Arrow:
    """Return the arrow on the lowest level that is free between its two boxes."""
    source, target = route
    first, last = sorted(map(boxes.index, route))

    taken = set()
    for other in placed:
        other_first, other_last = sorted(map(boxes.index, (other.source, other.target)))
        if other_first < last and first < other_last:
            taken.add(other.level)
    level = min(set(range(len(placed) + 1)) - taken)

    # A higher arrow ends nearer to the middle of its boxes, so that no two ends coincide.
    inset = 0.27 - 0.08 * level
    box_width = 100 / len(boxes)
    left = (first + 0.5 + inset) * box_width
    width = (last - first - 2 * inset) * box_width
    points_left = boxes.index(target) == first
    return Arrow(source, target, pods, level, round(left, 2), round(width, 2), points_left)
