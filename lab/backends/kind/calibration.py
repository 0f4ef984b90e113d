"""Calibrates the machine in a separate run, for `lab calibrate` and for an experiment whose load cannot do so itself."""

import shutil
import tempfile
from collections.abc import Sequence
from pathlib import Path

from lab.backends.kind import execution, local_lab
from lab.backends.kind.machine import machine_key
from lab.backends.kind.release import Release
from lab.backends.kind.world import KindWorld
from lab.clusters.kind.cluster import open_clusters
from lab.core import paths
from lab.experiments.experiment import Experiment
from lab.experiments.load import load_experiment
from lab.history.sizing import CpuCaps, SizingFigures, SizingRecord
from lab.live.console import LabConsole
from lab.runner.run import Request
from lab.sizing.calibration import Calibration, load_calibration
from lab.sizing.corrections import STEADY_PHASE_ONLY, can_calibrate, needs_calibration
from lab.sizing.fit import values_for_fewer_pods, values_for_line_cost
from lab.sizing.measure import CpuUse


def starting_record(console: LabConsole, experiment: Experiment, arms: Sequence[Experiment] = ()) -> SizingRecord:
    """Return the record from which a run starts if it follows no other. All `arms` get the pods of the one with the largest caps."""
    if not needs_calibration(experiment) or can_calibrate(experiment):
        return SizingRecord(is_compared=bool(arms))
    cluster = open_clusters()[0]
    calibration = load_calibration(machine_key(cluster)) or calibrate(console)
    largest = max([experiment, *(arm for arm in arms if arm.workload == experiment.workload)], key=lambda arm: arm.shape.cap_multiple)
    values = values_for_line_cost(calibration) | values_for_fewer_pods(largest, calibration.use, cluster.cores)
    return SizingRecord(calibrated_values=values, is_compared=bool(arms))


def calibrate(console: LabConsole) -> Calibration:
    """Replace the calibration of this machine. After a `LabError` in the measurement, the last one stays."""
    console.text("The lab measures what a log line costs on this machine, which takes about 3 minutes.")
    _run_steady_phase(console, (), SizingRecord())
    calibration = load_calibration(machine_key(open_clusters()[0]))
    assert calibration is not None
    return calibration


def measure_use(console: LabConsole, settings: Sequence[str]) -> CpuUse:
    """Return the nodes' steady use in `cascade` with these settings. Each node may use the whole machine, so any load is accepted."""
    cores = open_clusters()[0].cores
    figures = _run_steady_phase(console, (*settings, "shape.pinned=false"), SizingRecord(caps=CpuCaps(cores, cores)))
    return CpuUse(figures.app_use_cores, core_cores=figures.core_use_cores)


def _run_steady_phase(console: LabConsole, settings: Sequence[str], start: SizingRecord) -> SizingFigures:
    """Run the steady phase of `cascade` with these settings, and return the figures of its sizing. Only a failure leaves a folder."""
    steady = load_experiment("cascade", (*STEADY_PHASE_ONLY, "name=calibration", "steady_s=10", *settings))
    local_lab.ensure_engine_for(console, steady)
    local_lab.ensure_cluster_for(console, steady)
    world = KindWorld(console, steady, start=start)
    assert world.sizing is not None
    world.sizing.calibration = None
    (logs := paths.cache() / "logs").mkdir(parents=True, exist_ok=True)
    folder = Path(tempfile.mkdtemp(prefix="calibration-", dir=logs))
    with Release(console) as release:
        outcome = execution.execute(Request(steady, command="lab calibrate", out=folder), world, console, release)
    if outcome.error is not None:
        console.text(f"The measurement failed. Its history is in {folder}.")
        raise outcome.error
    shutil.rmtree(folder)
    return world.sizing.record.sizing or SizingFigures()
