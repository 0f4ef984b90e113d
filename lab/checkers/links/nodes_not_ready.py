"""Link 3: Kubernetes marks nodes as not Ready."""

import bisect
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

from lab.checkers.result import Link, LinkResult, SteadyRange
from lab.checkers.run_times import RunTimes
from lab.core.formatting import pluralize
from lab.history.history import History
from lab.history.planned_losses import RETURN_S_MAX, find_planned_losses

NAMED_NODES_MAX = 10
"""A sentence names at most this many nodes. That covers all nodes of the lab; a simulated cluster has thousands."""


@dataclass(frozen=True, slots=True)
class ReadyInterval:
    """A node was in one state (True, False, Unknown) from `begin_s` to `end_s`."""

    begin_s: float
    end_s: float
    ready: str


def check(history: History, times: RunTimes) -> LinkResult:
    """The link fires when a node that was Ready stops being so.

    A single node fires the link at once, because Kubernetes already waits for a grace period. A node that a fault takes
    away counts only outside the time of that fault.
    """
    by_node = ready_intervals(history, times.end_s)
    if not by_node:
        return LINK.result("unknown", "no node events were recorded")
    was_ready = {node for node, states in by_node.items() for one in states if one.ready == "True" and one.begin_s < times.steady_end_s}
    if never_ready := sorted(by_node.keys() - was_ready):
        return LINK.result("unknown", f"not Ready in the steady phase: {join_names(never_ready)}")
    lost = _unplanned_losses(history, by_node, times.steady_end_s)
    injected = list(dict.fromkeys(node for loss in find_planned_losses(history) for node in loss.nodes))
    evidence = _collect_evidence(lost, times) | ({"injected_nodes": injected} if injected else {})
    common = {"steady": SteadyRange(low=0, high=0, n=len(by_node)), "peak": _most_nodes_lost_at_once(lost), "evidence": evidence}
    excused = [node for node in injected if node not in lost]
    besides = f" besides {join_names(excused)}, whose loss was injected" if excused else ""
    if not lost:
        return LINK.result("quiet", f"no node was lost{besides}" if injected else f"all {len(by_node)} nodes stayed Ready", **common)
    fired_at_s = min(bad[0].begin_s for bad in lost.values())
    reason = f"{describe_node_count(history, lost, len(by_node))} became not Ready{besides}: {join_names(list(lost))}"
    if overdue := [node for node in injected if node in lost]:
        reason += f"; the fault excuses {join_names(overdue)} only from its start until {RETURN_S_MAX:g} s after its heal"
    return LINK.result("fired", reason, fired_at_s=fired_at_s, recovered_at_s=_recovered_at_s(lost, times), **common)


def _unplanned_losses(history: History, by_node: dict[str, list[ReadyInterval]], since_s: float) -> dict[str, list[ReadyInterval]]:
    """Return the periods in which nodes were not Ready, without the parts that a fault excuses."""
    planned, lost = find_planned_losses(history), dict[str, list[ReadyInterval]]()
    for node, states in by_node.items():
        for interval in (interval for interval in states if interval.ready != "True" and interval.begin_s >= since_s):
            begin_s = interval.begin_s
            for loss in planned:
                begin_s = loss.excused_until_s if loss.excuses(node, begin_s) else begin_s
            if begin_s <= interval.end_s:
                lost.setdefault(node, []).append(replace(interval, begin_s=begin_s))
    return lost


def first_loss_times_s(history: History, times: RunTimes, since_s: float | None = None) -> dict[str, float]:
    """Return when each node was first lost after the steady phase or `since_s`, in order of time. What a fault excuses is left out."""
    lost = _unplanned_losses(history, ready_intervals(history, times.end_s), times.steady_end_s if since_s is None else since_s)
    return dict(sorted(((node, bad[0].begin_s) for node, bad in lost.items()), key=lambda loss: loss[1]))


def nodes_still_lost(history: History, times: RunTimes) -> list[str]:
    """Return those of the lost nodes that were not Ready at the end."""
    states = ready_intervals(history, times.end_s)
    return [node for node in first_loss_times_s(history, times) if states[node][-1].ready != "True"]


