"""Measures the blast radius of a run with several clusters: which pods stopped answering users.

Frequent `answers` events list the pods that have answered a request. A pod of the steady phase and
its successive replacements form one *lineage*, and count as one pod. So the gap of an evicted pod
ends when its replacement answers.
"""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from itertools import pairwise
from typing import Literal

from pydantic import Field

from lab.checkers.links.nodes_not_ready import ready_intervals
from lab.checkers.periods import Period, length_s
from lab.checkers.result import VerdictPart
from lab.checkers.run_times import RunTimes
from lab.history.history import Event, History

POD_DOWN_AFTER_S = 30.0
"""A pod is down after this time without an answer. Replacing a lost node's pods takes as long."""
REQUESTS_PER_GAP_MIN = 9.0
"""With fewer requests in `POD_DOWN_AFTER_S` on average, a healthy pod may get none by chance."""
UNOBSERVED_S_MAX = 10.0
"""A longer time without an `answers` event could hide a gap."""

NO_REPLACEMENT = ""
"""No pod has this name, so a lineage that ends with it never answers again."""

_Outcome = Literal["unaffected", "recovered", "may have recovered", "not recovered"]


class PodResult(VerdictPart):
    """Holds the result for one pod of the steady phase."""

    pod: str
    node: str
    hit: bool = Field(
        description="a fault acted on the pod or its node; a Kafka outage hits all pods"
    )
    gaps_s: list[tuple[float, float]] = Field(
        description="start and end of each period of over 30 s without an answer, on the run clock"
    )


class ClusterResult(VerdictPart):
    """Holds the result for one cluster that has pods."""

    cluster: int
    app_nodes: int
    nodes_lost: int
    pods: int
    pods_down: int
    outcome: _Outcome
    recovered_after_s: float | None = Field(
        description="time from the end of the steady phase until all nodes were Ready "
        "and all pods answered again; null for other outcomes"
    )
    pod_results: list[PodResult]


class BlastRadius(VerdictPart):
    """Holds the pods that were down, which means that they did not answer users for over 30 s."""

    pods: int
    pods_down: int
    pods_down_share: float
    pods_not_hit: int
    pods_not_hit_down: int
    pods_not_hit_down_share: float | None = Field(description="null if the faults hit all pods")
    clusters: list[ClusterResult]


def measure_blast_radius(history: History, times: RunTimes) -> BlastRadius | None:
    """Return the blast radius, or None with one cluster or if there are `unknown_reasons`."""
    nodes_by_cluster = _app_nodes_by_cluster(history)
    if not nodes_by_cluster or unknown_reasons(history, times):
        return None

    # A fault that names no nodes, such as an outage of Kafka, hits them all.
    app_nodes = [node for nodes in nodes_by_cluster for node in nodes]
    hit_nodes: set[str] = set()
    for fault in history.faults:
        hit_nodes.update(fault.nodes or app_nodes)

    answers_s = defaultdict(list)
    for event in times.judged_events(history, "answers"):
        for name in event["pods"]:
            answers_s[name].append(event.at_s)

    clusters = [
        _judge_cluster(history, times, number, nodes, hit_nodes, answers_s)
        for number, nodes in enumerate(nodes_by_cluster, start=1)
        if nodes
    ]

    pods = [pod for cluster in clusters for pod in cluster.pod_results]
    not_hit = [pod for pod in pods if not pod.hit]
    return BlastRadius(
        pods=len(pods),
        pods_down=_count_down(pods),
        pods_down_share=_count_down(pods) / max(1, len(pods)),
        pods_not_hit=len(not_hit),
        pods_not_hit_down=_count_down(not_hit),
        pods_not_hit_down_share=_count_down(not_hit) / len(not_hit) if not_hit else None,
        clusters=clusters,
    )


def unknown_reasons(history: History, times: RunTimes) -> list[str]:
    """Say why the blast radius of a run with several clusters cannot be measured."""
    if not _app_nodes_by_cluster(history):
        return []

    observed_s = [event.at_s for event in times.judged_events(history, "answers")]
    unobserved_s = max(map(length_s, _pauses_between(observed_s, times)))
    if unobserved_s > UNOBSERVED_S_MAX:
        return [f"the pods' answers were not observed for {unobserved_s:.0f} s"]

    if not any(event.at_s < times.steady_end_s for event in history.events_of("pod")):
        return ["the pods of the steady phase were not recorded"]

    workload = history.experiment.workload
    needed_per_s = REQUESTS_PER_GAP_MIN * workload.pods / POD_DOWN_AFTER_S
    if workload.requests_per_s < needed_per_s:
        problem = f"a healthy pod may get no request for {POD_DOWN_AFTER_S:.0f} s"
        return [f"{problem}: raise workload.requests_per_s to {needed_per_s:g}"]
    return []


