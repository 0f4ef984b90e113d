"""Calibrates the machine in a separate, short run, which has only a steady phase.

The *calibration* says what a log line costs on this machine, and decides the sizes of a run. An
experiment whose nodes run the same as those of `cascade` measures it in its own steady phase. This
module serves all other experiments, and `lab calibrate`.
"""

import shutil
import tempfile
from collections.abc import Sequence
from pathlib import Path

from lab.backends.kind import execution, local_lab
from lab.backends.kind.machine import machine_key
from lab.backends.kind.release import ClusterRelease
from lab.backends.kind.world import KindWorld
from lab.clusters.kind.cluster import open_clusters
from lab.core import paths
from lab.experiments.experiment import Experiment
from lab.experiments.load import load_experiment
from lab.history.sizing import CpuCaps, SizingFigures, SizingRecord
from lab.live.console import LabConsole
from lab.runner.run import ExperimentRequest
from lab.sizing.calibration import Calibration, load_calibration
from lab.sizing.corrections import can_calibrate, needs_calibration
from lab.sizing.machine_values import backlog_and_consul_values, values_for_fewer_pods
from lab.sizing.measure import CpuUse

STEADY_PHASE_ONLY = (
    "faults=[]",
    "limits=[]",
    "expected={verdict: held}",
    "outage_s=0",
    "flood_s=0",
    "recovery_s=0",
    "metastable_after_s=0",
    "workload.backlog_s=0",
)
"""With these overrides, a run only sizes its nodes."""


def starting_record(
    console: LabConsole, experiment: Experiment, arms: Sequence[Experiment] = ()
) -> SizingRecord:
    """Return the record from which a run's sizing starts, if the run follows no other.

    `arms` has the variants of the experiment, if the run belongs to a study.
    """
    if not needs_calibration(experiment) or can_calibrate(experiment):
        return SizingRecord(is_compared=bool(arms))

    cluster = open_clusters()[0]
    calibration = load_calibration(machine_key(cluster)) or calibrate(console)

    # Variants with the same workload all get the pods of the one with the largest caps.
    variants = [experiment, *(arm for arm in arms if arm.workload == experiment.workload)]
    largest = max(variants, key=lambda variant: variant.shape.cap_multiple)

    line_cost_values = backlog_and_consul_values(calibration, experiment.workload.drain_s)
    pod_values = values_for_fewer_pods(largest, calibration.use, cluster.cores)
    return SizingRecord(calibrated_values=line_cost_values | pod_values, is_compared=bool(arms))


def calibrate(console: LabConsole) -> Calibration:
    """Measure and store a new calibration. If that raises a `LabError`, the old one stays."""
    console.text(
        "The lab measures what a log line costs on this machine, which takes about 3 minutes."
    )
    _run_steady_phase(console, (), SizingRecord())

    # The run's sizing has stored the calibration.
    calibration = load_calibration(machine_key(open_clusters()[0]))
    assert calibration is not None
    return calibration


def measure_use(console: LabConsole, settings: Sequence[str]) -> CpuUse:
    """Return the CPU that the nodes use in the steady phase of `cascade` with these settings."""
    # Each node may use the whole machine, so that any load is accepted.
    cores = open_clusters()[0].cores
    start = SizingRecord(caps=CpuCaps(cores, cores))

    figures = _run_steady_phase(console, (*settings, "shape.pinned=false"), start)
    return CpuUse(figures.app_use_cores, core_cores=figures.core_use_cores)


def _run_steady_phase(
    console: LabConsole, settings: Sequence[str], start: SizingRecord
) -> SizingFigures:
    """Run the steady phase of `cascade` with these settings, and return what its sizing found."""
    overrides = (*STEADY_PHASE_ONLY, "name=calibration", "steady_s=10", *settings)
    experiment = load_experiment("cascade", overrides)
    local_lab.ensure_engine_for(console, experiment)
    local_lab.ensure_cluster_for(console, experiment)

    world = KindWorld(console, experiment, start=start)
    assert world.sizing is not None
    world.sizing.calibration = None  # Ignore the stored calibration.

    logs_folder = paths.cache() / "logs"
    logs_folder.mkdir(parents=True, exist_ok=True)
    folder = Path(tempfile.mkdtemp(prefix="calibration-", dir=logs_folder))

    request = ExperimentRequest(experiment, command="lab calibrate", out=folder)
    with ClusterRelease(console) as release:
        outcome = execution.execute(request, world, console, release)

    # Only a failed measurement keeps its folder.
    if outcome.error is not None:
        console.text(f"The measurement failed. Its history is in {folder}.")
        raise outcome.error
    shutil.rmtree(folder)
    return world.sizing.record.sizing or SizingFigures()
