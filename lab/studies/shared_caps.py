"""Decides which runs of a study keep the caps of its first variant. Sizing their own nodes would cancel the change that they test."""

import json
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

from lab.experiments.experiment import Experiment
from lab.runner.folder import EXPERIMENT_FILE
from lab.sizing.adaptation import Adaptation

LOAD_FIELDS = ("workload", "components", "consul", "vault", "neighbour", "clusters")
LOAD_FIELDS_OF_SHAPE = ("runtime", "kubelet_housekeeping_s")
"""These fields change what runs on the nodes. Faults, timing, Kubernetes' settings and the other fields of `shape` do not."""
STEADY_PHASE_ONLY = (
    *("faults=[]", "remedies=[]", "limits=[]", "expected={verdict: held}"),
    *("outage_s=0", "flood_s=0", "recovery_s=0", "metastable_after_s=0", "workload.backlog_s=0"),
)
"""With these changes, a run only sizes its nodes."""


def keeps_caps(first: Experiment, other: Experiment) -> bool:
    """Return whether `other` must keep the caps of `first`, because it changes the load, the shipper or the components."""
    first, other = (one.model_copy(update={"workload": one.workload.model_copy(update={"backlog_s": 0})}) for one in (first, other))
    pairs = [(first, other, LOAD_FIELDS), (first.shape, other.shape, LOAD_FIELDS_OF_SHAPE)]
    differs = any(getattr(one, name) != getattr(two, name) for one, two, names in pairs for name in names)
    return differs and first.shape.capped and other.shape.capped


def shares_caps(first: Experiment, other: Experiment) -> bool:
    """Return whether a study gives `other` the caps of `first`. Only a variant that changes just the nodes' shape needs its own."""
    return keeps_caps(first, other) or (first.shape.capped and first.shape == other.shape)


def adaptation_from(folders: Iterable[Path], experiment: Experiment) -> Adaptation | None:
    """Return the corrections and caps of the first of these runs that has caps. Another multiple in the experiment scales the cap."""
    for folder in folders:
        if (stored := Adaptation.of_run(folder)) and stored.caps:
            stored_multiple = json.loads((folder / EXPERIMENT_FILE).read_bytes())["shape"]["cap_multiple"]
            cap_cores = round(stored.caps.app_cap_cores * stored.corrections.apply(experiment).shape.cap_multiple / stored_multiple, 4)
            return replace(stored, caps=replace(stored.caps, app_cap_cores=cap_cores))
    return None