def _app_nodes_by_cluster(history: History) -> list[list[str]]:
    settings = history.header.get("settings") or {}
    return list(settings.get("app_nodes_by_cluster", ()))


def _judge_cluster(
    history: History,
    times: RunTimes,
    number: int,
    nodes: Sequence[str],
    hit_nodes: Collection[str],
    answers_s: Mapping[str, list[float]],
) -> ClusterResult:
    """Find the gaps of one cluster's pods, and judge the cluster by the end of its last trouble."""
    events = [event for event in history.events_of("pod") if event.get("cluster") == number]
    replacements = _pair_replacements([event for event in events if times.is_judged(event.at_s)])

    pods = []
    trouble_ends_s = []
    for node, pod in _steady_pods(events, times):
        lineage = _pop_lineage(pod, replacements)
        answered_s = sorted(at_s for name in lineage for at_s in answers_s.get(name, ()))
        pauses_s = _pauses_between(answered_s, times)
        gaps_s = [pause_s for pause_s in pauses_s if length_s(pause_s) > POD_DOWN_AFTER_S]
        pods.append(PodResult(pod=pod, node=node, hit=node in hit_nodes, gaps_s=gaps_s))

        # Even without a gap, the trouble lasts until the last replacement has answered.
        trouble_ends_s += [end_s for _, end_s in gaps_s]
        if lineage[-1] != pod:
            trouble_ends_s.append(min(answers_s.get(lineage[-1], ()), default=times.end_s))

    lost_until_s = _lost_nodes_until_s(history, times, nodes)
    trouble_end_s = max([*trouble_ends_s, *lost_until_s.values()], default=None)

    outcome: _Outcome = "unaffected"
    recovered_after_s = None
    if trouble_end_s is not None:
        outcome = _outcome(times.end_s - trouble_end_s, history.experiment.recovery_stable_s)
        if outcome == "recovered":
            recovered_after_s = round(trouble_end_s - times.steady_end_s, 1)

    return ClusterResult(
        cluster=number,
        app_nodes=len(nodes),
        nodes_lost=len(lost_until_s),
        pods=len(pods),
        pods_down=_count_down(pods),
        outcome=outcome,
        recovered_after_s=recovered_after_s,
        pod_results=pods,
    )


def _steady_pods(events: Sequence[Event], times: RunTimes) -> list[tuple[str, str]]:
    """Return the node and name of each pod that ran when the steady phase ended, sorted."""
    last_events = {event["pod"]: event for event in events if event.at_s < times.steady_end_s}
    running = [event for event in last_events.values() if event["change"] == "running"]
    return sorted((str(event.get("node")), event["pod"]) for event in running)


def _pair_replacements(events: Sequence[Event]) -> dict[str, str]:
    """Map each pod that was removed to its replacement, or else to `NO_REPLACEMENT`."""
    removals = [event for event in events if event["change"] in ("evicting", "failed", "deleted")]
    removed = dict.fromkeys(event["pod"] for event in removals)

    # A ReplicaSet does not name the pairs, so they are matched in order.
    created = iter([event["pod"] for event in events if event["change"] == "created"])
    return {pod: next(created, NO_REPLACEMENT) for pod in removed}


def _pop_lineage(pod: str, replacements: dict[str, str]) -> list[str]:
    """Return the pod and its successive replacements, which are removed from `replacements`."""
    lineage = [pod]
    while lineage[-1] in replacements:
        lineage.append(replacements.pop(lineage[-1]))
    return lineage


def _pauses_between(moments_s: Sequence[float], times: RunTimes) -> list[Period]:
    """Split the time from the steady phase to the end of the run at these moments."""
    return list(pairwise([times.steady_end_s, *moments_s, times.end_s]))


def _lost_nodes_until_s(
    history: History, times: RunTimes, nodes: Sequence[str]
) -> dict[str, float]:
    intervals = ready_intervals(history, times.end_s)

    lost_until_s = {}
    for node in nodes:
        for state in intervals.get(node, ()):
            if state.is_lost and times.is_judged(state.end_s):
                lost_until_s[node] = state.end_s
    return lost_until_s


def _outcome(stable_s: float, needed_s: float) -> _Outcome:
    if stable_s <= 0:
        return "not recovered"
    return "recovered" if stable_s >= needed_s else "may have recovered"


def _count_down(pods: Sequence[PodResult]) -> int:
    return sum(1 for pod in pods if pod.gaps_s)
