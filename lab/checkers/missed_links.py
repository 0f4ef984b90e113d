"""Explains why an expected link stayed quiet, and names the setting to change."""

import math
from collections.abc import Callable
from statistics import fmean, median

from lab.checkers.doubts.run import Run
from lab.checkers.links import log_flood
from lab.checkers.links.nodes_not_ready import first_loss_times_s, join_names, nodes_still_lost
from lab.checkers.run_times import RunTimes
from lab.checkers.series import present_values, samples_between, steady_values
from lab.checkers.speed import UNPLANNED_FLOOD_S, planned_flood_s
from lab.experiments.time_lapse import FLOOD_S, shortest_pause_s
from lab.history.history import History

SHORT_FLOOD_SHARE = 0.7
"""A flood is too short below this share of the length that the sizing aims for. The time counts until the last sidecar has caught up."""
SAFE_SYSTEM_CPU_SHARE = 1 / 3
"""A node is rarely lost if its kubelet and runtime keep more than this share of their normal CPU."""
LATE_LOSS_GRACE_PERIODS = 3
"""A node that starves from the start of the flood is lost after one or two grace periods."""
LINKS_OF_LOST_NODES = range(2, 11)
LINKS_OF_RETURNING_NODES = range(5, 11)
"""These links fire when the lost nodes return and end their pods."""
MORE_LOAD_ON_CONSUL = "raise workload.watches, or lower shape.consul_cap_multiple"
ADVICE = {
    0: "lengthen the fault of Kafka with outage_s",
    1: "raise outage_s or workload.backlog_s",
    2: "lower shape.cap_multiple, or lengthen the fault",
    3: "lower shape.cap_multiple or shape.node_grace_period_s",
    4: "check kubernetes.evict_pods, or lengthen the fault",
    5: "raise workload.pods, so that more agents leave at once",
    **dict.fromkeys(range(6, 10), MORE_LOAD_ON_CONSUL),
    10: "lower metastable_after_s, or raise workload.watches",
}
"""This is what to try for each link, if the run shows no more specific reason."""


def explain_missed_links(run: Run) -> list[str]:
    """Return a sentence for each expected link that did not fire. A reason that several links share is given once.

    A run without a verdict gets no advice here, because its doubt has to be removed first.
    """
    sentences = []
    first_with_reason: dict[str, int] = {}
    for result in (result for result in run.links if result.link in run.history.experiment.expected.links):
        if result.status == "unmeasured":
            sentences.append(f"link {result.link} was expected to fire and was not measured")
        elif result.status == "quiet" and run.answer == "unknown":
            sentences.append(f"link {result.link} was expected to fire and did not: {result.reason}")
        elif result.status == "quiet":
            specific = next(filter(None, (explain(run, result.link) for explain in _EXPLANATIONS)), None)
            reason = specific or "; ".join(filter(None, (result.reason, ADVICE.get(result.link))))
            first = first_with_reason.setdefault(reason, result.link)
            shown = reason if first == result.link else f"see link {first}"
            sentences.append(f"link {result.link} was expected to fire and did not: {shown}")
    return sentences


def system_cpu_share_in_flood(history: History, times: RunTimes) -> float | None:
    """Return the median CPU use of the app nodes' kubelet and runtime in the flood, as a share of their steady use, if it was measured."""
    if (flood := log_flood.flood_period_s(history, times)) is None:
        return None
    shares = []
    for node in history.targets("sidecar_cpu_cores"):
        samples = history.samples("system_services_cpu_cores", node)
        if (normal_cores := fmean(steady_values(samples, times) or [0.0])) > 0:
            shares += [cores / normal_cores for cores in present_values(samples_between(samples, *flood))]
    return median(shares) if shares else None


def _flood_left_kubelets_their_cpu(run: Run, link: int) -> str | None:
    if link not in LINKS_OF_LOST_NODES or first_loss_times_s(run.history, run.times):
        return None
    if (share := system_cpu_share_in_flood(run.history, run.times) or 0.0) <= SAFE_SYSTEM_CPU_SHARE:
        return None
    return f"kubelet and runtime kept {share:.0%} of their normal CPU in the flood; lower shape.cap_multiple, or raise shape.pods_weight"


def _flood_was_short(run: Run, link: int) -> str | None:
    flood = next(result for result in run.links if result.link == log_flood.LINK.number)
    return_s = log_flood.broker_release_s(run.history, run.times)
    if link not in LINKS_OF_LOST_NODES or flood.recovered_at_s is None or return_s is None:
        return None
    flood_s = max(1.0, flood.recovered_at_s - return_s)
    needed_s = FLOOD_S if planned_flood_s(run.history) else UNPLANNED_FLOOD_S
    if flood_s >= SHORT_FLOOD_SHARE * needed_s:
        return None
    finding = f"the flood lasted only {flood_s:.0f} s, and the cascade needs about {needed_s:g} s"
    experiment = run.history.experiment
    if experiment.workload.flood_lines_per_s:
        return f"{finding}; raise workload.flood_lines_per_s"
    backlog_s = 10 * math.ceil((experiment.workload.backlog_s or experiment.outage_s) * needed_s / flood_s / 10)
    settings = f"--set workload.backlog_s={backlog_s}"
    if shortest_pause_s(backlog_s) > experiment.outage_s:
        settings += f" --set outage_s={shortest_pause_s(backlog_s)}"
    return f"{finding}; try {settings}, or lab calibrate if the lab chose the backlog"


def _nodes_were_lost_late(run: Run, link: int) -> str | None:
    """On a very fast core, a starved kubelet keeps enough CPU for most of the flood, so the lost nodes return too soon."""
    losses_s = first_loss_times_s(run.history, run.times).values()
    return_s = log_flood.broker_release_s(run.history, run.times)
    if link not in LINKS_OF_RETURNING_NODES or not losses_s or return_s is None or not run.history.sizing.caps:
        return None
    after_s = min(losses_s) - return_s
    if after_s <= LATE_LOSS_GRACE_PERIODS * run.history.experiment.shape.node_grace_period_s:
        return None
    finding = f"the first node was lost only {after_s:.0f} s after Kafka's return, as on a very fast core"
    return f"{finding}; raise shape.cap_period_s, or workload.backlog_s"


def _nodes_never_returned(run: Run, link: int) -> str | None:
    away = nodes_still_lost(run.history, run.times)
    return f"the run ended before {join_names(away)} returned; raise recovery_s" if away and link in LINKS_OF_RETURNING_NODES else None


def _earlier_link_was_quiet(run: Run, link: int) -> str | None:
    """Refer to a quiet link up to the eviction of pods, because all later links need those."""
    quiet = [result.link for result in run.links if result.status == "quiet" and result.link in run.history.experiment.expected.links]
    return f"link {quiet[0]} before it stayed quiet too" if quiet[0] < min(link, LINKS_OF_RETURNING_NODES.start) else None


_EXPLANATIONS: tuple[Callable[[Run, int], str | None], ...] = (
    _flood_was_short,
    _flood_left_kubelets_their_cpu,
    _nodes_never_returned,
    _earlier_link_was_quiet,
    _nodes_were_lost_late,
)
"""The first one that applies gives the reason."""
