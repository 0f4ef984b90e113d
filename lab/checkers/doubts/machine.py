"""Checks that the machine gave the nodes and the probes the CPU that the experiment asks for."""

from collections.abc import Iterator

from lab.checkers.doubts.explained import with_effects_of_lost_nodes
from lab.checkers.doubts.finding import Finding, Scope, merge_periods
from lab.checkers.doubts.run import Run
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.links.nodes_not_ready import first_loss_times_s, join_names, nodes_still_lost, ready_intervals
from lab.checkers.machine import describe_shortage, find_stalls, high_steal_share, measure_lab_cost, shortage_end_s
from lab.core.nodes import CAP_MULTIPLE_LOWEST, pods_weight_ratio

LATE_SAMPLES_SHARE_MAX = 0.1
"""The nodes' caps leave enough CPU for the probes, so more late samples mean that the lab did not get its CPU."""
LATE_GAP_S = 5.0
"""Late samples that are at most this far apart belong to one period. Chosen: most probes take several samples in this time."""
PODS_WEIGHT_SHARE_MIN = 0.5
"""The pods must have this share of their intended weight. With the kubelet's default for 2 cores, no node is lost."""


def late_samples(run: Run) -> Iterator[Finding]:
    """Over a tenth of the samples came late.

    It could explain links 2 and 6 to 9 and limits, at that time.
    """
    cost = measure_lab_cost(run.history)
    if cost.late_share <= LATE_SAMPLES_SHARE_MAX:
        return
    late_s = [(event.at_s, event.at_s) for event in run.history.events_of("sample") if event.get("late")]
    # Kafka, Kubernetes and Consul keep the states behind the spared links, so a late probe reads the same.
    scope = Scope(periods_s=merge_periods(late_s, LATE_GAP_S), spared_links=(0, 1, 3, 4, 5))
    yield Finding(f"the probes did not get enough CPU: {cost.describe_late_samples()}; run again", failures=scope, quiet=scope)


def wrong_weights(run: Run) -> Iterator[Finding]:
    """The pods lacked their CPU weight.

    It could explain quiet results, and failures from link 5 on.
    """
    # Without the weight, a flood starves the pods with their agents, and not the node.
    failures = Scope(spared_links=range(5))
    quiet = Scope(spared_links=(0, 1))
    for problem in _weight_problems(run):
        yield Finding(f"{problem}: run `lab down`, then run again", failures=failures, quiet=quiet)


def _weight_problems(run: Run) -> Iterator[str]:
    wanted = run.history.experiment.shape.pods_weight
    weights = run.history.sizing.cpu_weights
    ratio = pods_weight_ratio(weights) if weights else wanted
    if ratio < PODS_WEIGHT_SHARE_MIN * wanted:
        yield f"the CPU weight of an app node's pods is {ratio:.1f} times that of its kubelet instead of {wanted:g} times"
    latest = {(event["node"], event["group"]): event["change"] for event in run.history.events_of("cpu_weight")}
    nodes = {node for (node, _), change in latest.items() if change != "restored"}  # Older versions restored a weight at once.
    if nodes:
        yield f"a CPU weight changed on {join_names(sorted(nodes))}"


def saturation(run: Run) -> Iterator[Finding]:
    """Other work starved the first lost node in its grace period, or most nodes for 4 s.

    It could explain failures at that time.
    """
    if run.history.sizing.caps is None:
        return
    first_loss = _saturated_first_loss(run)
    if first_loss:
        yield first_loss
    # A node that was lost although it got its CPU is a real failure, even during a stall of the others.
    spared_links = () if first_loss else (3, 4)
    clock = IncidentClock.from_history(run.history)
    for stall in find_stalls(run.history):
        scope = Scope(periods_s=[stall.period_s], spared_links=spared_links)
        yield _saturation_finding(run, f"at {clock.describe(stall.period_s[0])}, {stall.description}", scope)


def _saturated_first_loss(run: Run) -> Finding | None:
    losses = first_loss_times_s(run.history, run.times)
    if not losses:
        return None
    node, lost_s = next(iter(losses.items()))
    grace_s = run.history.experiment.shape.node_grace_period_s
    shortage = describe_shortage(run.history, node, lost_s, grace_s)
    if shortage is None:
        return None
    states = ready_intervals(run.history, run.times.end_s)[node]
    back_s = min((state.begin_s for state in states if state.ready == "True" and state.begin_s > lost_s), default=run.times.end_s)
    end_s = shortage_end_s(run.history, node, (lost_s, back_s), grace_s)
    scope = Scope(periods_s=[with_effects_of_lost_nodes((lost_s - grace_s, end_s), run)])
    return _saturation_finding(run, f"in the {grace_s:g} s before {node} was lost, {shortage}", scope)


def _saturation_finding(run: Run, evidence: str, scope: Scope) -> Finding:
    advice = "use fewer pods"
    if run.history.experiment.shape.cap_multiple > CAP_MULTIPLE_LOWEST:
        advice = f"make the nodes smaller with --set shape.cap_multiple={CAP_MULTIPLE_LOWEST:g}"
    return Finding(f"the machine itself was saturated: {evidence}; run again, or {advice}", failures=scope)


def steal_time(run: Run) -> Iterator[Finding]:
    """The hypervisor took over a tenth of the CPU, a lost node never returned, and an expected link stayed quiet.

    It could explain quiet results from link 5 on.
    """
    if not run.misses_expected_link or not high_steal_share(run.history):
        return
    away = nodes_still_lost(run.history, run.times)
    if away:
        reason = f"steal time was high and {join_names(away)} never returned, so the quiet links prove nothing: run again"
        yield Finding(reason, quiet=Scope(spared_links=range(5)))  # The later links fire when the lost nodes return.
