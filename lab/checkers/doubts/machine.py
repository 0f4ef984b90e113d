"""Checks whether the nodes and the probes got the CPU that the experiment asks for.

All nodes share one machine, so unrelated work can starve them just as the experiment does. A node
is then *lost*: it becomes NotReady after a grace period without a heartbeat.

Each public function yields a `Finding` for every reason to distrust the run, and its docstring is
printed in the manual. The results in the finding's scopes become unknown. A *link* is one numbered
step of the cascade (see `link_numbers.py`), and is *quiet* if it showed no failure.
"""

from collections.abc import Iterator
from operator import itemgetter

from lab.checkers.doubts.explained import extend_over_collapse
from lab.checkers.doubts.finding import FROM_LINK_2_ON, FROM_LINK_5_ON, Finding, Scope
from lab.checkers.doubts.run import MeasuredRun
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.lab_cost import measure_lab_cost
from lab.checkers.links.link_numbers import (
    EVICTION_LINK,
    FLOOD_LINK,
    GOSSIP_LINK,
    KAFKA_LINK,
    NODE_LOSS_LINK,
)
from lab.checkers.links.nodes_not_ready import (
    first_loss_times_s,
    join_names,
    nodes_still_lost,
    ready_intervals,
)
from lab.checkers.machine import extend_shortage, find_shortage, find_stalls, high_steal_share
from lab.checkers.periods import merge_periods
from lab.core.nodes import CAP_MULTIPLE_LOWEST

LATE_SAMPLES_SHARE_MAX = 0.1
"""The nodes' CPU limits leave room for the probes, so more late samples mean a starved lab."""
LATE_GAP_S = 5.0
"""Late samples this close form one period. Chosen: most probes sample several times in it."""
PODS_WEIGHT_SHARE_MIN = 0.5
"""The pods need this share of their intended CPU weight, which is their claim on a busy core."""

LINKS_WITH_KEPT_STATE = (KAFKA_LINK, FLOOD_LINK, NODE_LOSS_LINK, EVICTION_LINK, GOSSIP_LINK)
"""Kafka, Kubernetes and Consul keep the states behind these links, so a late probe still reads the
right value."""


def late_samples(run: MeasuredRun) -> Iterator[Finding]:
    """Over a tenth of the samples came late.

    It could explain links 2 and 6 to 9 and limits, at that time.
    """
    cost = measure_lab_cost(run.history)
    if cost.late_share <= LATE_SAMPLES_SHARE_MAX:
        return

    late = [sample for sample in run.history.events_of("sample") if sample.get("late")]
    periods_s = merge_periods([(sample.at_s, sample.at_s) for sample in late], gap_s=LATE_GAP_S)
    scope = Scope(periods_s=periods_s, except_links=LINKS_WITH_KEPT_STATE)
    reason = f"the probes did not get enough CPU: {cost.describe_late_samples()}; run again"
    yield Finding(reason, failure_scope=scope, pass_scope=scope)


def wrong_weights(run: MeasuredRun) -> Iterator[Finding]:
    """The pods lacked their CPU weight.

    It could explain quiet results, and failures from link 5 on.
    """
    for problem in (_describe_low_weight(run), _describe_changed_weights(run)):
        if problem:
            yield Finding(
                f"{problem}: run `lab down`, then run again",
                failure_scope=FROM_LINK_5_ON,  # Pods with a low weight starve their Consul agents.
                pass_scope=FROM_LINK_2_ON,  # They cannot starve the kubelet, so no node is lost.
            )


def _describe_low_weight(run: MeasuredRun) -> str | None:
    wanted_ratio = run.history.experiment.shape.pods_weight
    ratio = run.history.sizing.pods_weight_ratio
    if ratio is not None and ratio < PODS_WEIGHT_SHARE_MIN * wanted_ratio:
        return (
            f"the CPU weight of an app node's pods is {ratio:.1f} times that of its kubelet "
            f"instead of {wanted_ratio:g} times"
        )
    return None


def _describe_changed_weights(run: MeasuredRun) -> str | None:
    events = run.history.events_of("cpu_weight")
    last_changes = {(event["node"], event["group"]): event["change"] for event in events}
    unrestored = {node for (node, _), change in last_changes.items() if change != "restored"}
    return f"a CPU weight changed on {join_names(sorted(unrestored))}" if unrestored else None


def saturation(run: MeasuredRun) -> Iterator[Finding]:
    """Other work starved the first lost node in its grace period, or most nodes for 4 s.

    It could explain failures at that time.
    """
    if run.history.sizing.caps is None:
        return

    starved_loss = _find_starved_first_loss(run)
    if starved_loss:
        yield starved_loss

    # Unless the first lost node was starved, no stall can explain lost nodes or their evictions.
    trusted_links = () if starved_loss else (NODE_LOSS_LINK, EVICTION_LINK)
    clock = IncidentClock.from_history(run.history)
    for stall in find_stalls(run.history):  # In a stall, most nodes are short of CPU at once.
        begin_s, _ = stall.period_s
        evidence = f"at {clock.describe(begin_s)}, {stall.description}"
        scope = Scope(periods_s=[stall.period_s], except_links=trusted_links)
        yield _saturation_finding(run, evidence, scope)


def _find_starved_first_loss(run: MeasuredRun) -> Finding | None:
    """Return a finding if the machine kept the first lost node short of CPU before its loss."""
    loss_time_by_node = first_loss_times_s(run.history, run.times)
    if not loss_time_by_node:
        return None

    node, lost_s = min(loss_time_by_node.items(), key=itemgetter(1))
    grace_s = run.history.experiment.shape.node_grace_period_s
    shortage = find_shortage(run.history, node, (lost_s - grace_s, lost_s))
    if shortage is None:
        return None

    returned_s = _returned_at_s(run, node, lost_s)
    starved_period = extend_shortage(run.history, shortage, window_s=grace_s, until_s=returned_s)
    scope = Scope(periods_s=[extend_over_collapse(starved_period, run)])
    evidence = f"in the {grace_s:g} s before {node} was lost, {shortage.description}"
    return _saturation_finding(run, evidence, scope)


def _returned_at_s(run: MeasuredRun, node: str, lost_s: float) -> float:
    for state in ready_intervals(run.history, run.times.end_s)[node]:
        if not state.is_lost and state.begin_s > lost_s:
            return state.begin_s
    return run.times.end_s


def _saturation_finding(run: MeasuredRun, evidence: str, scope: Scope) -> Finding:
    if run.history.experiment.shape.cap_multiple > CAP_MULTIPLE_LOWEST:
        advice = f"make the nodes smaller with --set shape.cap_multiple={CAP_MULTIPLE_LOWEST:g}"
    else:
        advice = "use more cores, or only two app nodes as the experiment small-cascade does"

    reason = f"the machine itself was saturated: {evidence}; run again, or {advice}"
    return Finding(reason, failure_scope=scope)


def steal_time(run: MeasuredRun) -> Iterator[Finding]:
    """The hypervisor took over a tenth of the CPU, a lost node never returned, and an expected link
    stayed quiet.

    It could explain quiet results from link 5 on.
    """
    if not run.missed_links or not high_steal_share(run.history):
        return

    still_lost = nodes_still_lost(run.history, run.times)
    if not still_lost:
        return

    reason = (
        f"steal time was high and {join_names(still_lost)} never returned, "
        "so the quiet links prove nothing: run again"
    )
    # Consul's gossip pool and the services behind it fail only when the lost nodes return.
    yield Finding(reason, pass_scope=FROM_LINK_5_ON)
