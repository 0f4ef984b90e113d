"""Checks that the machine gave the nodes and the probes the CPU that the experiment asks for."""

from collections.abc import Iterator

from lab.checkers.doubts.run import Run
from lab.checkers.links.metastable import first_failure_s
from lab.checkers.links.nodes_not_ready import first_loss_times_s, join_names, nodes_still_lost
from lab.checkers.machine import describe_shortage, describe_stall, high_steal_share, measure_lab_cost
from lab.core.nodes import CAP_MULTIPLE_LOWEST, pods_weight_ratio

LATE_SAMPLES_SHARE_MAX = 0.1
"""The nodes' caps leave enough CPU for the probes, so more late samples mean that the lab did not get its CPU."""
PODS_WEIGHT_SHARE_MIN = 0.5
"""The pods must have this share of their intended weight. With the kubelet's default for 2 cores, no node is lost."""


def late_samples(run: Run) -> Iterator[str]:
    """More than a tenth of the lab's samples came late."""
    cost = measure_lab_cost(run.history)
    if cost.late_share > LATE_SAMPLES_SHARE_MAX:
        yield f"the probes did not get enough CPU: {cost.describe_late_samples()}; run again"


def wrong_weights(run: Run) -> Iterator[str]:
    """The pods did not have their CPU weight, without which a flood of logs starves the pods and not the node."""
    wanted = run.history.experiment.shape.pods_weight
    weights = run.history.prepared_settings.get("cpu_weights")
    if weights and (ratio := pods_weight_ratio(weights)) < PODS_WEIGHT_SHARE_MIN * wanted:
        problem = f"the CPU weight of an app node's pods is {ratio:.1f} times that of its kubelet instead of {wanted:g} times"
        yield f"{problem}: run `lab down`, then run again"
    latest = {(event["node"], event["group"]): event["change"] for event in run.history.events_of("cpu_weight")}
    if nodes := sorted({node for (node, _), change in latest.items() if change != "restored"}):
        yield f"a CPU weight changed on {join_names(nodes)}: run `lab down`, then run again"


def saturation(run: Run) -> Iterator[str]:
    """In its grace period, the first lost node got under 90 % of its cap, and under 5 % of all cores or of its own core was idle. In a
    run that lost none, this was so for most nodes while their runtimes stalled for at least 4 s at the first failure.

    The verdict rests on that first loss. Later losses, and those of nodes without caps, only cause a warning.
    """
    grace_s, failed_s = run.history.experiment.shape.node_grace_period_s, first_failure_s(run.hypothesis)
    if first := next(iter(first_loss_times_s(run.history, run.times).items()), None):
        shortage = (got := describe_shortage(run.history, *first, grace_s)) and f"in the {grace_s:g} s before {first[0]} was lost, {got}"
    else:
        shortage = describe_stall(run.history, failed_s) if failed_s else None
    if shortage and "caps" in run.history.prepared_settings:
        can_shrink = run.history.experiment.shape.cap_multiple > CAP_MULTIPLE_LOWEST
        advice = f"make the nodes smaller with --set shape.cap_multiple={CAP_MULTIPLE_LOWEST:g}" if can_shrink else "use fewer pods"
        yield f"the machine itself was saturated, so this run proves nothing: {shortage}; run again, or {advice}"


def steal_time(run: Run) -> Iterator[str]:
    """The hypervisor took over a tenth of the CPU, a lost node never returned, and an expected link stayed quiet.

    The later links fire when these nodes return and end their pods, so such a run does not show whether they would.
    """
    if run.misses_expected_link and high_steal_share(run.history) and (away := nodes_still_lost(run.history, run.times)):
        yield f"steal time was high and {join_names(away)} never returned, so the quiet links prove nothing"
