"""Derives the corrections of an experiment from a calibration. The same calibration always gives the same corrections."""

from collections.abc import Mapping
from dataclasses import dataclass

from lab.experiments.experiment import BACKLOG_S_MAX, WATCHES_MAX, Experiment
from lab.experiments.time_lapse import FLOOD_S, shortest_pause_s
from lab.sizing import corrections
from lab.sizing.calibration import Calibration, WorkloadUse
from lab.sizing.caps import CORE_MULTIPLE, DoesNotFit, cores_for_caps, plan_caps
from lab.sizing.corrections import Corrections, may_correct, reference
from lab.sizing.measure import CpuUse

APP_NODES = 5
"""The lab's cluster has this many app nodes (kind-config.yaml)."""
APP_NODE_CORES, APP_CORES_PER_POD = 0.048, 0.0165
CORE_NODE_CORES, CORE_CORES_PER_POD = 0.165, 0.007
"""The nodes use this much with the load of `cascade` on two shared cores of an AMD EPYC. A measured use grows with the pods like this."""
ASSUMED_USE = WorkloadUse(pods=10, app_cores=0.1, system_cores=0.05, core_cores=0.25, core_multiple=CORE_MULTIPLE)
"""A machine is taken to be this slow until it is measured, so that it can run the pods of its calibration."""
PODS_PER_NODE_KEPT = 2
"""To keep this many pods, the lab lowers the multiple and exceeds the cores as in a run. A single logger may not starve its node."""
USE_RESERVE = 1.3
"""`cascade` gets more than two pods on a node only if they fit at this multiple of the use, because a shared machine's speed drifts."""
MULTIPLE_SHARE_MIN = 0.7
"""A slow machine gets at least this share of the multiple of `cascade`. With less, an ordinary day overloads the nodes."""
USUAL_IDLE_LINES_PER_S = 1450.0
"""With the CPU that the idle core node uses, a sidecar ships this many lines a second on shared cores of an Intel Xeon."""
WORK_SPEED_MIN = 1.5
"""Below this speed of busy work, Consul's cap stays as it is. Calibrations of one machine differ by up to a third."""
CONSUL_LEADER_MULTIPLE = 1.5
"""Consul's idle leader uses this multiple of the servers' mean. The rest of its cap is left for the blocking queries."""


