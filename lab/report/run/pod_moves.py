"""Tells which pods moved where after each loss of a node, in order of time. The order alone proves no cause."""

import math
from collections import Counter
from collections.abc import Sequence

from lab.checkers.node_losses import NodeLoss
from lab.core.formatting import NBSP, join_with_and, offset, pluralize, short_node

LOSSES_DESCRIBED_MAX = 8
"""Later losses are only counted, because a simulated cluster has thousands."""


def describe_losses(losses: Sequence[NodeLoss], origin_s: float) -> list[str]:
    """Return one line for each loss, with what happened to the node's pods. Times count from `origin_s`."""
    untracked = (pod.created_at_s for loss in losses for pod in loss.replacements if not pod.node and not pod.was_unschedulable)
    complete_until_s = min(untracked, default=math.inf)
    lines = [
        f"{_describe_loss(loss, origin_s, complete_until_s)} {_describe_evictions(loss, origin_s)}"
        for loss in losses[:LOSSES_DESCRIBED_MAX]
    ]
    if later := losses[LOSSES_DESCRIBED_MAX:]:
        lines.append(f"From {offset(later[0].at_s - origin_s)} on, a node was lost {pluralize(len(later), 'more time')}.")
    return lines


def summarize_injected_loss(losses: Sequence[NodeLoss]) -> str:
    """Say in brief, without a full stop, what followed the loss of the injected nodes. At least one of `losses` must be injected."""
    injected = [loss for loss in losses if loss.is_injected and not loss.is_repeat]
    others = [loss for loss in losses if not loss.is_injected and not loss.is_repeat]
    lost = f"{short_node(injected[0].node)} was" if len(injected) == 1 else f"{len(injected):,} nodes were"
    replacements = [replacement for loss in injected for replacement in loss.replacements]
    nodes = [replacement.node for replacement in replacements if replacement.node]
    moved = [f"{pluralize(len(nodes), 'pod')} moved to {pluralize(len(set(nodes)), 'node')}"] if nodes else []
    if pending := sum(replacement.was_unschedulable and not replacement.node for replacement in replacements):
        moved.append(f"{pluralize(pending, 'pod')} stayed Pending")
    evicted = sum(len(loss.evicted_at_s) for loss in injected)
    unmoved = "no evicted pod was seen on another node" if evicted else "no pod was evicted"
    opening = f"After {lost} lost, {join_with_and(moved) or unmoved}"
    if not others:
        return f"{opening}; the other nodes stayed Ready"
    lag_s, given = others[0].at_s - injected[0].at_s, pluralize(len(others[0].received), "pod") if others[0].received else "no pod"
    when = f"{_format_time(abs(lag_s))} {'later' if lag_s >= 0 else 'earlier'}"
    more = f", and {pluralize(len(others) - 1, 'more node')} followed" if len(others) > 1 else ""
    return f"{opening}; {short_node(others[0].node)}, which had been given {given}, was lost {when}{more}"


def _describe_loss(loss: NodeLoss, origin_s: float, complete_until_s: float) -> str:
    """Say when a node was lost and what it had been given. After `complete_until_s`, the history may lack some of its pods."""
    opening = f"At {offset(loss.at_s - origin_s)}, {short_node(loss.node)} was lost{' again' if loss.is_repeat else ''}"
    if loss.is_injected:
        return f"{opening}; that was the fault."
    if not loss.received and loss.at_s > complete_until_s:
        return f"{opening}."
    if not loss.received:
        return f"{opening}; it had been given no replacement pod{' since its return' if loss.is_repeat else ''}."
    lag_s = loss.at_s - max(replacement.scheduled_at_s for replacement in loss.received)
    given = "a replacement pod" if len(loss.received) == 1 else f"the last of {len(loss.received):,} replacement pods"
    return f"{opening}, {_format_time(lag_s)} after it had been given {given}."


def _describe_evictions(loss: NodeLoss, origin_s: float) -> str:
    if not (count := len(loss.evicted_at_s)):
        return "None of its pods was evicted."
    evicted = f"At {offset(loss.evicted_at_s[0] - origin_s)}, {count:,} of its pods {'was' if count == 1 else 'were'} evicted"
    by_node = Counter(short_node(pod.node) + (" (already lost)" if pod.went_to_lost_node else "") for pod in loss.replacements if pod.node)
    places = [f"{pods:,} to {node}" for node, pods in sorted(by_node.items())]
    pending = sum(replacement.was_unschedulable and not replacement.node for replacement in loss.replacements)
    unseen = len(loss.replacements) - by_node.total() - pending
    fates = [
        *([f"scheduled {join_with_and(places)}"] if places else []),
        *([f"{pending:,} left Pending"] if pending else []),
        *([f"{unseen:,} not seen on a node"] if unseen else []),
    ]
    return f"{evicted}. Replacements: {'; '.join(fates)}." if fates else f"{evicted}."


def _format_time(time_s: float) -> str:
    return f"{time_s:.0f}{NBSP}s"
