"""Explains why an expected link stayed quiet, and names the setting to change."""

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from lab.checkers import cpu_weights, trust
from lab.checkers.links import log_flood
from lab.checkers.links.nodes_not_ready import first_loss_times_s, injected_nodes, join_names, ready_intervals
from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.experiments.time_lapse import FLOOD_S, shortest_pause_s
from lab.history.history import History

SHORT_FLOOD_SHARE = 0.7
"""A flood is too short below this share of `FLOOD_S`. The time counts until the last sidecar has caught up."""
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


@dataclass(frozen=True, slots=True)
class _Run:
    history: History
    times: RunTimes
    links: Sequence[LinkResult]

    @property
    def experiment(self) -> Any:
        return self.history.header["experiment"]


def explain_missed_links(history: History, times: RunTimes, links: Sequence[LinkResult]) -> list[str]:
    """Return a sentence for each expected link that did not fire. A reason that several links share is given once."""
    run, sentences = _Run(history, times, links), list[str]()
    first_with_reason: dict[str, int] = {}
    for result in (result for result in links if result.link in run.experiment["expected"]["links"]):
        if result.status == "unmeasured":
            sentences.append(f"link {result.link} was expected to fire and was not measured")
        elif result.status == "quiet":
            specific = next(filter(None, (explain(run, result.link) for explain in _EXPLANATIONS)), None)
            reason = specific or "; ".join(filter(None, (result.reason, ADVICE.get(result.link))))
            first = first_with_reason.setdefault(reason, result.link)
            shown = reason if first == result.link else f"see link {first}"
            sentences.append(f"link {result.link} was expected to fire and did not: {shown}")
    return sentences


def _kubelets_kept_their_cpu(run: _Run, link: int) -> str | None:
    share = trust.prepared_settings(run.history).get("machine_check", {}).get("system_cpu_share", 0.0)
    is_relevant = link in LINKS_OF_LOST_NODES and share > trust.SYSTEM_CPU_SHARE_MAX and not first_loss_times_s(run.history, run.times)
    return trust.explain_surviving_nodes(share) if is_relevant else None


def _flood_left_kubelets_their_cpu(run: _Run, link: int) -> str | None:
    if link not in LINKS_OF_LOST_NODES or first_loss_times_s(run.history, run.times):
        return None
    if (share := cpu_weights.system_cpu_share_in_flood(run.history, run.times) or 0.0) <= trust.SAFE_SYSTEM_CPU_SHARE:
        return None
    return f"kubelet and runtime kept {share:.0%} of their normal CPU in the flood; lower shape.cap_multiple, or raise shape.pods_weight"


def _flood_was_short(run: _Run, link: int) -> str | None:
    flood = next(result for result in run.links if result.link == log_flood.LINK.number)
    return_s = log_flood.broker_release_s(run.history, run.times)
    if link not in LINKS_OF_LOST_NODES or flood.recovered_at_s is None or return_s is None:
        return None
    if (flood_s := max(1.0, flood.recovered_at_s - return_s)) >= SHORT_FLOOD_SHARE * FLOOD_S:
        return None
    finding, workload = f"the flood lasted only {flood_s:.0f} s, and the cascade needs about {FLOOD_S:g} s", run.experiment["workload"]
    if workload.get("flood_lines_per_s"):
        return f"{finding}; raise workload.flood_lines_per_s"
    backlog_s = 10 * math.ceil((workload.get("backlog_s") or run.experiment["outage_s"]) * FLOOD_S / flood_s / 10)
    pause = f" --set outage_s={needed_s}" if (needed_s := shortest_pause_s(backlog_s)) > run.experiment["outage_s"] else ""
    return f"{finding}; try --set workload.backlog_s={backlog_s}{pause}, or lab calibrate if the lab chose the backlog"


def _nodes_never_returned(run: _Run, link: int) -> str | None:
    states, injected = ready_intervals(run.history, run.times.end_s), injected_nodes(run.history)
    away = [node for node in first_loss_times_s(run.history, run.times) if node not in injected and states[node][-1].ready != "True"]
    return f"the run ended before {join_names(away)} returned; raise recovery_s" if away and link in LINKS_OF_RETURNING_NODES else None


def _earlier_link_was_quiet(run: _Run, link: int) -> str | None:
    """Refer to a quiet link up to the eviction of pods, because all later links need those."""
    quiet = [result.link for result in run.links if result.status == "quiet" and result.link in run.experiment["expected"]["links"]]
    return f"link {quiet[0]} before it stayed quiet too" if quiet[0] < min(link, LINKS_OF_RETURNING_NODES.start) else None


_EXPLANATIONS: tuple[Callable[[_Run, int], str | None], ...] = (
    _kubelets_kept_their_cpu,
    _flood_was_short,
    _flood_left_kubelets_their_cpu,
    _nodes_never_returned,
    _earlier_link_was_quiet,
)
"""The first one that applies gives the reason."""
