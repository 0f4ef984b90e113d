"""Describes the *blast radius* of a run that compares clusters: how many pods stopped answering.

The summary gets one sentence, and `clusters.html.j2` shows the clusters side by side.
"""

from typing import Any

from lab.checkers.blast_radius import POD_DOWN_AFTER_S, BlastRadius, ClusterResult
from lab.core.formatting import number, short_node
from lab.report.run.chain import TimeAxis


def describe_blast_radius(radius: BlastRadius) -> str:
    """Return one sentence on the pods that were down, and on what became of each cluster."""
    if len(radius.clusters) == 1:
        layout = "one large cluster"
    else:
        layout = f"{len(radius.clusters)} small clusters"

    if radius.pods_not_hit:
        bystanders = f"{radius.pods_not_hit_down} of the {radius.pods_not_hit} that no fault hit"
    else:
        bystanders = "the fault hit all pods"

    share = number(radius.pods_down_share, "share")
    outcomes = "; ".join(_describe_cluster(cluster) for cluster in radius.clusters)
    return (
        f"In {layout}, {radius.pods_down} of {radius.pods} pods ({share}) did not answer "
        f"for over {POD_DOWN_AFTER_S:.0f} s ({bystanders}): {outcomes}."
    )


def _describe_cluster(cluster: ClusterResult) -> str:
    if cluster.outcome == "unaffected":
        return f"cluster {cluster.cluster} was unaffected"

    loss = f"cluster {cluster.cluster} lost {cluster.nodes_lost} of {cluster.app_nodes} nodes"
    if cluster.outcome == "not recovered":
        return f"{loss} and did not recover"
    return f"{loss} and {_describe_outcome(cluster)}"


def _describe_outcome(cluster: ClusterResult) -> str:
    if cluster.recovered_after_s is None:
        return cluster.outcome
    return f"recovered after {cluster.recovered_after_s:.0f} s"


def cluster_columns(radius: BlastRadius, time: TimeAxis) -> list[dict[str, Any]]:
    """Return the template variables of each cluster's column."""
    return [
        {
            "result": cluster,
            "recovery": _describe_outcome(cluster),
            "pods": _pod_bars(cluster, time),
        }
        for cluster in radius.clusters
    ]


def _pod_bars(cluster: ClusterResult, time: TimeAxis) -> list[dict[str, Any]]:
    """Return a bar for each pod. Its gaps are the periods in which the pod did not answer."""
    bars = []
    for pod in cluster.pod_results:
        gaps = [time.period_geometry(begin_s, end_s) for begin_s, end_s in pod.gaps_s]
        bars.append({"name": pod.pod, "node": short_node(pod.node), "hit": pod.hit, "gaps": gaps})
    return bars
