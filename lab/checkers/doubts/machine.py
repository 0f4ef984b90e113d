"""Checks whether the nodes and the probes got the CPU that the experiment asks for.

All nodes share one machine, so other work can starve them just as a flood of logs does. A node is
then *lost*: it becomes NotReady after a grace period without a heartbeat. A *cap* is a CPU limit.

Each public function is a *doubt*: a reason not to trust the results that its `Scope` selects. Its
docstring is its entry in the manual. A *link* is one step of the cascade, and is *quiet* if it
showed no failure: Kafka's outage (0), its flood (1), starved (2) and lost nodes (3), evictions (4),
gossip (5), and the services that need Consul (6 to 9).
"""

from collections.abc import Iterator
from operator import itemgetter

from lab.checkers.doubts.explained import with_effects_of_lost_nodes
from lab.checkers.doubts.finding import Finding, Scope
from lab.checkers.doubts.run import MeasuredRun
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.lab_cost import measure_lab_cost
from lab.checkers.links.link_numbers import (
    EVICTION_LINK,
    FLOOD_LINK,
    GOSSIP_LINK,
    KAFKA_LINK,
    LINKS_BEFORE_GOSSIP,
    NODE_LOSS_LINK,
    TRIGGER_LINKS,
)
from lab.checkers.links.nodes_not_ready import (
    first_loss_times_s,
    join_names,
    nodes_still_lost,
    ready_intervals,
)
from lab.checkers.machine import extend_shortage, find_shortage, find_stalls, high_steal_share
from lab.checkers.periods import merge_periods
from lab.core.nodes import CAP_MULTIPLE_LOWEST, pods_weight_ratio

LATE_SAMPLES_SHARE_MAX = 0.1
"""The caps leave enough CPU for the probes, so more late samples mean that the lab was starved."""
LATE_GAP_S = 5.0
"""Late samples this close form one period. Chosen: most probes sample several times in it."""
PODS_WEIGHT_SHARE_MIN = 0.5
"""The pods need this share of their intended CPU weight. If they only have the low weight that the
kubelet gives them on 2 cores, they cannot starve the node, and the cascade does not start."""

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
    yield Finding(reason, explains_failures=scope, explains_passes=scope)


def wrong_weights(run: MeasuredRun) -> Iterator[Finding]:
    """The pods lacked their CPU weight.

    It could explain quiet results, and failures from link 5 on.
    """
    # A weight is a cgroup's share of a busy core. If that of the pods is too low, a flood starves
    # their Consul agents, and spares the kubelet. Links 0 and 1 do not depend on the CPU at all.
    failures = Scope(except_links=LINKS_BEFORE_GOSSIP)
    passes = Scope(except_links=TRIGGER_LINKS)
    for problem in _weight_problems(run):
        reason = f"{problem}: run `lab down`, then run again"
        yield Finding(reason, explains_failures=failures, explains_passes=passes)


def _weight_problems(run: MeasuredRun) -> Iterator[str]:
    wanted_ratio = run.history.experiment.shape.pods_weight
    weights = run.history.sizing.cpu_weights
    ratio = pods_weight_ratio(weights) if weights else None
    if ratio is not None and ratio < PODS_WEIGHT_SHARE_MIN * wanted_ratio:
        yield (
            f"the CPU weight of an app node's pods is {ratio:.1f} times that of its kubelet "
            f"instead of {wanted_ratio:g} times"
        )

    # If the last change of a cgroup is "restored", its weight is right again.
    events = run.history.events_of("cpu_weight")
    last_changes = {(event["node"], event["group"]): event["change"] for event in events}
    nodes = {node for (node, _), change in last_changes.items() if change != "restored"}
    if nodes:
        yield f"a CPU weight changed on {join_names(sorted(nodes))}"


def saturation(run: MeasuredRun) -> Iterator[Finding]:
    """Other work starved the first lost node in its grace period, or most nodes for 4 s.

    It could explain failures at that time.
    """
    if run.history.sizing.caps is None:
        return

    real_failures = []
    if starved_loss := _find_starved_first_loss(run):
        yield starved_loss
    else:
        # If a node was lost, it had its CPU, so stalls explain neither that nor the evictions.
        real_failures = [NODE_LOSS_LINK, EVICTION_LINK]

    clock = IncidentClock.from_history(run.history)
    for stall in find_stalls(run.history):
        begin_s, _ = stall.period_s
        evidence = f"at {clock.describe(begin_s)}, {stall.description}"
        scope = Scope(periods_s=[stall.period_s], except_links=real_failures)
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

    # The cause lasts while the shortage does, but at most until the node is back.
    cause = extend_shortage(run.history, shortage, grace_s, _returned_at_s(run, node, lost_s))
    scope = Scope(periods_s=[with_effects_of_lost_nodes(cause, run)])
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
        advice = "use fewer pods"

    reason = f"the machine itself was saturated: {evidence}; run again, or {advice}"
    return Finding(reason, explains_failures=scope)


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
    # The gossip link and all later ones fire only when the lost nodes return.
    yield Finding(reason, explains_passes=Scope(except_links=LINKS_BEFORE_GOSSIP))
