"""Measures the blast radius in a run with several clusters: which pods stopped answering users, and when each cluster recovered.

A pod of the steady phase and its successive replacements count as one, so an evicted pod's gap ends when a replacement answers.
"""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from itertools import pairwise
from typing import Literal

from pydantic import Field

from lab.checkers.links.nodes_not_ready import ready_intervals
from lab.checkers.result import VerdictPart
from lab.checkers.run_times import RunTimes
from lab.history.history import Event, History

POD_DOWN_AFTER_S = 30.0
"""A pod is down if it answers no request for longer than this. Losing a node and replacing its pods takes about as long."""
REQUESTS_PER_GAP_MIN = 9.0
"""A pod must get this many requests in `POD_DOWN_AFTER_S` on average. With fewer, a healthy pod may get none by chance."""
UNOBSERVED_S_MAX = 10.0
"""A longer time without an `answers` event could hide a gap."""


_Outcome = Literal["unaffected", "recovered", "may have recovered", "not recovered"]


class PodResult(VerdictPart):
    """Holds the result for one pod of the steady phase."""

    pod: str
    node: str
    hit: bool = Field(description="a fault acted on the pod or its node; a Kafka outage hits all pods")
    gaps_s: list[tuple[float, float]] = Field(description="start and end of each period of over 30 s without an answer, on the run clock")


class ClusterResult(VerdictPart):
    """Holds the result for one cluster that has pods."""

    cluster: int
    app_nodes: int
    nodes_lost: int
    pods: int
    pods_down: int
    outcome: _Outcome
    recovered_after_s: float | None = Field(
        description="time from the end of the steady phase until all nodes were Ready and all pods answered again; null for other outcomes"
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


def unknown_reasons(history: History, times: RunTimes) -> list[str]:
    """Return the reasons why the blast radius of a run with several clusters cannot be measured."""
    if not _app_nodes_by_cluster(history):
        return []
    workload = history.experiment.workload
    observed_s = [times.steady_end_s, *(event.at_s for event in history.events_of("answers") if times.is_judged(event.at_s)), times.end_s]
    if (unobserved_s := max(end_s - begin_s for begin_s, end_s in pairwise(observed_s))) > UNOBSERVED_S_MAX:
        return [f"the pods' answers were not observed for {unobserved_s:.0f} s"]
    if not any(event.at_s < times.steady_end_s for event in history.events_of("pod")):
        return ["the pods of the steady phase were not recorded"]
    if workload.requests_per_s < (needed := REQUESTS_PER_GAP_MIN * workload.pods / POD_DOWN_AFTER_S):
        return [f"a healthy pod may get no request for {POD_DOWN_AFTER_S:.0f} s: raise workload.requests_per_s to {needed:g}"]
    return []


def measure_blast_radius(history: History, times: RunTimes) -> BlastRadius | None:
    """Return the blast radius, or None if the run has a single cluster or there are `unknown_reasons`."""
    layout = _app_nodes_by_cluster(history)
    if not layout or unknown_reasons(history, times):
        return None
    app_nodes = [node for nodes in layout for node in nodes]
    hit_nodes = {node for fault in history.faults for node in fault.nodes or app_nodes}
    answers_s = defaultdict(list)
    for event in history.events_of("answers"):
        for pod in event["pods"] if times.is_judged(event.at_s) else ():
            answers_s[pod].append(event.at_s)
    clusters = [_judge_cluster(history, times, number, hit_nodes, answers_s) for number, nodes in enumerate(layout, 1) if nodes]
    down = [bool(pod.gaps_s) for cluster in clusters for pod in cluster.pod_results]
    not_hit_down = [bool(pod.gaps_s) for cluster in clusters for pod in cluster.pod_results if not pod.hit]
    return BlastRadius(
        pods=len(down),
        pods_down=sum(down),
        pods_down_share=sum(down) / max(1, len(down)),
        pods_not_hit=len(not_hit_down),
        pods_not_hit_down=sum(not_hit_down),
        pods_not_hit_down_share=sum(not_hit_down) / len(not_hit_down) if not_hit_down else None,
        clusters=clusters,
    )


def _app_nodes_by_cluster(history: History) -> list[list[str]]:
    return list((history.header.get("settings") or {}).get("app_nodes_by_cluster", ()))


def _judge_cluster(
    history: History, times: RunTimes, number: int, hit_nodes: Collection[str], answers_s: Mapping[str, list[float]]
) -> ClusterResult:
    nodes = _app_nodes_by_cluster(history)[number - 1]
    events = [event for event in history.events_of("pod") if event.get("cluster") == number]
    steady = {event["pod"]: event for event in events if event.at_s < times.steady_end_s}
    replacements = _pair_replacements([event for event in events if times.is_judged(event.at_s)])
    results, trouble_ends_s = [], []
    for node, pod in sorted((str(last.get("node")), pod) for pod, last in steady.items() if last["change"] == "running"):
        successors: list[str | None] = [pod]
        while (latest := successors[-1]) in replacements:
            successors.append(replacements.pop(latest or ""))
        moments_s = sorted(at_s for name in successors for at_s in answers_s.get(name or "", ()))
        gaps_s = [
            (begin_s, end_s)
            for begin_s, end_s in pairwise([times.steady_end_s, *moments_s, times.end_s])
            if end_s - begin_s > POD_DOWN_AFTER_S
        ]
        results.append(PodResult(pod=pod, node=node, hit=node in hit_nodes, gaps_s=gaps_s))
        trouble_ends_s += [end_s for _, end_s in gaps_s]
        if latest != pod:
            trouble_ends_s.append(min(answers_s.get(latest or "", ()), default=times.end_s))
    intervals = ready_intervals(history, times.end_s)
    lost = [
        (node, part.end_s) for node in nodes for part in intervals.get(node, ()) if part.ready != "True" and times.is_judged(part.end_s)
    ]
    last_s = max([*trouble_ends_s, *(end_s for _, end_s in lost)], default=None)
    outcome: _Outcome = "unaffected" if last_s is None else _recovery_outcome(times.end_s - last_s, history.experiment.recovery_stable_s)
    return ClusterResult(
        cluster=number,
        app_nodes=len(nodes),
        nodes_lost=len(dict(lost)),
        pods=len(results),
        pods_down=sum(bool(result.gaps_s) for result in results),
        outcome=outcome,
        recovered_after_s=round(last_s - times.steady_end_s, 1) if last_s is not None and outcome == "recovered" else None,
        pod_results=results,
    )


def _recovery_outcome(steady_s: float, needed_s: float) -> _Outcome:
    if steady_s <= 0:
        return "not recovered"
    return "recovered" if steady_s >= needed_s else "may have recovered"


def _pair_replacements(events: Sequence[Event]) -> dict[str, str | None]:
    """Map each pod that was removed to its replacement, or to None. A ReplicaSet does not name the pairs, so they are matched in order."""
    removed = dict.fromkeys(event["pod"] for event in events if event["change"] in ("evicting", "failed", "deleted"))
    created = iter([event["pod"] for event in events if event["change"] == "created"])
    return {pod: next(created, None) for pod in removed}
