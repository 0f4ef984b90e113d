"""Checks whether the nodes and the probes got the CPU that the experiment asks for.

All nodes share one machine, so other work can starve them just as a flood of logs does. A node is
then *lost*: it becomes NotReady after a grace period without a heartbeat.

Each public function is a *doubt*: a reason not to trust the results that its `Scope` selects. Its
docstring is its entry in the manual. A *link* is one numbered step of the cascade, and is *quiet*
if it showed no failure.
"""

from collections.abc import Iterator
from operator import itemgetter

from lab.checkers.doubts.explained import with_effects_of_lost_nodes
from lab.checkers.doubts.finding import Finding, Scope
from lab.checkers.doubts.run import MeasuredRun
from lab.checkers.incident_clock import IncidentClock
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
from lab.checkers.machine import (
    describe_shortage,
    find_stalls,
    high_steal_share,
    measure_lab_cost,
    shortage_end_s,
)
from lab.checkers.periods import merge_periods
from lab.core.nodes import CAP_MULTIPLE_LOWEST, pods_weight_ratio

LATE_SAMPLES_SHARE_MAX = 0.1
"""The caps leave enough CPU for the probes, so more late samples mean that the lab was starved."""
LATE_GAP_S = 5.0
"""Late samples this close form one period. Chosen: most probes take several in this time."""
PODS_WEIGHT_SHARE_MIN = 0.5
"""The pods need this share of their intended weight. With the kubelet's default for 2 cores, no
node is lost."""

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

    # The scope selects starvation (2), and Consul, Vault, the balancer and deploys (6 to 9).
    scope = Scope(periods_s=periods_s, except_links=LINKS_WITH_KEPT_STATE)
    reason = f"the probes did not get enough CPU: {cost.describe_late_samples()}; run again"
    yield Finding(reason, explains_failures=scope, explains_passes=scope)


def wrong_weights(run: MeasuredRun) -> Iterator[Finding]:
    """The pods lacked their CPU weight.

    It could explain quiet results, and failures from link 5 on.
    """
    # A weight is a cgroup's share of a busy core. If that of the pods is too low, a flood starves
    # them and their Consul agents, and not the node's kubelet.
    for problem in _weight_problems(run):
        yield Finding(
            f"{problem}: run `lab down`, then run again",
            explains_failures=Scope(except_links=LINKS_BEFORE_GOSSIP),
            explains_passes=Scope(except_links=TRIGGER_LINKS),
        )


def _weight_problems(run: MeasuredRun) -> Iterator[str]:
    """Say if the weights were wrong from the start, or changed during the run."""
    wanted_ratio = run.history.experiment.shape.pods_weight
    weights = run.history.sizing.cpu_weights
    ratio = pods_weight_ratio(weights) if weights else None
    if ratio is not None and ratio < PODS_WEIGHT_SHARE_MIN * wanted_ratio:
        yield (
            f"the CPU weight of an app node's pods is {ratio:.1f} times that of its kubelet "
            f"instead of {wanted_ratio:g} times"
        )

    # Older versions restored a weight at once, and such a change does not count.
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

    first_loss = _saturated_first_loss(run)
    if first_loss:
        yield first_loss

    # A node that was lost although it got its CPU is a real failure, even while the others stall.
    except_links = () if first_loss else (NODE_LOSS_LINK, EVICTION_LINK)
    clock = IncidentClock.from_history(run.history)
    for stall in find_stalls(run.history):
        begin_s, _ = stall.period_s
        evidence = f"at {clock.describe(begin_s)}, {stall.description}"
        scope = Scope(periods_s=[stall.period_s], except_links=except_links)
        yield _saturation_finding(run, evidence, scope)


def _saturated_first_loss(run: MeasuredRun) -> Finding | None:
    """Return a finding if the machine kept the first lost node short of CPU before its loss."""
    lost_at_s = first_loss_times_s(run.history, run.times)
    if not lost_at_s:
        return None

    node, lost_s = min(lost_at_s.items(), key=itemgetter(1))
    grace_s = run.history.experiment.shape.node_grace_period_s
    shortage = describe_shortage(run.history, node, lost_s, grace_s)
    if shortage is None:
        return None

    # The cause lasts while the shortage does, but at most until the node is back.
    states = ready_intervals(run.history, run.times.end_s)[node]
    ready_from_s = [state.begin_s for state in states if not state.is_lost]
    back_s = min((at_s for at_s in ready_from_s if at_s > lost_s), default=run.times.end_s)
    cause_end_s = shortage_end_s(run.history, node, (lost_s, back_s), window_s=grace_s)
    cause_s = (lost_s - grace_s, cause_end_s)

    evidence = f"in the {grace_s:g} s before {node} was lost, {shortage}"
    scope = Scope(periods_s=[with_effects_of_lost_nodes(cause_s, run)])
    return _saturation_finding(run, evidence, scope)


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
