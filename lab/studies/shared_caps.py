"""Decides when a run takes its nodes' CPU limits, called *caps*, from a run it is compared with.

A run normally sizes its own nodes: it measures their CPU use at rest, and sets each cap to a fixed
*multiple* of that use. That would hide the effect of a variant which changes the use. For example,
a shipper that needs twice the CPU would get larger nodes. Such a variant therefore keeps the caps
of the first run, scaled only if it asks for another multiple. lab/sizing/README.md has more.
"""

import json
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from lab.checkers.speed import flood_slowdown, reference_settings
from lab.experiments.experiment import Experiment
from lab.history.history import HISTORY_FILE, History
from lab.history.sizing import CpuCaps, Inheritance, SizingRecord
from lab.runner.folder import EXPERIMENT_FILE


@dataclass(frozen=True, slots=True)
class SizingSource:
    """Names the runs whose sizing a new run may take, best first. They need not exist."""

    runs: Sequence[Path]
    inheritance: Inheritance = Inheritance.CAPS


def inheritance_between(first: Experiment, other: Experiment) -> Inheritance:
    """Return what a run of `other` must take from a run of `first` for a fair comparison."""
    if not (first.shape.capped and other.shape.capped):
        return Inheritance.NOTHING
    if _load_at_rest(first) != _load_at_rest(other):
        return Inheritance.CAPS
    return Inheritance.MULTIPLE if first.shape == other.shape else Inheritance.NOTHING


def inherit_sizing(
    folders: Iterable[Path], experiment: Experiment, inheritance: Inheritance
) -> SizingRecord | None:
    """Return the sizing that `experiment` starts from, or None if no run in `folders` has caps."""
    for folder in folders:
        history = History.read(folder / HISTORY_FILE)
        caps = history.sizing.caps
        if caps and caps.core_cap_cores != 0:  # A cap of 0 is no cap.
            if inheritance is not Inheritance.CAPS:
                return _record_for_follower(history, caps=None)
            scaled_caps = _scale_to_requested_multiple(caps, experiment, folder, history.sizing)
            return _record_for_follower(history, scaled_caps)
    return None


def _record_for_follower(history: History, caps: CpuCaps | None) -> SizingRecord:
    record = history.sizing
    changes = {
        "caps": caps,
        # The values that were adapted to this machine, such as the backlog, must be the same.
        "calibrated_values": record.calibrated_values,
        # The earlier run's speeds tell later whether the machine has changed in between.
        **reference_settings(history),
        "control_flood_slowdown": flood_slowdown(history),
        "is_compared": True,
    }
    return record.model_copy(update=changes)


def _scale_to_requested_multiple(
    caps: CpuCaps, experiment: Experiment, folder: Path, record: SizingRecord
) -> CpuCaps:
    """Raise the app nodes' cap by half if `experiment` asks for a multiple of 3 instead of 2."""
    # A simulated run must work without the clients for containers.
    from lab.sizing.corrections import Corrections  # noqa: PLC0415

    stored_experiment = json.loads((folder / EXPERIMENT_FILE).read_bytes())
    stored_multiple: float = stored_experiment["shape"]["cap_multiple"]

    # A small machine may have lowered the stored multiple, which the user did not ask to undo.
    requested_multiple = Corrections(record.calibrated_values).apply(experiment).shape.cap_multiple
    factor = requested_multiple / stored_multiple
    return replace(caps, app_cap_cores=round(factor * caps.app_cap_cores, 4))


def _load_at_rest(experiment: Experiment) -> tuple[object, ...]:
    """Return the settings that decide what runs on the nodes before any fault.

    Faults, timing, the backlog, Kubernetes' settings and the rest of `shape` are not among them.
    """
    return (
        experiment.workload.model_copy(update={"backlog_s": 0, "backlog_nodes_share": 1}),
        experiment.components,
        experiment.consul,
        experiment.vault,
        experiment.neighbour.model_copy(update={"tight": False}),
        experiment.clusters,
        experiment.shape.runtime,
        experiment.shape.kubelet_housekeeping_s,
    )
