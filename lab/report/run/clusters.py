"""Describes the blast radius of a run with several clusters: a sentence, and a table and picture of the clusters side by side."""

from typing import Any

from lab.checkers.blast_radius import POD_DOWN_AFTER_S, BlastRadius, ClusterResult
from lab.core.formatting import number, short_node
from lab.report.run.chain import TimeAxis


def describe_blast_radius(radius: BlastRadius) -> str:
    """Return one sentence on the pods that were down, and on the lost nodes and the recovery of each cluster."""
    place = "one large cluster" if len(radius.clusters) == 1 else f"{len(radius.clusters)} small clusters"
    down_share = number(radius.pods_down_share, "share")
    down = f"{radius.pods_down} of {radius.pods} pods ({down_share}) did not answer for over {POD_DOWN_AFTER_S:.0f} s"
    not_hit = (
        f"{radius.pods_not_hit_down} of the {radius.pods_not_hit} that no fault hit" if radius.pods_not_hit else "the fault hit all pods"
    )
    each = "; ".join(
        f"cluster {cluster.cluster} was unaffected"
        if cluster.outcome == "unaffected"
        else f"cluster {cluster.cluster} lost {cluster.nodes_lost} of {cluster.app_nodes} nodes and "
        + ("did not recover" if cluster.outcome == "not recovered" else describe_recovery(cluster))
        for cluster in radius.clusters
    )
    return f"In {place}, {down} ({not_hit}): {each}."


def describe_recovery(cluster: ClusterResult) -> str:
    """Return the cluster's outcome, with the time if it recovered."""
    return cluster.outcome if cluster.recovered_after_s is None else f"recovered after {cluster.recovered_after_s:.0f} s"


def cluster_columns(radius: BlastRadius, time: TimeAxis) -> list[dict[str, Any]]:
    """Return the template variables of each cluster: its result, and the gaps of each pod on the time axis."""
    return [
        {
            "result": cluster,
            "recovery": describe_recovery(cluster),
            "pods": [
                {"name": pod.pod, "node": short_node(pod.node), "hit": pod.hit, "gaps": [time.period_geometry(*gap) for gap in pod.gaps_s]}
                for pod in cluster.pod_results
            ],
        }
        for cluster in radius.clusters
    ]
