"""Estimates how much memory the kind clusters need, so that a run is refused before it starts.

The estimate is linear: a fixed amount for the platform, an amount for each pod, query and further
cluster, and some headroom.
"""

import math

from lab.experiments.experiment import Experiment

GIB = 2**30

# These two come from the measured peak of the whole machine: 4.1 GiB with 25 pods, 7 GiB with 60.
PLATFORM_GIB = 2.0
POD_GIB = 0.083

EXTRA_AGENT_GIB = 0.025
"""This is an estimate for each Consul agent after a pod's first."""

COMPARED_SHIPPER_GIB = 0.042
"""This is the mean peak of one container of the stock shippers in `log-loss`."""

QUERY_GIB = 0.00014
"""Consul's servers and the client together need this much for a blocking query."""

STAND_IN_GIB = 0.3
"""This is an estimate for the stand-in, and for its members in the lists of Consul's processes."""

NEIGHBOUR_CLUSTER_GIB = 0.7
"""This is an estimate for the control plane and the empty node of a further cluster."""

HEADROOM_GIB = 1.0
"""Without this room for the page cache, the nodes read their programs from disk again and again."""

APP_NODES = 5
"""kind-config.yaml has this many app nodes, and a DaemonSet has one pod on each."""

# `lab up` and `lab doctor` do not know the experiment, and assume the size of `cascade`.
CASCADE_PODS = 10


def needed_bytes(
    pods: int = CASCADE_PODS,
    agents_per_pod: int = 1,
    neighbour_clusters: int = 0,
    neighbour_pods: int = 0,
    consul_load_gib: float = STAND_IN_GIB,
) -> int:
    """Return the memory that the engine's machine needs, by default for `cascade`.

    `neighbour_pods` is per cluster, and `consul_load_gib` is for blocking queries and a stand-in.
    """
    pod_gib = POD_GIB + (agents_per_pod - 1) * EXTRA_AGENT_GIB
    workload_gib = pods * pod_gib + consul_load_gib
    neighbours_gib = neighbour_clusters * (NEIGHBOUR_CLUSTER_GIB + neighbour_pods * POD_GIB)
    return round((PLATFORM_GIB + workload_gib + neighbours_gib + HEADROOM_GIB) * GIB)


def needed_bytes_for_shipper_test() -> int:
    """Return the memory for a shipper test. A node's writer and shipper count as one pod."""
    return needed_bytes(pods=APP_NODES, consul_load_gib=0)


def needed_bytes_for(experiment: Experiment) -> int:
    """Return the memory that a run of this experiment needs."""
    workload = experiment.workload
    neighbour = experiment.neighbour

    further_clusters = neighbour.clusters if neighbour.pods else experiment.clusters.count - 1
    stand_in_gib = STAND_IN_GIB if experiment.rest_of_pool.members else 0.0
    base_bytes = needed_bytes(
        pods=workload.pods,
        agents_per_pod=workload.agents_per_pod,
        neighbour_clusters=further_clusters,
        neighbour_pods=neighbour.pods,
        consul_load_gib=workload.watches * QUERY_GIB + stand_in_gib,
    )

    # `POD_GIB` includes one shipper. Each further one adds a container to every node or every pod.
    shipper_containers = sum(
        APP_NODES if shipper.per_node else workload.pods for shipper in workload.shippers[1:]
    )
    return base_bytes + round(shipper_containers * COMPARED_SHIPPER_GIB * GIB)


def recommended_machine_gb(needed_bytes: int) -> int:
    """Return a setting for a virtual machine's memory, in GB, that gives it enough."""
    # A machine reports about 5 % less than its setting, and a GB is 7 % less than a GiB.
    return math.ceil(needed_bytes / GIB * 1.15)
