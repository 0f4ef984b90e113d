"""Decides which runs of a study keep the caps of its first variant. Sizing their own nodes would cancel the change that they test."""

import json
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

from lab.checkers.speed import flood_slowdown, reference_settings
from lab.experiments.experiment import Experiment
from lab.history.history import HISTORY_FILE, History
from lab.history.sizing import SizingRecord
from lab.runner.folder import EXPERIMENT_FILE

LOAD_FIELDS = ("workload", "components", "consul", "vault", "neighbour", "clusters")
LOAD_FIELDS_OF_SHAPE = ("runtime", "kubelet_housekeeping_s")
"""These fields change what runs on the nodes. Faults, timing, Kubernetes' settings and the other fields of `shape` do not."""


def keeps_caps(first: Experiment, other: Experiment) -> bool:
    """Return whether `other` must keep the caps of `first`, because it changes the load, the shipper or the components."""
    first, other = (one.model_copy(update={"workload": one.workload.model_copy(update={"backlog_s": 0})}) for one in (first, other))
    pairs = [(first, other, LOAD_FIELDS), (first.shape, other.shape, LOAD_FIELDS_OF_SHAPE)]
    differs = any(getattr(one, name) != getattr(two, name) for one, two, names in pairs for name in names)
    return differs and first.shape.capped and other.shape.capped


def follows_first_run(first: Experiment, other: Experiment) -> bool:
    """Return whether a study sizes `other` from a run of `first`. Only a variant that changes just the nodes' shape is sized alone."""
    return keeps_caps(first, other) or (first.shape.capped and first.shape == other.shape)


def varies_backlog(experiments: Iterable[Experiment]) -> bool:
    """Return whether the experiments differ in the logs that their outage leaves. They must then all have the same caps."""
    return len({(experiment.workload.backlog_s, experiment.outage_s) for experiment in experiments}) > 1


def record_to_follow(folders: Iterable[Path], experiment: Experiment, *, keep_caps: bool) -> SizingRecord | None:
    """Return the record from which the experiment starts: that of the first of these runs that has caps, with that run's speed.

    Without `keep_caps`, the experiment sizes its own nodes at the same multiple. With it, another multiple scales the app nodes' cap.
    """
    from lab.sizing.corrections import Corrections  # noqa: PLC0415  # A simulated run needs no clients for containers.

    for folder in folders:
        history = History.read(folder / HISTORY_FILE)
        stored = history.sizing
        if not (stored.caps and stored.caps.core_cap_cores):
            continue
        values = stored.values_for_machine
        stored_multiple = json.loads((folder / EXPERIMENT_FILE).read_bytes())["shape"]["cap_multiple"]
        cap_factor = Corrections(values).apply(experiment).shape.cap_multiple / stored_multiple
        caps = replace(stored.caps, app_cap_cores=round(cap_factor * stored.caps.app_cap_cores, 4))
        changes = {
            "caps": caps if keep_caps else None,
            "calibrated_values": values,
            "control_flood_slowdown": flood_slowdown(history),
            "is_compared": True,
        }
        return stored.model_copy(update=changes | reference_settings(history))
    return None
