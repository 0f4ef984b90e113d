"""Derives from a calibration the values that fit an experiment to this machine.

A *calibration* has the CPU time for shipping one log line, and the nodes' CPU use under the
experiment `cascade`. The *app nodes* run the workload and the *core node* runs Kafka and Consul.
Each has a CPU limit, its *cap*, which is a *multiple* of its use.

The functions measure nothing. They return new values by field, such as `{"workload.pods": 20}`, and
`lab.sizing.corrections` decides which of those an experiment gets.
"""

from lab.experiments.experiment import Experiment
from lab.experiments.model import WATCHES_MAX
from lab.sizing import flood
from lab.sizing.calibration import Calibration
from lab.sizing.caps import CORE_MULTIPLE, cores_for_caps, nodes_per_core
from lab.sizing.corrections import (
    CONSUL_MULTIPLE,
    PODS,
    REQUESTS,
    WATCHES,
    may_correct,
    reference_experiment,
)
from lab.sizing.flood import APP_NODES
from lab.sizing.measure import CpuUse

APP_GROWTH = 0.6
"""Twice the pods of `cascade` raise the use of an app node by about this share."""
CORE_GROWTH = 0.3
"""Twice the pods of `cascade` raise the use of the core node by about this share."""

REFERENCE_LINES_PER_S = 1450.0
"""On the reference machine, with shared cores of an Intel Xeon, a sidecar ships this many lines a
second if it gets as much CPU as the idle core node uses."""
SPEEDUP_MIN = 1.5
"""A smaller speedup is ignored, because calibrations of one machine differ by up to a third."""
CONSUL_LEADER_MULTIPLE = 1.5
"""Consul's idle leader uses this multiple of the servers' mean. The rest of its cap is left for the
blocking queries."""


def values_for_line_cost(calibration: Calibration) -> dict[str, float]:
    """Return the backlog of `cascade`, the pause to write it, and the cap of Consul's servers.

    Other loads and shippers get the same values, because values of their own would cancel the
    change that they test.
    """
    use = calibration.use
    app_cap_cores = reference_experiment().shape.cap_multiple * use.app_cores
    values = flood.backlog_for_cap(app_cap_cores, use, calibration.line_cpu_s)

    # Caps follow the idle use. If real work is cheap compared with that, the same multiple buys
    # more work than on the reference machine. A log line serves as the sample of real work.
    lines_per_s = use.core_cores / calibration.line_cpu_s
    speedup = lines_per_s / REFERENCE_LINES_PER_S
    if speedup >= SPEEDUP_MIN:
        values[CONSUL_MULTIPLE] = _consul_multiple(speedup)
    return values


def _consul_multiple(speedup: float) -> float:
    """Shrink the spare part of Consul's cap, so that its blocking queries take the usual time.

    With a speedup of 3, the usual multiple of 1.5 + 1.5 becomes 1.5 + 1.5 / 3 = 2.
    """
    spare_multiple = reference_experiment().shape.consul_cap_multiple - CONSUL_LEADER_MULTIPLE
    return round(CONSUL_LEADER_MULTIPLE + spare_multiple / speedup, 2)


def values_for_fewer_pods(experiment: Experiment, use: CpuUse, host_cores: int) -> dict[str, float]:
    """Return fewer pods with the same load on each, or nothing if the experiment keeps its pods.

    `use` is the nodes' use in the calibration, with the pods of `cascade`.
    """
    workload = experiment.workload
    pods = _most_pods_that_fit(experiment, use, host_cores)
    if pods == workload.pods or not may_correct(experiment, PODS):
        return {}

    # `watches` is the number of blocking queries, which Consul answers when a service changes.
    if workload.own_services:
        # One pod's change must wake as many blocking queries as before.
        watches = workload.watches * (pods / workload.pods)
    else:
        # All queries watch one service, and each answer is smaller with fewer pods.
        watches = workload.watches * (workload.pods / pods)

    return {
        PODS: pods,
        REQUESTS: round(workload.requests_per_s * pods / workload.pods, 2),
        WATCHES: min(WATCHES_MAX, round(watches)),
    }


def _most_pods_that_fit(experiment: Experiment, use: CpuUse, host_cores: int) -> int:
    """Take pods away evenly from all nodes until the caps fit, down to the pods of `cascade`."""
    nodes = _app_node_count(experiment)
    fewest_pods = reference_experiment().workload.pods

    pods = experiment.workload.pods
    while not _caps_fit(experiment, pods, use, host_cores):
        next_lower_pods = (pods - 1) // nodes * nodes  # With 5 nodes: 23, 20, 15, 10.
        if next_lower_pods < fewest_pods:
            break
        pods = next_lower_pods
    return pods


def _caps_fit(experiment: Experiment, pods: int, use: CpuUse, host_cores: int) -> bool:
    """Estimate the nodes' use with this many pods, and return whether their caps would fit."""
    nodes = _app_node_count(experiment)
    usual_pods = reference_experiment().workload.pods

    # An app node's use grows with its own pods, and that of the core node with all pods.
    pods_per_node_factor = pods / nodes / (usual_pods / APP_NODES)
    app_cores = use.app_cores * (1 + APP_GROWTH * (pods_per_node_factor - 1))
    core_cores = use.core_cores * (1 + CORE_GROWTH * (pods / usual_pods - 1))

    cap_cores = experiment.shape.cap_multiple * app_cores
    if nodes_per_core(nodes, pods, host_cores) * cap_cores > 1:
        return False  # The nodes that are pinned to the same core need more than that core.
    return nodes * cap_cores + CORE_MULTIPLE * core_cores <= cores_for_caps(experiment, host_cores)


def _app_node_count(experiment: Experiment) -> int:
    return experiment.clusters.app_nodes if experiment.clusters.count > 1 else APP_NODES
