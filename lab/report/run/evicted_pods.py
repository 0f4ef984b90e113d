"""Tells in the summary where the evicted pods went, whether they started, and how many answered.

A *replacement* is the pod that Kubernetes creates for an evicted one. It can be evicted too, so
only the last replacement of each pod counts here. `pod_moves` tells every single move.
"""

import math
from collections.abc import Sequence

from lab.checkers.node_losses import NodeLoss, Replacement, find_node_losses
from lab.checkers.result import LinkResult
from lab.checkers.series import present_values, samples_between
from lab.core.formatting import NBSP, join_with_and, pluralize, short_node
from lab.history.history import History

NODES_NAMED_MAX = 3


def describe_evicted_pods(
    history: History, evictions: LinkResult, disruption_s: float | None
) -> str:
    """Return up to two sentences, each after a space, or nothing if no pod was replaced.

    `disruption_s` is when an operator began to delete pods. Their later fate is not the cascade's.
    """
    losses = find_node_losses(history)
    replacements = [pod for loss in losses for pod in loss.replacements]
    last_pods = [pod for pod in replacements if not pod.was_evicted]

    # A large simulated run records the events of only some pods.
    if not last_pods or not all(pod.node or pod.was_unschedulable for pod in last_pods):
        return ""

    returns_s = _first_returns_s(history, losses)
    backends = _describe_backends(history, losses, returns_s, disruption_s)
    if disruption_s is not None:
        return _describe_until_disruption(replacements, disruption_s) + backends

    sentence = _describe_replacements(last_pods, returns_s)
    if len(last_pods) < len(replacements):
        sentence = f"After {evictions.evidence['evicted']:,} evictions in all, {sentence}"
    return f" {sentence}.{backends}"


def _describe_until_disruption(replacements: Sequence[Replacement], disruption_s: float) -> str:
    earlier = [pod for pod in replacements if pod.created_at_s < disruption_s]
    if not earlier:
        return ""

    ready = sum(pod.ready_at_s < disruption_s for pod in earlier)
    pods = pluralize(len(earlier), "replacement pod")
    return f" When the operator began to delete pods, {ready:,} of {pods} had become Ready."


def _first_returns_s(history: History, losses: Sequence[NodeLoss]) -> dict[str, float]:
    """Return when each lost node was first Ready again, in order of time."""
    first_losses_s = {loss.node: loss.at_s for loss in losses if not loss.is_repeat}

    returns_s: dict[str, float] = {}
    for event in history.events_of("node"):
        if event["ready"] == "True" and event.at_s > first_losses_s.get(event["node"], math.inf):
            returns_s.setdefault(event["node"], event.at_s)
    return returns_s


def _describe_replacements(pods: Sequence[Replacement], returns_s: dict[str, float]) -> str:
    """Count the pods by their fate, as in "3 replacement pods ...; 2 more stayed Pending"."""
    placed = [pod for pod in pods if pod.node and not pod.was_discarded]
    pending = sum(pod.is_pending for pod in pods)
    discarded = sum(pod.was_discarded for pod in pods)

    fates = [(len(placed), _describe_placed(placed, returns_s))] if placed else []
    if pending:
        fates.append((pending, "stayed Pending"))
    if discarded:
        verb = "was" if discarded == 1 else "were"
        fates.append((discarded, f"{verb} deleted before becoming Ready"))

    (first_count, first_fate), *others = fates
    clauses = [f"{pluralize(first_count, 'replacement pod')} {first_fate}"]
    return "; ".join(clauses + [f"{count:,} more {fate}" for count, fate in others])


def _describe_placed(pods: Sequence[Replacement], returns_s: dict[str, float]) -> str:
    nodes = sorted({pod.node for pod in pods})
    if len(nodes) > NODES_NAMED_MAX:
        place = f"{len(nodes):,} nodes"
    else:
        place = join_with_and([short_node(node) for node in nodes])

    have_waited = all(pod.was_unschedulable for pod in pods)
    if nodes == list(returns_s)[:1] and have_waited and len(pods) > 1:
        place += ", the first node to return"

    # A starved kubelet may run a pod without reporting it, so only Ready is known.
    waits_s = [pod.ready_at_s - pod.created_at_s for pod in pods if pod.has_run]
    if not waits_s:
        return f"went to {place}, and never became Ready"
    if len(waits_s) < len(pods):
        return f"went to {place}, and only {len(waits_s):,} of them became Ready"
    return f"went to {place}, and took up to {max(waits_s):.0f}{NBSP}s to start"


def _describe_backends(
    history: History,
    losses: Sequence[NodeLoss],
    returns_s: dict[str, float],
    disruption_s: float | None,
) -> str:
    """Say how far the number of pods that answer the balancer fell, if users depend on it."""
    if history.header["experiment"]["workload"].get("through") != "balancer":
        return ""

    backends = history.samples("lb_backends_live")
    before = present_values(samples_between(backends, -math.inf, losses[0].at_s))
    after = present_values(samples_between(backends, losses[0].at_s, math.inf))
    if not before or not after or min(after) >= before[-1]:
        return ""

    if disruption_s is not None:
        disturbed = present_values(samples_between(backends, disruption_s, math.inf))
        undisturbed = present_values(samples_between(backends, -math.inf, disruption_s))
        if undisturbed and min(after) in disturbed and min(after) < undisturbed[-1]:
            return f" After the operator's action, {_describe_drop(undisturbed[-1], min(after))}."

    drop = _describe_drop(before[-1], min(after))
    first_return_s = min(returns_s.values(), default=losses[0].at_s)
    while_lost = present_values(samples_between(backends, losses[0].at_s, first_return_s))
    if while_lost and min(while_lost) >= before[-1]:
        return f" The evicted pods kept serving until a node returned; then {drop}."
    return f" Meanwhile, {drop}."


def _describe_drop(before: float, after: float) -> str:
    return f"the balancer's healthy backends fell from {before:,.0f} to {after:,.0f}"
