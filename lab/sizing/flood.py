"""Plans the backlog, so that shipping it takes `workload.drain_s` on any machine.

The *backlog* is the logs that pile up while Kafka is paused, given in seconds of usual logging. The
*flood* lasts from Kafka's return until the sidecars have shipped them. The sidecars need
`line_cpu_s` for each line, and get the CPU that is left below their node's limit, its *cap*. The
plan is made for one node, so it holds for any share of flooded nodes.

To save time, the pause is much shorter than the backlog, and the pods write faster meanwhile.
"""

from typing import TYPE_CHECKING, NamedTuple

from lab.experiments.experiment import Experiment
from lab.experiments.model import BACKLOG_S_MAX, Workload
from lab.experiments.time_lapse import shortest_pause_s
from lab.history.sizing import CpuCaps
from lab.sizing.corrections import BACKLOG_FIELD, OUTAGE_FIELD, reference_experiment

if TYPE_CHECKING:  # The simulator uses this module, and must not load the clients of a cluster.
    from lab.sizing.measure import CpuUse

APP_NODES = 5
"""The number of app nodes in the lab's cluster (kind-config.yaml)."""
SYSTEM_CPU_YIELDED_SHARE = 0.85
"""Pods have a far higher CPU weight than kubelet and runtime. So in a flood, the sidecars also get
about this share of what those use at rest."""


class BacklogPlan(NamedTuple):
    """Holds a backlog, and a pause of Kafka that is long enough for the pods to write it."""

    backlog_s: float
    pause_s: float

    def by_field(self) -> dict[str, float]:
        return {BACKLOG_FIELD: self.backlog_s, OUTAGE_FIELD: self.pause_s}


def plan_backlog(wanted_s: float) -> BacklogPlan:
    """Round a backlog to 10 s, keep it within its bounds, and add a pause that fits."""
    usual_pause_s = reference_experiment().outage_s
    shortest_s = 2 * usual_pause_s
    backlog_s = min(BACKLOG_S_MAX, max(shortest_s, round(wanted_s, -1)))
    return BacklogPlan(backlog_s, pause_s=max(usual_pause_s, shortest_pause_s(backlog_s)))


def has_calibrated_line_cost(experiment: Experiment) -> bool:
    """Return whether the lab's own sidecar ships the lines, unchanged, as in the calibration."""
    workload = experiment.workload
    has_stock_sidecar = workload.shippers == reference_experiment().workload.shippers
    return has_stock_sidecar and not experiment.components and experiment.clusters.count == 1


def backlog_for_cap(
    cap_cores: float, use: "CpuUse", line_cpu_s: float, drain_s: float, workload: Workload
) -> BacklogPlan:
    """Return the backlog that a node with this cap ships in `drain_s`.

    A user who doubles `lines_per_request` tests chattier pods in the same outage. So the backlog is
    planned for the lines of the reference's requests.
    """
    node_lines = drain_s * _shipped_lines_per_s(cap_cores, use, line_cpu_s)

    lines_per_s = workload.requests_per_s * reference_experiment().workload.lines_per_request
    return plan_backlog(node_lines / (lines_per_s / _nodes_with_pods(workload)))


def backlog_for_run(
    requested: Experiment, workload: Workload, caps: CpuCaps, use: "CpuUse", line_cpu_s: float
) -> BacklogPlan:
    """Return the backlog for the caps that a run has got, except as far as the user chose them.

    A user who doubles `cap_multiple` tests larger nodes against the same backlog. So the backlog is
    then planned for half of the cap. `workload` is the one that runs, which may have fewer pods.
    """
    requested_factor = requested.shape.cap_multiple / reference_experiment().shape.cap_multiple
    cap_cores = caps.app_cap_cores / requested_factor
    return backlog_for_cap(cap_cores, use, line_cpu_s, workload.drain_s, workload)


def planned_length_s(
    experiment: Experiment, caps: CpuCaps, use: "CpuUse", line_cpu_s: float
) -> float | None:
    """Return how long the flood should last, or None without a backlog or CPU to ship it."""
    lines_per_s = _shipped_lines_per_s(caps.app_cap_cores, use, line_cpu_s)
    if experiment.time_lapse is None or lines_per_s <= 0:
        return None

    lapse = experiment.time_lapse
    node_lines = lapse.backlog_s * lapse.lines_per_s / _nodes_with_pods(experiment.workload)
    return round(node_lines / lines_per_s)


def _nodes_with_pods(workload: Workload) -> int:
    return min(workload.app_nodes or APP_NODES, workload.pods)


def _shipped_lines_per_s(cap_cores: float, use: "CpuUse", line_cpu_s: float) -> float:
    """Return how fast the sidecars of one node work off a backlog, on top of their steady load."""
    unused_cores = cap_cores - use.app_cores
    yielded_cores = SYSTEM_CPU_YIELDED_SHARE * use.system_cores
    return (unused_cores + yielded_cores) / line_cpu_s
