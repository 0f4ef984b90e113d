"""Estimates how much memory the kind clusters need for an experiment."""

import math

from lab.experiments.experiment import Experiment

GIB = 2**30
PLATFORM_GIB, POD_GIB = 2.0, 0.083
"""These come from the measured peak of the whole machine: 4.1 GiB with 25 pods, and 7 GiB with 60."""
EXTRA_AGENT_GIB = 0.025
"""This is an estimate for each Consul agent after a pod's first."""
COMPARED_SHIPPER_GIB = 0.042
"""This is the mean peak of one container of the stock shippers in `log-loss`."""
APP_NODES = 5
"""A DaemonSet has one pod on each app node of kind-config.yaml."""
NEIGHBOUR_CLUSTER_GIB = 0.7
"""This is an estimate for the control plane and the empty node of a further cluster."""
HEADROOM_GIB = 1.0
"""This leaves room for the page cache, without which the nodes read their programs from disk again and again."""
QUERY_GIB = 0.00014
"""Consul's servers and the client together need this much for a blocking query."""
CASCADE_PODS, CASCADE_QUERIES = 10, 2000
"""`lab up` and `lab doctor` do not know the experiment, and assume the size of `cascade`."""


def needed_bytes(
    pods: int = CASCADE_PODS, agents_per_pod: int = 1, neighbour_clusters: int = 0, neighbour_pods: int = 0, queries: int = CASCADE_QUERIES
) -> int:
    """Return the memory that the engine's machine needs; `neighbour_pods` is per cluster."""
    workload_gib = pods * (POD_GIB + (agents_per_pod - 1) * EXTRA_AGENT_GIB) + queries * QUERY_GIB
    neighbours_gib = neighbour_clusters * (NEIGHBOUR_CLUSTER_GIB + neighbour_pods * POD_GIB)
    return round((PLATFORM_GIB + workload_gib + neighbours_gib + HEADROOM_GIB) * GIB)


def needed_bytes_for_shipper_test() -> int:
    """Return the memory that a shipper test needs. The writer and the shipper of each app node are estimated as one workload pod."""
    return needed_bytes(APP_NODES, queries=0)


def needed_bytes_for(experiment: Experiment) -> int:
    """Return the memory that a run of this experiment needs."""
    workload, neighbour = experiment.workload, experiment.neighbour
    containers = sum(APP_NODES if shipper.per_node else workload.pods for shipper in workload.shippers[1:])
    further_clusters = neighbour.clusters if neighbour.pods else experiment.clusters.count - 1
    base_bytes = needed_bytes(workload.pods, workload.agents_per_pod, further_clusters, neighbour.pods, workload.watches)
    return base_bytes + round(containers * COMPARED_SHIPPER_GIB * GIB)


def recommended_machine_gb(needed: int) -> int:
    """Return a machine size that is enough. A machine reports about 5 % less than its setting, and a GB is 7 % less than a GiB."""
    return math.ceil(needed / GIB * 1.15)