def describe_node_count(history: History, affected: Collection[str], total: int) -> str:
    """Return "3 of 5 app nodes" if only app nodes are affected, and otherwise "3 of 7 nodes".

    The app nodes are those with a log backlog. The simulator has no other nodes, so both worlds give the same count.
    """
    app_nodes = set(history.targets("log_backlog_bytes"))
    if not history.is_simulated and app_nodes.issuperset(affected):
        return f"{len(affected):,} of {len(app_nodes):,} app nodes"
    return f"{len(affected):,} of {total:,} nodes"


def nodes_not_ready_since(history: History, times: RunTimes, since_s: float) -> list[str]:
    """Return the nodes that were not Ready at any time since `since_s`."""
    return [
        node
        for node, states in ready_intervals(history, times.end_s).items()
        if any(s.ready != "True" and s.end_s > since_s for s in states)
    ]


def _most_nodes_lost_at_once(lost: dict[str, list[ReadyInterval]]) -> float:
    bad = [interval for intervals in lost.values() for interval in intervals if interval.begin_s < interval.end_s]
    begins, ends = sorted(interval.begin_s for interval in bad), sorted(interval.end_s for interval in bad)
    return float(max((bisect.bisect_right(begins, at_s) - bisect.bisect_right(ends, at_s) for at_s in begins), default=0))


def _collect_evidence(lost: dict[str, list[ReadyInterval]], times: RunTimes) -> dict[str, object]:
    since_s = times.from_release_s
    after_release = [node for node, bad in lost.items() if any(interval.end_s > since_s for interval in bad)]
    not_ready_s = sum(interval.end_s - interval.begin_s for bad in lost.values() for interval in bad)
    return {"nodes": sorted(lost), "nodes_after_release": after_release, "not_ready_node_s": round(not_ready_s, 1)}


def _recovered_at_s(lost: dict[str, list[ReadyInterval]], times: RunTimes) -> float | None:
    last_s = max(interval.end_s for bad in lost.values() for interval in bad)
    return None if last_s >= times.end_s else last_s


def ready_intervals(history: History, end_s: float) -> dict[str, list[ReadyInterval]]:
    """Return the states of each node up to `end_s`, sorted by name; equal consecutive states are merged."""
    changes: dict[str, list[tuple[float, str]]] = {}
    for event in history.events_of("node"):
        states = changes.setdefault(event["node"], [])
        if event.at_s < end_s and (not states or states[-1][1] != event["ready"]):
            states.append((event.at_s, event["ready"]))
    return {node: _changes_to_intervals(states, end_s) for node, states in sorted(changes.items())}


def join_names(nodes: Sequence[str]) -> str:
    """Join the names. A long list is cut after `NAMED_NODES_MAX` names, followed by the number of the others."""
    more = len(nodes) - NAMED_NODES_MAX
    return ", ".join([*nodes[:NAMED_NODES_MAX], *([f"and {more:,} more"] if more > 0 else [])])


def _changes_to_intervals(changes: list[tuple[float, str]], end_s: float) -> list[ReadyInterval]:
    ends = [at_s for at_s, _ in changes[1:]] + [end_s]
    return [ReadyInterval(begin_s, until_s, ready) for (begin_s, ready), until_s in zip(changes, ends, strict=True)]


def _describe_losses(result: LinkResult, _: RunTimes) -> str:
    nodes, injected = result.evidence["nodes"], result.evidence.get("injected_nodes", ())
    if set(nodes) <= set(injected):
        return f"{pluralize(len(nodes), 'node')} {'was' if len(nodes) == 1 else 'were'} NotReady outside the time of the fault"
    return f"{pluralize(len(nodes), 'more node' if injected else 'node')} became NotReady"


LINK = Link(
    number=3,
    title="Nodes NotReady",
    short="NotReady",
    measure="nodes that are not Ready",
    unit="nodes",
    causes=(2,),
    sources=("nodes_not_ready",),
    shown_by=("node",),
    check=check,
    describe=_describe_losses,
)
