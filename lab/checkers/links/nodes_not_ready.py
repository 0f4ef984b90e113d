"""Checks link 3 of the cascade: Kubernetes marks nodes as NotReady.

A node is *lost* while its Ready condition is False or Unknown. The link *fires* at the first loss,
because Kubernetes has already waited for a grace period, and is *quiet* without one. A fault that
takes a node away on purpose has *injected* that loss, and *excuses* it until soon after its heal.

If only some nodes were flooded, the result also says which of the others, the *quiet nodes*, fell.
"""

from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from operator import itemgetter
from typing import Any

from lab.checkers.links.link_numbers import NODE_LOSS_LINK, STARVATION_LINK
from lab.checkers.periods import PeriodCounter
from lab.checkers.quiet_nodes import (
    QuietLoss,
    app_nodes,
    describe_cause,
    measure_quiet_loss,
    split_nodes,
)
from lab.checkers.result import Link, LinkResult, Measurement, SteadyRange
from lab.checkers.run_times import RunTimes
from lab.core.formatting import pluralize
from lab.history.history import Event, History
from lab.history.planned_losses import RETURN_S_MAX, PlannedLoss, find_planned_losses

NAMED_NODES_MAX = 10
"""A sentence can name all nodes of the lab, but not the thousands of a simulated cluster."""


@dataclass(frozen=True, slots=True)
class ReadyInterval:
    """Holds a period in which a node's Ready condition was "True", "False" or "Unknown"."""

    begin_s: float
    end_s: float
    ready: str

    @property
    def is_lost(self) -> bool:
        return self.ready != "True"


IntervalsByNode = dict[str, list[ReadyInterval]]


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire if a node that was Ready is lost, and no fault excuses that."""
    intervals = ready_intervals(history, times.end_s)
    if not intervals:
        return LINK.result("unknown", "no node events were recorded")

    never_ready = [node for node in intervals if not _was_ready(intervals[node], times)]
    if never_ready:
        return LINK.result("unknown", f"not Ready in the steady phase: {join_names(never_ready)}")

    losses = _unexcused_losses(history, intervals, times.steady_end_s)
    taken_nodes = _nodes_taken_by_faults(history)
    node_count = len(intervals)

    steady = SteadyRange(low=0, high=0, n=node_count)  # Normally, none of the nodes is lost.
    evidence = _collect_evidence(losses, taken_nodes, times)
    if app_nodes(history) and app_nodes(history).issubset(losses):
        evidence["all_app_nodes_lost"] = True

    quiet_losses = []
    if split := split_nodes(history):
        quiet_losses = [
            measure_quiet_loss(history, times, node, at_s)
            for node, at_s in first_loss_times_s(history, times).items()
            if node in split.quiet
        ]
        evidence["flooded_nodes"] = sorted(split.flooded)
        evidence["quiet_nodes"] = sorted(split.quiet)
        evidence["quiet_nodes_lost"] = [loss._asdict() for loss in quiet_losses]
    measurement = Measurement(LINK, steady, _most_nodes_lost_at_once(losses), evidence)

    if losses:
        reason = _fired_reason(history, losses.keys(), taken_nodes, node_count)
        fired_at_s = min(node_losses[0].begin_s for node_losses in losses.values())
        if quiet_losses:
            reason += _describe_spread(quiet_losses, fired_at_s)
        last_end_s = max(loss.end_s for loss in _all_intervals(losses))
        recovered_at_s = last_end_s if last_end_s < times.end_s else None
        return measurement.fired(reason, fired_at_s, recovered_at_s)

    if taken_nodes:
        names = join_names(taken_nodes)
        return measurement.quiet(f"no node was lost besides {names}, whose loss was injected")
    return measurement.quiet(f"all {node_count} nodes stayed Ready")


def ready_intervals(history: History, end_s: float) -> IntervalsByNode:
    """Return each node's states before `end_s`, if it has any. The nodes are sorted by name."""
    changes_by_node: defaultdict[str, list[Event]] = defaultdict(list)
    for event in history.events_of("node"):
        if event.at_s >= end_s:
            continue
        changes = changes_by_node[event["node"]]
        if not changes or changes[-1]["ready"] != event["ready"]:
            changes.append(event)

    # Each state lasts until the next change, and the last one until `end_s`.
    intervals = {}
    for node, changes in sorted(changes_by_node.items()):
        ends_s = [change.at_s for change in changes[1:]] + [end_s]
        intervals[node] = [
            ReadyInterval(change.at_s, until_s, change["ready"])
            for change, until_s in zip(changes, ends_s, strict=True)
        ]
    return intervals


def _was_ready(states: Sequence[ReadyInterval], times: RunTimes) -> bool:
    return any(not state.is_lost and state.begin_s < times.steady_end_s for state in states)


def _nodes_taken_by_faults(history: History) -> list[str]:
    return list(dict.fromkeys(node for loss in find_planned_losses(history) for node in loss.nodes))


def _unexcused_losses(
    history: History, intervals: IntervalsByNode, since_s: float
) -> IntervalsByNode:
    """Return the losses that began from `since_s` on, without the parts that a fault excuses."""
    planned_losses = find_planned_losses(history)

    losses: IntervalsByNode = {}
    for node, states in intervals.items():
        for state in states:
            if not state.is_lost or state.begin_s < since_s:
                continue

            # With an excuse until 70 s, a loss from 50 to 90 s counts only from 70 s.
            begin_s = _end_of_excuse_s(planned_losses, node, state.begin_s)
            if begin_s <= state.end_s:
                losses.setdefault(node, []).append(replace(state, begin_s=begin_s))
    return losses


