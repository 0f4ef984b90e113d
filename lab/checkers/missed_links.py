"""Explains why an expected link stayed quiet, and names the setting to change.

A *link* is one step of the cascade, and is *quiet* if that step did not happen. After Kafka's
outage (0), the pods' sidecars send their logs in a *flood* (1). Nodes starve (2) and are lost (3),
and their pods are evicted (4). When the nodes return, Consul and its users fail (5 to 10).

Each function in `_EXPLANATIONS` looks for one known cause, such as a flood that was too short. If
none applies, the link gets its general `ADVICE`.
"""

import math
from collections.abc import Callable
from statistics import median

from lab.checkers.doubts.run import MeasuredRun
from lab.checkers.links import log_flood
from lab.checkers.links.link_numbers import (
    CONSUL_LINK,
    EVICTION_LINK,
    FLOOD_LINK,
    GOSSIP_LINK,
    KAFKA_LINK,
    NODE_LOSS_LINK,
    STARVATION_LINK,
)
from lab.checkers.links.nodes_not_ready import (
    first_loss_times_s,
    join_names,
    nodes_still_lost,
    ready_intervals,
)
from lab.checkers.quiet_nodes import quiet_nodes
from lab.checkers.result import LinkResult, find_result
from lab.checkers.run_times import RunTimes
from lab.checkers.series import present_values, samples_between, steady_mean
from lab.checkers.speed import DEFAULT_FLOOD_S, planned_flood_s
from lab.experiments.kubernetes import TOLERATION_S
from lab.experiments.links import METASTABLE_LINK
from lab.experiments.time_lapse import FLOOD_S, shortest_pause_s
from lab.history.experiment import StoredExperiment
from lab.history.history import History

SHORT_FLOOD_SHARE = 0.7
"""A flood is too short below this share of its planned length. It lasts until the last sidecar has
caught up."""
SAFE_SYSTEM_CPU_SHARE = 1 / 3
"""A node is rarely lost if its kubelet and runtime keep more than this share of their CPU."""
LATE_LOSS_GRACE_PERIODS = 3
"""A node that starves from the start of the flood is lost after one or two grace periods."""

LINKS_THAT_NEED_STARVATION = range(STARVATION_LINK, METASTABLE_LINK + 1)
LINKS_OF_RETURNING_NODES = range(GOSSIP_LINK, METASTABLE_LINK + 1)
"""These links fire when the lost nodes return and end their pods."""
PREREQUISITE_LINKS = range(KAFKA_LINK, EVICTION_LINK + 1)
"""In the cascade, all later links need these."""

MORE_LOAD_ON_CONSUL = "raise workload.watches, or lower shape.consul_cap_multiple"
ADVICE = {
    KAFKA_LINK: "lengthen the fault of Kafka with outage_s",
    FLOOD_LINK: "raise outage_s or workload.backlog_s",
    STARVATION_LINK: "lower shape.cap_multiple, or lengthen the fault",
    NODE_LOSS_LINK: "lower shape.cap_multiple or shape.node_grace_period_s",
    EVICTION_LINK: (
        "lengthen the fault, or check kubernetes.evict_pods, toleration_s and node_eviction_rate"
    ),
    GOSSIP_LINK: "raise workload.pods, so that more agents leave at once",
    **dict.fromkeys(range(CONSUL_LINK, METASTABLE_LINK), MORE_LOAD_ON_CONSUL),
    METASTABLE_LINK: "lower metastable_after_s, or raise workload.watches",
}
"""What to try for each link, if the run shows no more specific cause."""
MORE_MEMBERS = "lower shape.consul_cap_multiple, or raise rest_of_pool.members_per_s"
ADVICE_WITH_STAND_IN = ADVICE | dict.fromkeys(LINKS_OF_RETURNING_NODES, MORE_MEMBERS)


def explain_missed_links(run: MeasuredRun) -> list[str]:
    """Return a sentence for each expected link that did not fire."""
    expected = run.history.experiment.expected.links
    reasons = _reasons_of_missed_links(run)

    sentences = []
    for result in run.links:
        link = result.link
        if link in reasons:
            sentences.append(f"link {link} was expected to fire and did not: {reasons[link]}")
        elif link in expected and result.status == "unmeasured":
            sentences.append(f"link {link} was expected to fire and was not measured")
    return sentences


def _reasons_of_missed_links(run: MeasuredRun) -> dict[int, str]:
    """Say why each expected link stayed quiet. A repeated reason becomes, say, "see link 3"."""
    missed = [find_result(run.links, link) for link in run.missed_links]
    if run.answer == "unknown":
        # Advice would be premature, because the run first has to give a clear answer.
        return {result.link: result.reason for result in missed}

    reasons = {}
    first_link_by_reason: dict[str, int] = {}
    for result in missed:
        reason = _reason_with_advice(run, result)
        if reason in first_link_by_reason:
            reasons[result.link] = f"see link {first_link_by_reason[reason]}"
        else:
            reasons[result.link] = reason
            first_link_by_reason[reason] = result.link
    return reasons


def _reason_with_advice(run: MeasuredRun, result: LinkResult) -> str:
    for explain in _EXPLANATIONS:
        if explanation := explain(run, result.link):
            return explanation

    has_stand_in = run.history.should_have("stand_in_members_total")
    advice = ADVICE_WITH_STAND_IN if has_stand_in else ADVICE
    clauses = (result.reason, advice.get(result.link))
    return "; ".join(clause for clause in clauses if clause)


