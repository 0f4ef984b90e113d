"""Reads the caps, weights and pinning that the kernel applies to the lab's nodes."""

import os

from lab.experiments.load import load_experiment
from lab.platform.priority import SMALL_MACHINE_CORES_MAX
from lab.platform.weights import cpu_weights

CASCADE_WEIGHTS = cpu_weights(load_experiment("cascade").shape.pods_weight)
NO_LIMITS = {
    "app_caps": {0},
    "core_cap": 0,
    "control_cap": 0,
    "consul_caps": [0, 0, 0],
    "weights": {100},
    "pinned": {False},
}
UNCAPPED_RUN_ENTRIES = ["cpu-priority"] if (os.cpu_count() or 1) <= SMALL_MACHINE_CORES_MAX else []
"""A run without caps has these entries in the ledger, besides its faults."""


def cpu_limits(cluster):
    """Return the caps in cores, and the distinct weights and pinning of the app nodes."""
    nodes = cluster.nodes
    apps = [nodes.cpu_settings(node) for node in cluster.app_nodes]
    return {
        "app_caps": {app.cap_cores for app in apps},
        "core_cap": nodes.cpu_settings(cluster.core).cap_cores,
        "control_cap": nodes.cpu_settings(cluster.control).cap_cores,
        "consul_caps": [
            nodes.cpu_settings(cluster.core, group).cap_cores
            for group in nodes.consul_cgroups(cluster.core).values()
        ],
        "weights": {
            round(weight)
            for node in cluster.app_nodes
            for weight in nodes.cpu_weights(node, CASCADE_WEIGHTS).values()
        },
        "pinned": {len(app.cpus) < len(app.machine_cpus) for app in apps},
    }
