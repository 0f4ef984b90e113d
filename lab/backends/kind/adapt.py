"""Calibrates the nodes, and corrects an experiment where this machine is too slow or too fast for it.

Corrections are measured with the shape of `cascade`, never with the user's. Otherwise they would undo the change that the user is testing.
"""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager

from lab.backends.kind import prepare
from lab.checkers import trust
from lab.clusters.kind.cluster import KindCluster
from lab.core import paths
from lab.core.errors import Aborted
from lab.core.progress import Progress
from lab.experiments.experiment import Experiment, Shape
from lab.experiments.load import load_experiment
from lab.platform import calibrate, caps, node_check
from lab.platform.calibrate import Calibration
from lab.platform.overlays import Overlay
from lab.platform.sizing import Sizing, allows_corrections, with_corrections
from lab.platform.wait import wait_until
from lab.workload.locust import LoadSettings, LocalLoadGenerator

LOAD_DURATION_S = 600.0
"""This covers a calibration of at most 80 s after each correction."""
FIRST_REPLY_TIMEOUT_S = 30.0
"""On a busy host, Locust needs up to 12 s for its first request."""
CAP_PERIOD_FIELD, HOUSEKEEPING_FIELD, CORE_CAP_FIELD = "shape.cap_period_s", "shape.kubelet_housekeeping_s", "shape.core_cap_cores"
CORRECTION_STEPS = ((CAP_PERIOD_FIELD, 0.75), (HOUSEKEEPING_FIELD, 2.0), (CAP_PERIOD_FIELD, 1.0), (HOUSEKEEPING_FIELD, 1.0))
"""These corrections are tried in order. The kernel favours the kubelet once in each period, and allows periods of at most 1 s. More
frequent housekeeping gives the kubelet the periodic work of a node with more pods."""


def calibrate_and_correct(progress: Progress, cluster: KindCluster, experiment: Experiment) -> Sizing:
    """Start the experiment's workload, calibrate the nodes, and find the corrections. The pods keep running, without CPU caps.

    Raises:
        Aborted: the workload or the load does not start.
    """
    shape = load_experiment("cascade").shape
    _start_workload(progress, cluster, experiment)
    with _with_steady_load(progress, cluster, experiment):
        sizing = Sizing(calibration=_calibrate(progress, cluster))
        if not allows_corrections(experiment):
            return sizing
        pods = caps.pods_that_fit(
            sizing.calibration.use,
            shape,
            len(cluster.app_nodes),
            cluster.cores,
            experiment.workload.pods,
            clusters=experiment.clusters.count,
        )
        if pods == experiment.workload.pods:
            return _lower_core_cap(_reduce_system_share(progress, cluster, experiment, shape, sizing), shape)
    if "workload.pods" in experiment.user_set:
        return sizing
    requests_per_s = round(experiment.workload.requests_per_s * pods / experiment.workload.pods, 2)
    fewer = {"workload.pods": pods, "workload.requests_per_s": requests_per_s}
    reason = (
        f"{pods} pods run instead of {experiment.workload.pods}, because an app node used {sizing.calibration.use_cores:.3f} cores, "
        f"and this machine has only {cluster.cores} cores for all nodes"
    )
    smaller = with_corrections(experiment, fewer)
    _start_workload(progress, cluster, smaller)
    with _with_steady_load(progress, cluster, smaller):
        return Sizing(calibration=_calibrate(progress, cluster), corrections=fewer, reasons=(reason,))


def _reduce_system_share(progress: Progress, cluster: KindCluster, experiment: Experiment, shape: Shape, sizing: Sizing) -> Sizing:
    """Take the `CORRECTION_STEPS` until the system services of a full node keep little enough of their CPU, or no step is left."""
    calibration, changes = sizing.calibration, dict[str, float]()
    first = share = _measure_system_share(progress, cluster, shape, calibration)
    for field, value in CORRECTION_STEPS:
        if share <= trust.SYSTEM_CPU_SHARE_MAX:
            break
        if field == HOUSEKEEPING_FIELD and field in experiment.user_set:
            continue
        changes[field] = value
        if field == CAP_PERIOD_FIELD:
            shape = shape.model_copy(update={"cap_period_s": value})
        else:
            cluster.set_housekeeping(value)
            calibration = _calibrate(progress, cluster)
        share = _measure_system_share(progress, cluster, shape, calibration)
    if not changes:
        return sizing
    settings = " and ".join(f"{field}={value:g}" for field, value in changes.items())
    reason = f"on a full node, kubelet and runtime kept {first:.0%} of their normal CPU; with {settings} they keep {share:.0%}"
    return Sizing(calibration=calibration, corrections=changes, reasons=(reason,))


def _lower_core_cap(sizing: Sizing, shape: Shape) -> Sizing:
    """Let the core node's cap follow its use below its usual minimum. Otherwise blocking queries are too cheap on a fast CPU."""
    cap_cores = round(caps.CORE_CAP_MULTIPLE * sizing.calibration.core_use_cores, 3)
    if cap_cores >= shape.core_cap_cores:
        return sizing
    reason = f"{CORE_CAP_FIELD}={cap_cores:g}, because the core node uses only {sizing.calibration.core_use_cores:.3f}"
    return sizing.model_copy(
        update={"corrections": {**sizing.corrections, CORE_CAP_FIELD: cap_cores}, "reasons": (*sizing.reasons, reason)}
    )


def _measure_system_share(progress: Progress, cluster: KindCluster, shape: Shape, calibration: Calibration) -> float:
    try:
        cluster.apply_cpu_limits(caps.plan_cpu_caps(calibration.use, shape, len(cluster.app_nodes), cluster.cores), shape)
        return node_check.measure_system_cpu_share(progress, cluster, calibration.system_cores)
    finally:
        cluster.remove_cpu_limits()


def _start_workload(progress: Progress, cluster: KindCluster, experiment: Experiment) -> None:
    """Start the workload without the changes that are compared under the same caps, such as components or Consul's version."""
    prepare.reset_cluster(progress, cluster, experiment, Overlay.from_workload(experiment.workload))
    if experiment.workload.agents_per_pod > 1:
        calibrate.await_idle(cluster, progress)


def _calibrate(progress: Progress, cluster: KindCluster) -> Calibration:
    with progress.step("Measuring the steady CPU use of a node", calibrate.WINDOWS_MAX * calibrate.WINDOW_S) as step:
        calibration = calibrate.measure_steady_cpu(cluster)
        step.set_detail(f"{calibration.use_cores:.3f} cores")
    return calibration


@contextmanager
def _with_steady_load(progress: Progress, cluster: KindCluster, experiment: Experiment) -> Iterator[None]:
    """Send the steady load during the block. It injects no fault, so the next run can use the same pods."""
    folder = paths.STATE / "calibration"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    workload = experiment.workload.model_copy(update={"watches": 0})  # Blocking queries use CPU only for their first replies.
    load = LocalLoadGenerator(LoadSettings.for_workload(workload, folder, cluster.clock.now_s(), cluster.endpoints))
    load.start("steady", LOAD_DURATION_S)
    try:
        wait_until(
            progress,
            cluster.clock,
            "the first replies to requests",
            lambda: load.problem() or load.describe_unanswered(),
            FIRST_REPLY_TIMEOUT_S,
        )
        yield
        if problem := load.problem():
            raise Aborted("measure a node under load", problem, "lab doctor; then lab calibrate")
    finally:
        load.stop()
    cluster.mark_pristine(workload.pods)
