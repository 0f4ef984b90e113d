"""Decides when a run takes its nodes' CPU limits, called *caps*, from a run it is compared with.

A run normally sizes its own nodes: it measures their CPU use at rest, and sets each cap to a fixed
*multiple* of that use. That would hide the effect of a variant which changes the use. For example,
a shipper that needs twice the CPU would get larger nodes. Such a variant therefore keeps the caps
of the first run. docs/developing/sizing.md has the full rules.
"""

import json
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

from lab.checkers.speed import flood_slowdown, reference_settings
from lab.experiments.experiment import Experiment
from lab.history.history import HISTORY_FILE, History
from lab.history.sizing import SizingRecord
from lab.runner.folder import EXPERIMENT_FILE


def must_keep_caps(first: Experiment, other: Experiment) -> bool:
    """Return whether `other` must keep the caps of `first`, because its load at rest differs."""
    are_both_capped = first.shape.capped and other.shape.capped
    return are_both_capped and _load_at_rest(first) != _load_at_rest(other)


def shares_sizing(first: Experiment, other: Experiment) -> bool:
    """Return whether `other` takes the caps, or at least their multiple, from a run of `first`."""
    has_same_capped_nodes = first.shape.capped and first.shape == other.shape
    return must_keep_caps(first, other) or has_same_capped_nodes


def record_to_follow(
    folders: Iterable[Path], experiment: Experiment, *, keep_caps: bool
) -> SizingRecord | None:
    """Return the sizing of the first run in `folders` that has caps, or None if none has.

    The record is prepared as the starting point of a run of `experiment`. Without `keep_caps`, it
    lacks the caps, so that the new run sizes its own nodes at the same multiple.
    """
    for folder in folders:
        history = History.read(folder / HISTORY_FILE)
        record = history.sizing
        if record.caps is None or record.caps.core_cap_cores == 0:  # A cap of 0 is no cap.
            continue

        factor = _requested_cap_factor(experiment, folder, record)
        caps = replace(record.caps, app_cap_cores=round(factor * record.caps.app_cap_cores, 4))
        changes = {
            "caps": caps if keep_caps else None,
            "calibrated_values": record.values_for_machine,
            "control_flood_slowdown": flood_slowdown(history),
            "is_compared": True,
        }
        return record.model_copy(update=changes | reference_settings(history))
    return None


def _requested_cap_factor(experiment: Experiment, folder: Path, record: SizingRecord) -> float:
    """Return 1.5 if the experiment asks for a multiple of 3, and the run in `folder` had 2."""
    # A simulated run must work without the clients for containers.
    from lab.sizing.corrections import Corrections  # noqa: PLC0415

    # The stored multiple was adapted to this machine, so the new one must be adapted as well.
    stored_experiment = json.loads((folder / EXPERIMENT_FILE).read_bytes())
    stored_multiple: float = stored_experiment["shape"]["cap_multiple"]
    adapted = Corrections(record.values_for_machine).apply(experiment)
    return adapted.shape.cap_multiple / stored_multiple


def _load_at_rest(experiment: Experiment) -> tuple[object, ...]:
    """Return the settings that decide what runs on the nodes before any fault.

    Faults, timing, the backlog, Kubernetes' settings and the rest of `shape` are not among them.
    """
    return (
        experiment.workload.model_copy(update={"backlog_s": 0}),
        experiment.components,
        experiment.consul,
        experiment.vault,
        experiment.neighbour,
        experiment.clusters,
        experiment.shape.runtime,
        experiment.shape.kubelet_housekeeping_s,
    )
