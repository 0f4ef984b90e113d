"""Tells in the summary where the evicted pods went, whether they ran, and how many pods served.

A *replacement* is the pod that Kubernetes creates for an evicted one. It can be evicted too, so
only the last replacement of each pod counts here. `pod_moves` tells every single move.
"""

import math
from collections.abc import Sequence

from lab.checkers.node_losses import NodeLoss, Replacement, find_node_losses
from lab.checkers.series import present_values, samples_between
from lab.core.formatting import NBSP, join_with_and, pluralize, short_node
from lab.history.history import History
from lab.report.run.serving_pods import count_serving_pods

NODES_NAMED_MAX = 3


def describe_evicted_pods(history: History) -> str:
    """Return up to two sentences, each after a space, or nothing if no pod was replaced."""
    losses = find_node_losses(history)
    last_pods = [pod for loss in losses for pod in loss.replacements if not pod.was_evicted]

    # A large simulated run records the events of only some pods.
    if not last_pods or not all(pod.node or pod.was_unschedulable for pod in last_pods):
        return ""

    returns_s = _first_returns_s(history, losses)
    replacements = _describe_replacements(last_pods, returns_s)
    return f" {replacements}.{_describe_serving(history, losses, returns_s)}"


def _first_returns_s(history: History, losses: Sequence[NodeLoss]) -> dict[str, float]:
    """Return when each lost node was first Ready again, in order of time."""
    first_losses_s = {loss.node: loss.at_s for loss in losses if not loss.is_repeat}

    returns_s: dict[str, float] = {}
    for event in history.events_of("node"):
        if event["ready"] == "True" and event.at_s > first_losses_s.get(event["node"], math.inf):
            returns_s.setdefault(event["node"], event.at_s)
    return returns_s


def _describe_replacements(pods: Sequence[Replacement], returns_s: dict[str, float]) -> str:
    placed = [pod for pod in pods if pod.node]
    subject = pluralize(len(placed) or len(pods), "replacement pod")
    if not placed:
        return f"{subject} stayed Pending, because no node could take them"

    nodes = sorted({pod.node for pod in placed})
    if len(nodes) > NODES_NAMED_MAX:
        place = f"{len(nodes):,} nodes"
    else:
        place = join_with_and([short_node(node) for node in nodes])

    first_to_return = next(iter(returns_s), None)
    have_waited = all(pod.was_unschedulable for pod in placed)
    if nodes == [first_to_return] and have_waited and len(placed) > 1:
        quantifier = "All " if len(placed) == len(pods) else ""
        sentence = f"{quantifier}{subject} went to {place}, the first node to return"
    else:
        sentence = f"{subject} went to {place}"

    sentence += f", and {_describe_starts(placed)}"
    if len(placed) < len(pods):
        sentence += f"; {len(pods) - len(placed):,} more stayed Pending"
    return sentence


def _describe_starts(pods: Sequence[Replacement]) -> str:
    waits_s = [pod.ready_at_s - pod.created_at_s for pod in pods if pod.has_run]
    if not waits_s:
        return "never ran" if len(pods) == 1 else "none of them ran before the run ended"
    if len(waits_s) < len(pods):
        return f"only {len(waits_s):,} of them ran before the run ended"
    return f"took up to {max(waits_s):.0f}{NBSP}s to start"


def _describe_serving(
    history: History, losses: Sequence[NodeLoss], returns_s: dict[str, float]
) -> str:
    """Say how far the number of serving pods fell, which is what users notice."""
    serving = count_serving_pods(history)
    before = present_values(samples_between(serving, -math.inf, losses[0].at_s))
    after = present_values(samples_between(serving, losses[0].at_s, math.inf))
    if not before or not after or min(after) >= before[-1]:
        return ""

    drop = f"the number of serving pods fell from {before[-1]:,.0f} to {min(after):,.0f}"
    first_return_s = min(returns_s.values(), default=losses[0].at_s)
    while_lost = present_values(samples_between(serving, losses[0].at_s, first_return_s))
    if while_lost and min(while_lost) >= before[-1]:
        return f" The evicted pods kept serving until their nodes returned; then {drop}."
    return f" Meanwhile, {drop}."
