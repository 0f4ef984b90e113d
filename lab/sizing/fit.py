"""Derives the corrections of an experiment from a calibration. The same calibration always gives the same corrections."""

from lab.experiments.experiment import WATCHES_MAX, Experiment
from lab.sizing import corrections, flood
from lab.sizing.calibration import Calibration
from lab.sizing.caps import CORE_MULTIPLE, cores_for_caps, nodes_per_core
from lab.sizing.corrections import reference
from lab.sizing.flood import APP_NODES
from lab.sizing.measure import CpuUse

APP_GROWTH, CORE_GROWTH = 0.6, 0.3
"""Twice the pods of `cascade` raise the use of an app node and of the core node by about these shares."""
USUAL_IDLE_LINES_PER_S = 1450.0
"""With the CPU that the idle core node uses, a sidecar ships this many lines a second on shared cores of an Intel Xeon."""
WORK_SPEED_MIN = 1.5
"""Below this speed of busy work, Consul's cap stays as it is. Calibrations of one machine differ by up to a third."""
CONSUL_LEADER_MULTIPLE = 1.5
"""Consul's idle leader uses this multiple of the servers' mean. The rest of its cap is left for the blocking queries."""


def values_for_line_cost(calibration: Calibration) -> dict[str, float]:
    """Return the backlog of `cascade` at the calibration's use, the pause to write it, and the cap of Consul's servers.

    Other loads and shippers keep these values, because their own would cancel the change that they test. The cost of a line also stands
    for that of a blocking query, so Consul gets less spare CPU where busy work is cheap compared with idle use.
    """
    use, cascade = calibration.use, reference()
    values = flood.values_for_cap(cascade.shape.cap_multiple * use.app_cores, use, calibration.line_cpu_s)
    if (work_speed := use.core_cores / calibration.line_cpu_s / USUAL_IDLE_LINES_PER_S) >= WORK_SPEED_MIN:
        spare = cascade.shape.consul_cap_multiple - CONSUL_LEADER_MULTIPLE
        values[corrections.CONSUL_MULTIPLE] = round(CONSUL_LEADER_MULTIPLE + spare / work_speed, 2)
    return values


def values_for_fewer_pods(experiment: Experiment, use: CpuUse, host_cores: int) -> dict[str, float]:
    """Return the most pods whose caps fit the machine, but at least those of `cascade`, with the experiment's load on each."""
    workload, usual_pods = experiment.workload, reference().workload.pods
    nodes = experiment.clusters.app_nodes if experiment.clusters.count > 1 else APP_NODES

    def fits(pods: int) -> bool:
        app_cores = use.app_cores * (1 + APP_GROWTH * (pods / nodes / (usual_pods / APP_NODES) - 1))
        core_cores = use.core_cores * (1 + CORE_GROWTH * (pods / usual_pods - 1))
        cap_cores = experiment.shape.cap_multiple * app_cores
        if nodes_per_core(nodes, pods, host_cores) * cap_cores > 1:
            return False
        return nodes * cap_cores + CORE_MULTIPLE * core_cores <= cores_for_caps(experiment, host_cores)

    candidates = [workload.pods, *range((workload.pods - 1) // nodes * nodes, usual_pods - 1, -nodes)]
    pods = next(filter(fits, candidates), candidates[-1])
    if pods == workload.pods or not corrections.may_correct(experiment, corrections.PODS):
        return {}
    # With a service for each pod, one pod's change must wake as many queries as before. Otherwise each answer is smaller with fewer pods.
    watches = workload.watches * (pods / workload.pods if workload.own_services else workload.pods / pods)
    requests_per_s = round(workload.requests_per_s * pods / workload.pods, 2)
    return {corrections.PODS: pods, corrections.REQUESTS: requests_per_s, corrections.WATCHES: min(WATCHES_MAX, round(watches))}
