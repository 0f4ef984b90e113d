"""Tells flooded nodes from quiet ones, and finds out what took the CPU of a quiet node that fell.

With `workload.backlog_nodes_share`, only the *flooded* app nodes get the long backlog of logs, and
the others are *quiet*. If a quiet node is lost, the failure has spread. A run without a record of
its flooded nodes has no quiet ones.

A *consumer* is a group of programs on a node. It is the *cause* of a loss if the node's CPU cap
throttled it in the grace period before the loss, and most of the added CPU use was the consumer's.
"""

from collections.abc import Collection, Mapping, Sequence
from statistics import fmean
from typing import Any, NamedTuple

from lab.checkers.run_times import RunTimes
from lab.checkers.series import present_values, samples_between, steady_values
from lab.core.formatting import number
from lab.history.history import History


class Consumer(NamedTuple):
    """Names a group of programs in sentences, and the series of its CPU use."""

    words: str
    series: str


CONSUMERS = {
    "consul_agents": Consumer("Consul's agents", "consul_agent_cpu_cores"),
    "sidecars": Consumer("the log shippers", "sidecar_cpu_cores"),
    "runtime": Consumer("kubelet and runtime", "system_services_cpu_cores"),
}
NODE = "node"
"""This key has the use of the whole node. What the consumers leave of it is mostly the app's."""

THROTTLED_RATIO_MIN = 0.8
"""A node is short of CPU if it is throttled in this share of scheduler periods. An idle node
briefly reaches 0.4."""
CAUSE_SHARE_MIN = 2 / 3
"""Chosen: a cause has added at least twice as much CPU use as everything else together."""


class NodeSplit(NamedTuple):
    """Holds the names of the flooded and of the quiet app nodes."""

    flooded: frozenset[str]
    quiet: frozenset[str]

    def describe_count(self, affected: Collection[str]) -> str:
        """Return words such as "3 of 3 flooded and 1 of 2 quiet nodes"."""
        flooded = f"{len(self.flooded.intersection(affected)):,} of {len(self.flooded):,} flooded"
        quiet = f"{len(self.quiet.intersection(affected)):,} of {len(self.quiet):,} quiet"
        return f"{flooded} and {quiet} nodes"


class QuietLoss(NamedTuple):
    """Describes the loss of a quiet node. The uses are by consumer, as far as they were measured.

    Args:
        cause: a key of `CONSUMERS`, or None if the figures show no cause.
        cores: the mean use in the grace period before the loss.
        cores_at_rest: the mean use in the steady phase.
    """

    node: str
    at_s: float
    cause: str | None
    cores: dict[str, float]
    cores_at_rest: dict[str, float]


def split_nodes(history: History) -> NodeSplit | None:
    """Return the flooded and the quiet nodes, or None if every node had the backlog."""
    pause = history.first_event("backlog", state="pause")
    if pause is None or not pause.get("nodes"):
        return None

    flooded = frozenset(pause["nodes"])
    quiet = app_nodes(history) - flooded
    return NodeSplit(flooded, quiet) if quiet else None


def app_nodes(history: History) -> frozenset[str]:
    """Return the nodes that run the workload. The simulator has no others."""
    if history.is_simulated:
        return frozenset(event["node"] for event in history.events_of("node"))
    return frozenset(history.targets("log_backlog_bytes"))


def quiet_nodes(history: History) -> frozenset[str]:
    """Return the app nodes that had no long backlog while others did."""
    split = split_nodes(history)
    return split.quiet if split else frozenset()


def measure_quiet_loss(history: History, times: RunTimes, node: str, at_s: float) -> QuietLoss:
    """Compare who used a node's CPU before its loss at `at_s` with the steady phase."""
    begin_s = at_s - history.experiment.shape.node_grace_period_s

    def values_before_loss(series: str) -> list[float]:
        return present_values(samples_between(history.samples(series, node), begin_s, at_s))

    series_by_key = {NODE: "node_cpu_cores"} | {key: CONSUMERS[key].series for key in CONSUMERS}
    cores = {}
    cores_at_rest = {}
    for key, series in series_by_key.items():
        before_loss = values_before_loss(series)
        at_rest = steady_values(history.samples(series, node), times)
        if before_loss and at_rest:
            cores[key] = round(fmean(before_loss), 4)
            cores_at_rest[key] = round(fmean(at_rest), 4)

    throttling = values_before_loss("node_throttled_ratio")
    was_short = bool(throttling) and fmean(throttling) >= THROTTLED_RATIO_MIN
    cause = _find_cause(cores, cores_at_rest) if was_short and cores.get(NODE) else None
    return QuietLoss(node, at_s, cause, cores, cores_at_rest)


def _find_cause(cores: Mapping[str, float], cores_at_rest: Mapping[str, float]) -> str | None:
    added = {key: cores[key] - cores_at_rest[key] for key in cores}
    added_by_node = added.pop(NODE)
    added_by_others = added_by_node - sum(added.values())

    # Under a cap, some programs get less than at rest. Only those that got more share the blame.
    all_added = sum(max(0.0, amount) for amount in (*added.values(), added_by_others))
    for key, amount in added.items():
        if amount > 0 and amount >= CAUSE_SHARE_MIN * all_added:
            return key
    return None


def read_quiet_losses(evidence: Mapping[str, Any]) -> list[QuietLoss]:
    """Return the first loss of each quiet node, from the evidence of link 3."""
    return [QuietLoss(**fields) for fields in evidence.get("quiet_nodes_lost", ())]


def describe_cause(losses: Sequence[QuietLoss]) -> str:
    """Say in a clause what took the CPU of these nodes, if their figures show one cause."""
    their = "its" if len(losses) == 1 else "their"
    causes = {loss.cause for loss in losses if loss.cause}
    if len(causes) != 1:
        return f"the figures of {their} CPU show no single cause"

    cause = causes.pop()
    shown = [loss for loss in losses if loss.cause]
    whose = f"{their} CPU" if len(shown) == len(losses) else f"the CPU on {len(shown):,} of them"
    share = fmean(loss.cores[cause] / loss.cores[NODE] for loss in shown)
    cores = fmean(loss.cores[cause] for loss in shown)
    at_rest = fmean(loss.cores_at_rest[cause] for loss in shown)
    return (
        f"{CONSUMERS[cause].words} took {number(share, 'share')} of {whose} "
        f"({cores:.3f} cores, against {at_rest:.3f} at rest)"
    )


def describe_cpu_use(loss: QuietLoss) -> str:
    """List what the node and each consumer used before the loss, and at rest."""
    words_by_key = {NODE: "the node"} | {key: CONSUMERS[key].words for key in CONSUMERS}
    uses = []
    for key, words in words_by_key.items():
        if key in loss.cores:
            uses.append(f"{words} {loss.cores[key]:.3f} ({loss.cores_at_rest[key]:.3f})")
        else:
            uses.append(f"{words} not measured")
    return f"Cores used before the loss, and at rest in parentheses: {', '.join(uses)}."
