"""Tells in sentences which pods moved where after each loss of a node.

Kubernetes evicts the pods of a lost node, and gives their *replacements* to other nodes, which may
then be lost too. The sentences only give the order of these events, because the order alone proves
no cause. `pod_moves_figure` draws the same moves.
"""

import math
from collections import Counter
from collections.abc import Sequence

from lab.checkers.node_losses import NodeLoss, Replacement
from lab.core.formatting import NBSP, join_with_and, offset, pluralize, short_node

LOSSES_DESCRIBED_MAX = 8
"""Later losses are only counted, because a simulated cluster has thousands."""


def describe_losses(losses: Sequence[NodeLoss], origin_s: float) -> list[str]:
    """Return a line on each loss and on the lost node's pods. Times count from `origin_s`."""
    untracked_since_s = _first_untracked_pod_s(losses)
    lines = [
        f"{_describe_loss(loss, origin_s, untracked_since_s)} {_describe_evictions(loss, origin_s)}"
        for loss in losses[:LOSSES_DESCRIBED_MAX]
    ]

    later = losses[LOSSES_DESCRIBED_MAX:]
    if later:
        since = offset(later[0].at_s - origin_s)
        lines.append(f"From {since} on, a node was lost {pluralize(len(later), 'more time')}.")
    return lines


def _first_untracked_pod_s(losses: Sequence[NodeLoss]) -> float:
    """Return when the first replacement was created whose fate the history does not show."""
    unplaced = [pod for pod in _replacements(losses) if not pod.node]
    return min(
        (pod.created_at_s for pod in unplaced if not pod.was_unschedulable), default=math.inf
    )


def _describe_loss(loss: NodeLoss, origin_s: float, untracked_since_s: float) -> str:
    """Say when a node was lost, and which replacements it had been given before."""
    node = f"the quiet node {short_node(loss.node)}" if loss.is_quiet else short_node(loss.node)
    lost = f"At {offset(loss.at_s - origin_s)}, {node} was lost"
    if loss.is_repeat:
        lost += " again"

    if loss.is_injected:
        return f"{lost}; that was the fault."

    if loss.received:
        lag = _seconds(loss.at_s - max(pod.scheduled_at_s for pod in loss.received))
        count = len(loss.received)
        pods = "a replacement pod" if count == 1 else f"the last of {count:,} replacement pods"
        return f"{lost}, {lag} after it had been given {pods}."

    if loss.at_s > untracked_since_s:
        # The node may have been given pods that the history lacks.
        return f"{lost}."
    if loss.is_repeat:
        return f"{lost}; it had been given no replacement pod since its return."
    return f"{lost}; it had been given no replacement pod."


def _describe_evictions(loss: NodeLoss, origin_s: float) -> str:
    count = len(loss.evicted_at_s)
    if not count:
        return "None of its pods was evicted."

    when = offset(loss.evicted_at_s[0] - origin_s)
    were = "was" if count == 1 else "were"
    evicted = f"At {when}, {count:,} of its pods {were} evicted."

    fates = _describe_fates(loss.replacements, origin_s)
    return f"{evicted} Replacements: {'; '.join(fates)}." if fates else evicted


def _describe_fates(replacements: Sequence[Replacement], origin_s: float) -> list[str]:
    """Return phrases such as "scheduled 3 to worker2" and "2 left Pending"."""
    count_by_node: Counter[str] = Counter()
    for pod in replacements:
        if pod.node:
            remark = " (already lost)" if pod.went_to_lost_node else ""
            if pod.was_unschedulable:
                remark += f" (Pending until {offset(pod.scheduled_at_s - origin_s)})"
            count_by_node[short_node(pod.node) + remark] += 1
    pending = sum(pod.is_pending for pod in replacements)
    unseen = len(replacements) - count_by_node.total() - pending

    fates = []
    if count_by_node:
        places = [f"{count:,} to {node}" for node, count in sorted(count_by_node.items())]
        fates.append(f"scheduled {join_with_and(places)}")
    if never_ran := _count_never_ran(replacements):
        fates.append(f"{never_ran:,} of these never became Ready")
    if pending:
        fates.append(f"{pending:,} left Pending")
    if unseen:
        fates.append(f"{unseen:,} not seen on a node")
    return fates


def summarize_injected_loss(losses: Sequence[NodeLoss]) -> str:
    """Say in brief, without a full stop, what followed when a fault took nodes down.

    At least one of `losses` must be injected.
    """
    first_losses = [loss for loss in losses if not loss.is_repeat]
    injected = [loss for loss in first_losses if loss.is_injected]
    unplanned = [loss for loss in first_losses if not loss.is_injected]

    if len(injected) == 1:
        opening = f"After {short_node(injected[0].node)} was lost, {_summarize_moves(injected)}"
    else:
        opening = f"After {len(injected):,} nodes were lost, {_summarize_moves(injected)}"
    if not unplanned:
        return f"{opening}; the other nodes stayed Ready"

    next_loss, *further_losses = unplanned
    pods = pluralize(len(next_loss.received), "pod") if next_loss.received else "no pod"
    lag_s = next_loss.at_s - injected[0].at_s
    when = f"{_seconds(abs(lag_s))} later" if lag_s >= 0 else f"{_seconds(-lag_s)} earlier"
    text = f"{opening}; {short_node(next_loss.node)}, which had been given {pods}, was lost {when}"
    if further_losses:
        text += f", and {pluralize(len(further_losses), 'more node')} followed"
    return text


def _summarize_moves(losses: Sequence[NodeLoss]) -> str:
    replacements = _replacements(losses)
    new_nodes = [pod.node for pod in replacements if pod.node]
    pending = sum(pod.is_pending for pod in replacements)

    clauses = []
    if new_nodes:
        pods = pluralize(len(new_nodes), "pod")
        never_ran = _count_never_ran(replacements)
        remark = f" ({never_ran:,} never became Ready)" if never_ran else ""
        clauses.append(f"{pods} moved to {pluralize(len(set(new_nodes)), 'node')}{remark}")
    if pending:
        clauses.append(f"{pluralize(pending, 'pod')} stayed Pending")
    if clauses:
        return join_with_and(clauses)

    if any(loss.evicted_at_s for loss in losses):
        return "no evicted pod was seen on another node"
    return "no pod was evicted"


def _replacements(losses: Sequence[NodeLoss]) -> list[Replacement]:
    return [pod for loss in losses for pod in loss.replacements]


def _count_never_ran(replacements: Sequence[Replacement]) -> int:
    return sum(bool(pod.node) and not pod.has_run for pod in replacements)


def _seconds(duration_s: float) -> str:
    return f"{duration_s:.0f}{NBSP}s"
