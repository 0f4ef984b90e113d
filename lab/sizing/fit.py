"""Decides before the pods start whether their caps will fit the machine, and how many pods do."""

from lab.experiments.experiment import WATCHES_MAX, Experiment
from lab.experiments.load import load_experiment
from lab.sizing import corrections
from lab.sizing.caps import DoesNotFit, cores_for_caps, plan_caps
from lab.sizing.corrections import Corrections
from lab.sizing.measure import CpuUse

APP_NODE_CORES, APP_CORES_PER_POD = 0.048, 0.0165
CORE_NODE_CORES, CORE_CORES_PER_POD = 0.165, 0.007
"""The nodes use this much with the load of `cascade` on two shared cores of an AMD EPYC, which stand for a slow machine."""
PODS_PER_NODE_KEPT = 2
"""To keep this many pods, the lab lowers the multiple and exceeds the cores as in a run. A single logger may not starve its node."""


def reference_use(pods: int, app_nodes: int) -> CpuUse:
    """Return the steady use on the slow machine. `Corrections.use_ratios` scales it to another machine and load."""
    return CpuUse(APP_NODE_CORES + APP_CORES_PER_POD * pods / app_nodes, core_cores=CORE_NODE_CORES + CORE_CORES_PER_POD * pods)


def known_use_ratios(machine: str, experiment: Experiment) -> tuple[float, float] | None:
    """Return the ratios that this workload had on the machine. A workload like that of `cascade` can take its ratios, or else 1."""
    if ratios := corrections.load_corrections(machine, experiment).use_ratios:
        return ratios
    if experiment.shape.pinned and experiment.workload.logging and experiment.workload.consul_and_vault:
        return corrections.load_corrections(machine, load_experiment("cascade")).use_ratios or (1.0, 1.0)
    return None


def fit_pods(experiment: Experiment, app_nodes: int, host_cores: int, use_ratios: tuple[float, float]) -> Corrections:
    """Return the change to fewer pods, with the same load on each, that makes the expected caps fit. It is empty if they fit already.

    If the pods must stay, the caps get the same allowance as in a run, so that nothing is refused that a run would accept.

    Raises:
        DoesNotFit: the experiment has to keep its pods, or even one pod on each node is too much.
    """
    may_lower = corrections.may_lower_pods(experiment)

    def refusal(pods: int) -> DoesNotFit | None:
        use, shape = reference_use(pods, app_nodes), experiment.shape
        expected = CpuUse(use_ratios[0] * use.app_cores, core_cores=use_ratios[1] * use.core_cores)
        room_cores, core_cores_min = cores_for_caps(experiment, host_cores), corrections.core_cores_min(experiment)
        may_exceed = not may_lower or pods <= PODS_PER_NODE_KEPT * app_nodes
        multiple = corrections.multiple_min(experiment) if may_exceed else shape.cap_multiple
        try:
            plan_caps(expected, multiple, app_nodes, room_cores, core_cores_min, may_exceed=may_exceed)
        except DoesNotFit as error:
            return error
        return None

    workload = experiment.workload
    if not (error := refusal(workload.pods)):
        return Corrections()
    candidates = range((workload.pods - 1) // app_nodes * app_nodes, 0, -app_nodes) if may_lower else ()
    pods = next((pods for pods in candidates if not refusal(pods)), None)
    if pods is None:
        raise DoesNotFit(error.tried, f"{error.cause}, by an estimate", f"{error.next_step}; to measure this machine again: lab calibrate")
    values = {corrections.PODS: pods, corrections.REQUESTS: round(workload.requests_per_s * pods / workload.pods, 2)}
    if workload.watches and workload.own_services:  # One pod's change must wake as many queries as before.
        values[corrections.WATCHES] = round(workload.watches * pods / workload.pods)
    elif workload.watches:  # An answer for the shared service costs less with fewer instances.
        values[corrections.WATCHES] = min(WATCHES_MAX, round(workload.watches * workload.pods / pods))
    return Corrections().extended(values, f"{pods} pods run instead of {workload.pods}, because more would need too many cores")
