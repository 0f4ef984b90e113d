"""Decides when a run takes its nodes' CPU caps from the run that it is compared with.

A node's *cap* is the most CPU that it may use. A run normally sizes its own caps, as a *multiple*
of the nodes' use at rest. If a variant changes that use, its own caps would cancel the very change
that it tests, so it keeps the caps of the first run. A run *follows* another if it takes either the
caps or the multiple from there. docs/developing/sizing.md has the full rules.
"""

import json
from collections.abc import Iterable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from lab.checkers.speed import flood_slowdown, reference_settings
from lab.experiments.experiment import Experiment
from lab.history.history import HISTORY_FILE, History
from lab.history.sizing import SizingRecord
from lab.runner.folder import EXPERIMENT_FILE

RunsToFollow = Sequence[Path] | None
"""The folders of the runs that a run may follow, best first, or one of the next two constants."""
FOLLOW_NO_RUN: Final = None
"""The run sizes its own nodes."""
FOLLOW_SIZING_RUN: Final = ()
"""The run follows an extra run without faults, which only sizes the nodes for the usual load."""


def must_keep_caps(first: Experiment, other: Experiment) -> bool:
    """Return whether `other` must keep the caps of `first`, because its load at rest differs."""
    are_both_capped = first.shape.capped and other.shape.capped
    return are_both_capped and _load_at_rest(first) != _load_at_rest(other)


def follows_first_run(first: Experiment, other: Experiment) -> bool:
    """Return whether a study sizes `other` from a run of `first`, by its caps or its multiple.

    With caps, that is always so, unless `other` has the same load at rest on different nodes.
    """
    has_same_capped_nodes = first.shape.capped and first.shape == other.shape
    return must_keep_caps(first, other) or has_same_capped_nodes


def varies_backlog(experiments: Iterable[Experiment]) -> bool:
    """Return whether the outages leave different amounts of logs. All runs then need equal caps."""
    backlogs = {(experiment.workload.backlog_s, experiment.outage_s) for experiment in experiments}
    return len(backlogs) > 1


def record_to_follow(
    folders: Iterable[Path], experiment: Experiment, *, keep_caps: bool
) -> SizingRecord | None:
    """Return the record from which the experiment's nodes are sized, or None if no run has caps.

    The record has the sizing and the speed of the first run in `folders` that has caps. Without
    `keep_caps`, the experiment sizes its own nodes, at the same multiple.
    """
    # A simulated run must work without the clients for containers.
    from lab.sizing.corrections import Corrections  # noqa: PLC0415

    for folder in folders:
        history = History.read(folder / HISTORY_FILE)
        record = history.sizing
        if not (record.caps and record.caps.core_cap_cores):  # A cap of 0 is no cap.
            continue

        # If the experiment asks for another multiple, the app nodes' cap is scaled to match. The
        # stored multiple was corrected for this machine, so the new one is corrected as well.
        stored_experiment = json.loads((folder / EXPERIMENT_FILE).read_bytes())
        corrected = Corrections(record.values_for_machine).apply(experiment)
        factor = corrected.shape.cap_multiple / stored_experiment["shape"]["cap_multiple"]
        caps = replace(record.caps, app_cap_cores=round(factor * record.caps.app_cap_cores, 4))

        changes = {
            "caps": caps if keep_caps else None,
            "calibrated_values": record.values_for_machine,
            "control_flood_slowdown": flood_slowdown(history),
            "is_compared": True,
        }
        return record.model_copy(update=changes | reference_settings(history))
    return None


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
