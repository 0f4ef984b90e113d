"""Adapts an experiment to the machine of the kind nodes, and calibrates that machine first if the experiment cannot do so itself."""

import shutil
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from lab.backends.kind import execution, local_lab
from lab.backends.kind.machine import machine_key
from lab.backends.kind.release import Release
from lab.backends.kind.world import KindWorld
from lab.clusters.kind.cluster import open_clusters
from lab.core import paths
from lab.experiments.experiment import Experiment
from lab.experiments.load import load_experiment
from lab.live.console import LabConsole
from lab.runner.run import Request
from lab.sizing.adaptation import Adaptation
from lab.sizing.calibration import Calibration, load_calibration
from lab.sizing.caps import CpuCaps
from lab.sizing.corrections import Corrections, can_calibrate, needs_calibration
from lab.sizing.fit import values_for_fewer_pods, values_for_line_cost
from lab.sizing.measure import CpuUse

STEADY_PHASE_ONLY = (
    *("name=calibration", "faults=[]", "expected={verdict: held}", "steady_s=10"),
    *("outage_s=0", "flood_s=0", "recovery_s=0", "metastable_after_s=0", "workload.backlog_s=0"),
)


def adapt(console: LabConsole, experiment: Experiment, arms: Sequence[Experiment] = ()) -> Adaptation:
    """Return how the experiment is adapted to this machine. All `arms` of a comparison get the pods of the one with the largest caps."""
    if not needs_calibration(experiment):
        return Adaptation()
    cluster = open_clusters()[0]
    stored = load_calibration(machine_key(cluster))
    if can_calibrate(experiment):
        return Adaptation(Corrections(values_for_line_cost(stored) if stored else {}), calibration=stored, may_calibrate=True)
    calibration = stored or calibrate(console)
    largest = max([experiment, *(arm for arm in arms if arm.workload == experiment.workload)], key=lambda arm: arm.shape.cap_multiple)
    return Adaptation(Corrections(values_for_line_cost(calibration) | values_for_fewer_pods(largest, calibration.use, cluster.cores)))


def calibrate(console: LabConsole) -> Calibration:
    """Replace the calibration of this machine. After a `LabError` in the measurement, the last one stays."""
    console.text("The lab measures what a log line costs on this machine, which takes about 3 minutes.")
    _run_steady_phase(console, (), Adaptation(may_calibrate=True))
    calibration = load_calibration(machine_key(open_clusters()[0]))
    assert calibration is not None
    return calibration


def measure_use(console: LabConsole, settings: Sequence[str]) -> CpuUse:
    """Return the nodes' steady use in `cascade` with these settings. Each node may use the whole machine, so any load is accepted."""
    cores = open_clusters()[0].cores
    sizing = _run_steady_phase(console, (*settings, "shape.pinned=false"), Adaptation(caps=CpuCaps(cores, cores)))
    return CpuUse(sizing["app_use_cores"], core_cores=sizing["core_use_cores"])


def _run_steady_phase(console: LabConsole, settings: Sequence[str], adaptation: Adaptation) -> dict[str, Any]:
    """Run the steady phase of `cascade` with these settings, and return the figures of its sizing. Only a failure leaves a folder."""
    steady = load_experiment("cascade", (*STEADY_PHASE_ONLY, *settings))
    local_lab.ensure_engine_for(console, steady)
    local_lab.ensure_cluster_for(console, steady)
    world = KindWorld(console, steady, adaptation=adaptation)
    (logs := paths.cache() / "logs").mkdir(parents=True, exist_ok=True)
    folder = Path(tempfile.mkdtemp(prefix="calibration-", dir=logs))
    with Release(console) as release:
        outcome = execution.execute(Request(steady, command="lab calibrate", out=folder), world, console, release)
    if outcome.error is not None:
        console.text(f"The measurement failed. Its history is in {folder}.")
        raise outcome.error
    shutil.rmtree(folder)
    return dict(world.facts()["settings"]["sizing"])