def _explain_tolerated_loss(run: MeasuredRun, link: int) -> str | None:
    """Explain that nodes were lost, but not for longer than their pods tolerate."""
    if link != EVICTION_LINK:
        return None

    by_node = ready_intervals(run.history, run.times.end_s)
    losses = [state for states in by_node.values() for state in states if state.is_lost]
    lengths_s = [loss.end_s - loss.begin_s for loss in losses if run.times.is_judged(loss.begin_s)]
    if not lengths_s:
        return None

    kubernetes = run.history.experiment.kubernetes
    if not kubernetes.evict_pods:
        return "kubernetes.evict_pods is false, so pods stay on a lost node"
    if max(lengths_s) > kubernetes.toleration_s:
        return None

    advice = "lengthen the fault"
    if kubernetes.toleration_s > TOLERATION_S:
        advice = f"lower kubernetes.toleration_s, or {advice}"
    return (
        f"no node was lost for more than {max(lengths_s):.0f} s, "
        f"and pods tolerate that for {kubernetes.toleration_s:g} s; {advice}"
    )


def _explain_short_flood(run: MeasuredRun, link: int) -> str | None:
    drained_s = find_result(run.links, FLOOD_LINK).recovered_at_s
    kafka_back_s = log_flood.broker_release_s(run.history, run.times)
    if link not in LINKS_THAT_NEED_STARVATION or drained_s is None or kafka_back_s is None:
        return None

    # What counts is the length that the cascade needs, even if the run planned for another one.
    needed_s = FLOOD_S if planned_flood_s(run.history) else DEFAULT_FLOOD_S
    lasted_s = max(1.0, drained_s - kafka_back_s)
    if lasted_s >= SHORT_FLOOD_SHARE * needed_s:
        return None

    problem = f"the flood lasted only {lasted_s:.0f} s, and the cascade needs about {needed_s:g} s"
    return f"{problem}; {_advise_longer_flood(run.history.experiment, lasted_s, needed_s)}"


def _advise_longer_flood(experiment: StoredExperiment, lasted_s: float, needed_s: float) -> str:
    if experiment.workload.flood_lines_per_s:
        return "raise workload.flood_lines_per_s"

    # The backlog is given in seconds of logs. Scale it like the flood, and round up to 10 s.
    backlog_s = experiment.workload.backlog_s or experiment.outage_s
    longer_backlog_s = 10 * math.ceil(backlog_s * needed_s / lasted_s / 10)
    settings = f"--set workload.backlog_s={longer_backlog_s}"

    pause_s = shortest_pause_s(longer_backlog_s)
    if pause_s > experiment.outage_s:
        settings += f" --set outage_s={pause_s}"
    return f"try {settings}, or lab calibrate if the lab chose the backlog"


def _explain_spare_cpu(run: MeasuredRun, link: int) -> str | None:
    if link not in LINKS_THAT_NEED_STARVATION or first_loss_times_s(run.history, run.times):
        return None

    share = system_cpu_share_in_flood(run.history, run.times)
    if share is None or share <= SAFE_SYSTEM_CPU_SHARE:
        return None
    return (
        f"kubelet and runtime kept {share:.0%} of their normal CPU in the flood; "
        "lower shape.cap_multiple, or raise shape.pods_weight"
    )


def system_cpu_share_in_flood(history: History, times: RunTimes) -> float | None:
    """Return the median share of their steady CPU that kubelet and runtime got on flooded nodes."""
    flood = log_flood.flood_period_s(history, times)
    if flood is None:
        return None

    # Only app nodes run sidecars. Quiet nodes keep their CPU, and would hide the starved ones.
    flooded_nodes = set(history.targets("sidecar_cpu_cores")) - quiet_nodes(history)

    shares = []
    for node in flooded_nodes:
        samples = history.samples("system_services_cpu_cores", node)
        steady_cores = steady_mean(samples, times)
        if steady_cores > 0:
            flood_cores = present_values(samples_between(samples, *flood))
            shares += [cores / steady_cores for cores in flood_cores]
    return median(shares) if shares else None


def _explain_absent_nodes(run: MeasuredRun, link: int) -> str | None:
    still_lost = nodes_still_lost(run.history, run.times)
    if link not in LINKS_OF_RETURNING_NODES or not still_lost:
        return None
    return f"the run ended before {join_names(still_lost)} returned; raise recovery_s"


def _explain_quiet_prerequisite(run: MeasuredRun, link: int) -> str | None:
    first_quiet = run.missed_links[0]
    if first_quiet < link and first_quiet in PREREQUISITE_LINKS:
        return f"link {first_quiet} before it stayed quiet too"
    return None


def _explain_late_loss(run: MeasuredRun, link: int) -> str | None:
    """Explain that the first node was lost too late. It is back as soon as the flood ends."""
    if link not in LINKS_OF_RETURNING_NODES or not run.history.sizing.caps:
        return None

    losses_s = first_loss_times_s(run.history, run.times).values()
    kafka_back_s = log_flood.broker_release_s(run.history, run.times)
    if not losses_s or kafka_back_s is None:
        return None

    delay_s = min(losses_s) - kafka_back_s
    if delay_s <= LATE_LOSS_GRACE_PERIODS * run.history.experiment.shape.node_grace_period_s:
        return None
    return (
        f"the first node was lost only {delay_s:.0f} s after Kafka's return, "
        "as on a very fast core; raise shape.cap_period_s, or workload.backlog_s"
    )


_EXPLANATIONS: tuple[Callable[[MeasuredRun, int], str | None], ...] = (
    _explain_tolerated_loss,
    _explain_short_flood,
    _explain_spare_cpu,
    _explain_absent_nodes,
    _explain_quiet_prerequisite,
    _explain_late_loss,
)
"""Each takes the run and a quiet link's number. The first that returns a text gives the reason."""
