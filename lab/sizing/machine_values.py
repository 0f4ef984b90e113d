"""Derives from a calibration the values that adapt an experiment to this machine.

A *calibration* has the CPU time for shipping one log line, and the nodes' CPU use under the
experiment `cascade`. The *app nodes* run the workload and the *core node* runs Kafka and Consul.
Each has a CPU limit, its *cap*, which is a *multiple* of its use.

The functions measure nothing. They return new values by field, such as `{"workload.pods": 20}`, and
`lab.sizing.corrections` decides which of those an experiment gets.
"""

from lab.experiments.experiment import Experiment
from lab.experiments.model import WATCHES_MAX, Workload
from lab.sizing import flood
from lab.sizing.budget import cores_for_caps, most_nodes_on_one_cpu
from lab.sizing.calibration import Calibration
from lab.sizing.caps import CORE_NODE_MULTIPLE
from lab.sizing.corrections import (
    CONSUL_MULTIPLE_FIELD,
    PODS_FIELD,
    REQUESTS_FIELD,
    WATCHES_FIELD,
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
IDLE_LEADER_MULTIPLE = 1.5
"""Consul's idle leader uses this many times the mean use of all its servers."""


def backlog_and_consul_values(calibration: Calibration, drain_s: float) -> dict[str, float]:
    """Return the backlog that `cascade` ships in `drain_s`, its pause, and Consul's cap.

    Other shippers get the same values, because values of their own would cancel the change that
    they test.
    """
    use = calibration.use
    reference = reference_experiment()
    cap_cores = reference.shape.cap_multiple * use.app_cores
    line_cpu_s = calibration.line_cpu_s
    backlog = flood.backlog_for_cap(cap_cores, use, line_cpu_s, drain_s, reference.workload)
    values = backlog.by_field()

    speedup = _machine_speedup(calibration)
    if speedup >= SPEEDUP_MIN:
        values[CONSUL_MULTIPLE_FIELD] = _consul_multiple(speedup)
    return values


def _machine_speedup(calibration: Calibration) -> float:
    """Return how many times as much work the same multiple buys as on the reference machine.

    A cap follows the idle use, but the cost of real work does not, and a log line is a sample of
    real work. An idle use of 0.29 cores buys 2,900 lines a second at 0.1 ms each: a speedup of 2.
    """
    # The line's cost is from the app nodes' cores, which may be of another kind than Consul's.
    line_cpu_s = calibration.line_cpu_s * calibration.core_node_slowdown
    lines_per_s = calibration.use.core_cores / line_cpu_s
    return lines_per_s / REFERENCE_LINES_PER_S


def _consul_multiple(speedup: float) -> float:
    """Shrink the part of a server's cap that is left for its load, so that takes the usual time.

    Of the usual multiple of 3, the idle leader needs half. A speedup of 3 cuts the rest to 0.5.
    """
    for_load = reference_experiment().shape.consul_cap_multiple - IDLE_LEADER_MULTIPLE
    return round(IDLE_LEADER_MULTIPLE + for_load / speedup, 2)


def values_for_fewer_pods(experiment: Experiment, use: CpuUse, host_cores: int) -> dict[str, float]:
    """Return fewer pods with the same load on each, or nothing if the experiment keeps its pods.

    `use` is the nodes' use in the calibration, with the pods of `cascade`.
    """
    workload = experiment.workload
    pods = _most_pods_that_fit(experiment, use, host_cores)
    if pods == workload.pods or not may_correct(experiment, PODS_FIELD):
        return {}

    return {
        PODS_FIELD: pods,
        REQUESTS_FIELD: round(workload.requests_per_s * pods / workload.pods, 2),
        WATCHES_FIELD: min(WATCHES_MAX, round(_scaled_watches(workload, pods))),
    }


def _scaled_watches(workload: Workload, pods: int) -> float:
    """Return the number of long polls on Consul for which a pod's change costs as much as before.

    If each pod is a service of its own, its change answers only its share of the polls, so half the
    pods need half the polls. If all pods form one service, it answers every poll with a list of all
    pods, so half the pods need twice the polls.
    """
    if workload.own_services:
        return workload.watches * (pods / workload.pods)
    return workload.watches * (workload.pods / pods)


def _most_pods_that_fit(experiment: Experiment, use: CpuUse, host_cores: int) -> int:
    """Take pods away evenly from all nodes until the caps fit, down to the pods of `cascade`."""
    nodes = _app_node_count(experiment)
    fewest_pods = reference_experiment().workload.pods

    pods = experiment.workload.pods
    while not _has_room_for(experiment, pods, use, host_cores):
        next_lower_pods = (pods - 1) // nodes * nodes  # With 5 nodes: 23, 20, 15, 10.
        if next_lower_pods < fewest_pods:
            break
        pods = next_lower_pods
    return pods


def _has_room_for(experiment: Experiment, pods: int, use: CpuUse, host_cores: int) -> bool:
    nodes = _app_node_count(experiment)
    estimate = _estimate_use(use, pods, nodes)
    app_cap = experiment.shape.cap_multiple * estimate.app_cores
    core_node_cap = CORE_NODE_MULTIPLE * estimate.core_cores

    fits_one_cpu = most_nodes_on_one_cpu(nodes, pods, host_cores) * app_cap <= 1
    fits_machine = nodes * app_cap + core_node_cap <= cores_for_caps(experiment, host_cores)
    return fits_one_cpu and fits_machine


def _estimate_use(calibrated: CpuUse, pods: int, nodes: int) -> CpuUse:
    """Scale the use: an app node's grows with its own pods, and the core node's with all pods."""
    calibrated_pods = reference_experiment().workload.pods
    calibrated_pods_per_node = calibrated_pods / APP_NODES
    more_on_a_node = (pods / nodes) / calibrated_pods_per_node - 1
    more_in_total = pods / calibrated_pods - 1
    return CpuUse(
        app_cores=calibrated.app_cores * (1 + APP_GROWTH * more_on_a_node),
        core_cores=calibrated.core_cores * (1 + CORE_GROWTH * more_in_total),
    )


def _app_node_count(experiment: Experiment) -> int:
    if experiment.clusters.count > 1:
        return experiment.clusters.app_nodes
    return experiment.workload.app_nodes or APP_NODES
