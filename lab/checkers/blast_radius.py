"""Measures the blast radius of a run with several clusters: which pods stopped answering users.

Every few seconds, an `answers` event lists the pods that have answered a request. A pod is *down*
if it has a gap, which is a long time without an answer. A pod and its successive replacements count
as one pod, so the gap of an evicted pod ends when its replacement answers.
"""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from itertools import pairwise
from typing import Literal, NamedTuple

from pydantic import Field

from lab.checkers.links.nodes_not_ready import ready_intervals
from lab.checkers.node_losses import running_pods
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
MISSING_POD = "(missing)"
"""A replacement that was never created. It never answers, so its cluster does not recover."""

_Outcome = Literal["unaffected", "recovered", "may have recovered", "not recovered"]
"""A cluster "may have recovered" if its trouble ended less than `recovery_stable_s` ago."""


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


class _FollowedPod(NamedTuple):
    """Holds what happened to one pod of the steady phase and to its replacements.

    If the pod was removed, `replaced_at_s` is the first answer of its last replacement, or else the
    end of the run.
    """

    name: str
    node: str
    gaps_s: list[Period]
    replaced_at_s: float | None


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

    answer_times_by_pod = defaultdict(list)
    for event in times.judged_events(history, "answers"):
        for name in event["pods"]:
            answer_times_by_pod[name].append(event.at_s)

    clusters = []
    for number, nodes in enumerate(nodes_by_cluster, start=1):
        if nodes:
            followed = _follow_pods(history, times, number, answer_times_by_pod)
            clusters.append(_judge_cluster(history, times, number, nodes, followed, hit_nodes))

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

    observation_times_s = [event.at_s for event in times.judged_events(history, "answers")]
    longest_pause_s = max(map(length_s, _pauses_between(observation_times_s, times)))
    if longest_pause_s > UNOBSERVED_S_MAX:
        return [f"the pods' answers were not observed for {longest_pause_s:.0f} s"]

    if not any(event.at_s < times.steady_end_s for event in history.events_of("pod")):
        return ["the pods of the steady phase were not recorded"]

    workload = history.experiment.workload
    needed_per_s = REQUESTS_PER_GAP_MIN * workload.pods / POD_DOWN_AFTER_S
    if workload.requests_per_s < needed_per_s:
        problem = f"a healthy pod may get no request for {POD_DOWN_AFTER_S:.0f} s"
        return [f"{problem}: raise workload.requests_per_s to {needed_per_s:g}"]
    return []


def _app_nodes_by_cluster(history: History) -> list[list[str]]:
    """Return one list of app nodes for each cluster. A run with one cluster records none."""
    settings = history.header.get("settings") or {}
    return list(settings.get("app_nodes_by_cluster", ()))


def _follow_pods(
    history: History, times: RunTimes, cluster: int, answer_times_by_pod: Mapping[str, list[float]]
) -> list[_FollowedPod]:
    events = [event for event in history.events_of("pod") if event.get("cluster") == cluster]
    running = running_pods(event for event in events if event.at_s < times.steady_end_s)
    replacements = _pair_replacements([event for event in events if times.is_judged(event.at_s)])

    followed = []
    for node, original in sorted((str(event.get("node")), event["pod"]) for event in running):
        chain = _take_chain(original, replacements)
        answer_times_s = sorted(at_s for pod in chain for at_s in answer_times_by_pod.get(pod, ()))
        pauses = _pauses_between(answer_times_s, times)
        gaps_s = [pause for pause in pauses if length_s(pause) > POD_DOWN_AFTER_S]

        replaced_at_s = None
        if chain[-1] != original:
            replaced_at_s = min(answer_times_by_pod.get(chain[-1], ()), default=times.end_s)
        followed.append(_FollowedPod(original, node, gaps_s, replaced_at_s))
    return followed


def _take_chain(original: str, replacements: dict[str, str]) -> list[str]:
    """Return a pod and its successive replacements. Each pair is used up, which rules out loops."""
    chain = [original]
    while chain[-1] in replacements:
        chain.append(replacements.pop(chain[-1]))
    return chain


def _pair_replacements(events: Sequence[Event]) -> dict[str, str]:
    removals = [event for event in events if event["change"] in ("evicting", "failed", "deleted")]
    removed = dict.fromkeys(event["pod"] for event in removals)  # Each pod once, in order.

    # A ReplicaSet does not name the pairs, so they are matched in order.
    created = iter([event["pod"] for event in events if event["change"] == "created"])
    return {pod: next(created, MISSING_POD) for pod in removed}


def _pauses_between(moments_s: Sequence[float], times: RunTimes) -> list[Period]:
    """Split the time from the steady phase to the end of the run at these moments."""
    return list(pairwise([times.steady_end_s, *moments_s, times.end_s]))


def _judge_cluster(
    history: History,
    times: RunTimes,
    number: int,
    nodes: Sequence[str],
    followed: Sequence[_FollowedPod],
    hit_nodes: Collection[str],
) -> ClusterResult:
    """Judge a cluster by the time at which its last node, gap or replacement was in order again."""
    lost_until_s = _lost_nodes_until_s(history, times, nodes)
    trouble_ends_s = list(lost_until_s.values())
    for pod in followed:
        trouble_ends_s += [end_s for _, end_s in pod.gaps_s]
        if pod.replaced_at_s is not None:
            trouble_ends_s.append(pod.replaced_at_s)

    outcome, recovered_after_s = _outcome(history, times, max(trouble_ends_s, default=None))
    pods = [
        PodResult(pod=pod.name, node=pod.node, hit=pod.node in hit_nodes, gaps_s=pod.gaps_s)
        for pod in followed
    ]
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


def _outcome(
    history: History, times: RunTimes, trouble_end_s: float | None
) -> tuple[_Outcome, float | None]:
    if trouble_end_s is None:
        return "unaffected", None
    if trouble_end_s >= times.end_s:  # Trouble that never ended has the end of the run as its own.
        return "not recovered", None
    if times.end_s - trouble_end_s < history.experiment.recovery_stable_s:
        return "may have recovered", None
    return "recovered", round(trouble_end_s - times.steady_end_s, 1)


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


def _count_down(pods: Sequence[PodResult]) -> int:
    return sum(1 for pod in pods if pod.gaps_s)