@dataclass(frozen=True, slots=True)
class Fit:
    """Predicts the use and the caps of one experiment on one machine.

    Args:
        experiment: before any correction.
        measured: the nodes' use under its workload.
        host_cores: the cores of the machine.
    """

    experiment: Experiment
    measured: WorkloadUse
    host_cores: int

    @property
    def app_nodes(self) -> int:
        """Return the number of app nodes in the experiment."""
        return self.experiment.clusters.app_nodes if self.experiment.clusters.count > 1 else APP_NODES

    def use(self, pods: int) -> CpuUse:
        """Return the steady use with this many pods."""
        measured, per_node = self.measured, pods / self.app_nodes
        app = (APP_NODE_CORES + APP_CORES_PER_POD * per_node) / (APP_NODE_CORES + APP_CORES_PER_POD * measured.pods / APP_NODES)
        core = _core_node_cores(pods) / _core_node_cores(measured.pods)
        return CpuUse(app * measured.app_cores, app * measured.system_cores, core * measured.core_cores)

    def largest_multiple(self, pods: int, reserve: float = 1.0) -> float:
        """Return the multiple that leaves the core node its full cap at `reserve` times the use. More can saturate the machine."""
        use = self.use(pods)
        return (self._room_cores / reserve - self.measured.core_multiple * use.core_cores) / (self.app_nodes * use.app_cores)

    def multiple(self, pods: int) -> float:
        """Return the experiment's multiple, or a lower one if this machine needs that and the experiment allows it."""
        asked = self.experiment.shape.cap_multiple
        if not may_correct(self.experiment, corrections.MULTIPLE):
            return asked
        return round(max(MULTIPLE_SHARE_MIN * asked, min(asked, self.largest_multiple(pods))), 2)

    def pods(self) -> int:
        """Return the most pods whose caps fit the machine. An experiment with the pods of `cascade` gets as many as `cascade`."""
        asked, usual = self.experiment.workload.pods, reference().shape.cap_multiple
        if not may_correct(self.experiment, corrections.PODS):
            return asked
        has_usual_pods = asked == reference().workload.pods
        multiple, reserve = (usual, USE_RESERVE) if has_usual_pods else (min(usual, self.experiment.shape.cap_multiple), 1.0)
        lowest = min(multiple, MULTIPLE_SHARE_MIN * usual)
        candidates: list[int] = [asked, *range((asked - 1) // self.app_nodes * self.app_nodes, 0, -self.app_nodes)]
        for pods in candidates:
            may_exceed = pods <= PODS_PER_NODE_KEPT * self.app_nodes
            if self.largest_multiple(pods, reserve) >= multiple or (may_exceed and not self.refusal(pods, lowest)):
                return pods
        return candidates[-1]

    def refusal(self, pods: int, multiple: float) -> DoesNotFit | None:
        """Return the error with which a run would stop, if its caps need too many cores."""
        use, needed = self.use(pods), self.measured.core_multiple
        core_cores_min = max(corrections.core_cores_min(self.experiment), needed * use.core_cores if needed > CORE_MULTIPLE else 0.0)
        try:
            plan_caps(use, multiple, self.app_nodes, self._room_cores, core_cores_min)
        except DoesNotFit as error:
            return error
        return None

    @property
    def _room_cores(self) -> float:
        return cores_for_caps(self.experiment, self.host_cores)


def corrections_for(fit: Fit, calibration: Calibration) -> Corrections:
    """Return the values that the experiment should have on this machine. `Corrections.apply` leaves out those that the user has set."""
    pods = fit.pods()
    backlog_s = flood_backlog_s(calibration, fit.host_cores)
    time_lapse = {corrections.BACKLOG: backlog_s, corrections.OUTAGE: max(reference().outage_s, shortest_pause_s(backlog_s))}
    multiple = {corrections.MULTIPLE: fit.multiple(pods)} if may_correct(fit.experiment, corrections.MULTIPLE) else {}
    of_shape = {**multiple, **calibration.shape_values, **_consul_cap(calibration)}
    return Corrections({**load_of_pods(fit.experiment, pods), **of_shape, **time_lapse})


def _consul_cap(calibration: Calibration) -> Mapping[str, float]:
    """Return a lower cap of Consul's servers if busy work is cheap compared with idle use, which the cap follows.

    The cost of a line stands for that of a blocking query. More queries would do too, but Docker's proxy runs out of open files.
    """
    use = calibration.use
    idle_cores = use.core_cores * _core_node_cores(ASSUMED_USE.pods) / _core_node_cores(use.pods)
    if (work_speed := idle_cores / calibration.line_cpu_s / USUAL_IDLE_LINES_PER_S) < WORK_SPEED_MIN:
        return {}
    spare = reference().shape.consul_cap_multiple - CONSUL_LEADER_MULTIPLE
    return {corrections.CONSUL_MULTIPLE: round(CONSUL_LEADER_MULTIPLE + spare / work_speed, 2)}


def _core_node_cores(pods: int) -> float:
    return CORE_NODE_CORES + CORE_CORES_PER_POD * pods


def load_of_pods(experiment: Experiment, pods: int) -> Mapping[str, float]:
    """Return the values with which this many pods each have the same load as in the experiment."""
    workload = experiment.workload
    if pods == workload.pods:
        return {}
    # With a service for each pod, one pod's change must wake as many queries as before. Otherwise each answer is smaller with fewer pods.
    watches = workload.watches * (pods / workload.pods if workload.own_services else workload.pods / pods)
    requests_per_s = round(workload.requests_per_s * pods / workload.pods, 2)
    return {corrections.PODS: pods, corrections.REQUESTS: requests_per_s, corrections.WATCHES: min(WATCHES_MAX, round(watches))}


def flood_backlog_s(calibration: Calibration, host_cores: int) -> float:
    """Return the length of an outage whose logs the sidecars of `cascade` ship in `FLOOD_S`.

    On a full node, the sidecars get the spare CPU and what kubelet and runtime lose. All experiments get this length, whatever their
    load and shipper, because a length of their own would cancel the change that they test.
    """
    fit, workload = Fit(reference(), calibration.use, host_cores), reference().workload
    use = fit.use(pods := fit.pods())
    gained_cores = (fit.multiple(pods) - 1) * use.app_cores + (1 - calibration.system_cpu_share) * use.system_cores
    lines = FLOOD_S * APP_NODES * gained_cores / calibration.line_cpu_s
    lines_per_s = workload.requests_per_s * workload.lines_per_request * pods / workload.pods
    return min(BACKLOG_S_MAX, max(2 * reference().outage_s, round(lines / lines_per_s, -1)))