def _end_of_excuse_s(planned_losses: Sequence[PlannedLoss], node: str, at_s: float) -> float:
    """Return the first moment from `at_s` on that no fault (sorted by time) excuses."""
    for planned in planned_losses:
        if planned.excuses(node, at_s):
            at_s = planned.excused_until_s
    return at_s


def _all_intervals(intervals: IntervalsByNode) -> list[ReadyInterval]:
    return [state for states in intervals.values() for state in states]


def _most_nodes_lost_at_once(losses: IntervalsByNode) -> float:
    periods_s = [(loss.begin_s, loss.end_s) for loss in _all_intervals(losses)]
    lost_nodes = PeriodCounter(periods_s)

    # The count can only reach its peak when a loss begins.
    return float(max((lost_nodes.count_at(begin_s) for begin_s, _ in periods_s), default=0))


def _collect_evidence(
    losses: IntervalsByNode, taken_nodes: list[str], times: RunTimes
) -> dict[str, Any]:
    lost_s = sum(loss.end_s - loss.begin_s for loss in _all_intervals(losses))
    evidence = {
        "nodes": sorted(losses),
        "nodes_after_release": _nodes_lost_after(losses, times.from_release_s),
        "not_ready_node_s": round(lost_s, 1),
    }
    if taken_nodes:
        evidence["injected_nodes"] = taken_nodes
    return evidence


def _nodes_lost_after(intervals: IntervalsByNode, since_s: float) -> list[str]:
    nodes = []
    for node, states in intervals.items():
        if any(state.is_lost and state.end_s > since_s for state in states):
            nodes.append(node)
    return nodes


def _fired_reason(
    history: History, lost_nodes: Collection[str], taken_nodes: Sequence[str], total: int
) -> str:
    reason = f"{describe_node_count(history, lost_nodes, total)} became not Ready"

    excused = [node for node in taken_nodes if node not in lost_nodes]
    if excused:
        reason += f" besides {join_names(excused)}, whose loss was injected"
    reason += f": {join_names(list(lost_nodes))}"

    lost_outside_fault = [node for node in taken_nodes if node in lost_nodes]
    if lost_outside_fault:
        reason += (
            f"; the fault excuses {join_names(lost_outside_fault)} only from its start "
            f"until {RETURN_S_MAX:g} s after its heal"
        )
    return reason


def _describe_spread(quiet_losses: Sequence[QuietLoss], first_loss_s: float) -> str:
    names = join_names([loss.node for loss in quiet_losses])
    lag_s = quiet_losses[0].at_s - first_loss_s
    return (
        f"; of the quiet nodes, {names} fell, starting {lag_s:.0f} s after the first loss; "
        f"{describe_cause(quiet_losses)}"
    )


def first_loss_times_s(
    history: History, times: RunTimes, since_s: float | None = None
) -> dict[str, float]:
    """Return when each node was first lost without an excuse, in order of time.

    Losses count from `since_s`, or by default from the end of the steady phase.
    """
    if since_s is None:
        since_s = times.steady_end_s

    losses = _unexcused_losses(history, ready_intervals(history, times.end_s), since_s)
    first_losses = [(node, node_losses[0].begin_s) for node, node_losses in losses.items()]
    return dict(sorted(first_losses, key=itemgetter(1)))


def nodes_still_lost(history: History, times: RunTimes) -> list[str]:
    """Return the nodes that were lost without an excuse, and were not Ready at the end."""
    intervals = ready_intervals(history, times.end_s)
    return [node for node in first_loss_times_s(history, times) if intervals[node][-1].is_lost]


def nodes_not_ready_since(history: History, times: RunTimes, since_s: float) -> list[str]:
    """Return the nodes that were not Ready at any time since `since_s`, excused or not."""
    return _nodes_lost_after(ready_intervals(history, times.end_s), since_s)


def describe_node_count(history: History, affected: Collection[str], total: int) -> str:
    """Return "3 of 5 app nodes" if only app nodes are affected, and otherwise "3 of 7 nodes"."""
    split = split_nodes(history)
    if split and (split.flooded | split.quiet).issuperset(affected):
        return split.describe_count(affected)

    if not history.is_simulated and app_nodes(history).issuperset(affected):
        return f"{len(affected):,} of {len(app_nodes(history)):,} app nodes"
    return f"{len(affected):,} of {total:,} nodes"


def join_names(nodes: Sequence[str]) -> str:
    """Join the names with commas. A long list ends as in "worker9, worker10, and 3 more"."""
    names = ", ".join(nodes[:NAMED_NODES_MAX])
    unnamed = len(nodes) - NAMED_NODES_MAX
    return f"{names}, and {unnamed:,} more" if unnamed > 0 else names


def _describe_losses(result: LinkResult, _: RunTimes) -> str:
    nodes = result.evidence["nodes"]
    taken_nodes = result.evidence.get("injected_nodes", ())

    if set(nodes) <= set(taken_nodes):
        verb = "was" if len(nodes) == 1 else "were"
        return f"{pluralize(len(nodes), 'node')} {verb} NotReady outside the time of the fault"
    if taken_nodes:
        return f"{pluralize(len(nodes), 'more node')} became NotReady"
    return f"{pluralize(len(nodes), 'node')} became NotReady"


LINK = Link(
    number=NODE_LOSS_LINK,
    title="Nodes NotReady",
    short="NotReady",
    measure="nodes that are not Ready",
    unit="nodes",
    causes=(STARVATION_LINK,),
    sources=("nodes_not_ready",),
    shown_by=("node",),
    check=check,
    describe=_describe_losses,
)
