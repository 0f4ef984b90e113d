"""Changes an experiment for a machine that is too slow or too fast for it.

A correction is found once for a machine and workload, and then stored, so that all later runs there have the same conditions.
"""

import functools
import json
from collections.abc import Mapping

from pydantic import BaseModel, ConfigDict, TypeAdapter, ValidationError

from lab.checkers.trust import SYSTEM_CPU_SHARE_MAX
from lab.core import paths
from lab.core.files import write_atomically
from lab.experiments.experiment import Experiment, Shape
from lab.experiments.load import load_experiment
from lab.experiments.traits import calibration_key

CACHE_FILE = "sizing.json"
PODS, REQUESTS, WATCHES = "workload.pods", "workload.requests_per_s", "workload.watches"
CAP_PERIOD, HOUSEKEEPING, CORE_CAP = "shape.cap_period_s", "shape.kubelet_housekeeping_s", "shape.core_cap_cores"
MULTIPLE = "shape.cap_multiple"
MULTIPLE_SHARE_MIN = 0.7
"""A slow machine gets at least this share of the multiple of `cascade`. With less, the backlog can outlast the run."""
STARVATION_STEPS = ((HOUSEKEEPING, 2.0), (HOUSEKEEPING, 1.0), (CAP_PERIOD, 1.0))
"""These are tried in order while kubelet and runtime keep too much CPU on a full node. More frequent housekeeping gives the kubelet the
periodic work of a node with more pods. The kernel favours the kubelet once in each period, and allows periods of at most 1 s."""


class Corrections(BaseModel):
    """Holds the new values by field, such as `shape.cap_period_s`, and a sentence for each change.

    `starvation_checked` says that no further `STARVATION_STEPS` are to be tried.
    `system_cpu_share` is what kubelet and runtime keep on a full node with the corrected shape of `cascade`, once a run has measured it.
    `use_ratios` has the use of an app node and of the core node in the latest run, as multiples of `lab.sizing.fit.reference_use`.
    """

    model_config = ConfigDict(frozen=True)

    values: dict[str, int | float] = {}
    reasons: tuple[str, ...] = ()
    starvation_checked: bool = False
    system_cpu_share: float | None = None
    use_ratios: tuple[float, float] | None = None

    def apply(self, experiment: Experiment) -> Experiment:
        """Return the experiment with those values that the lab may change in it."""
        for path, value in [item for item in self.values.items() if may_correct(experiment, item[0])]:
            group, field = path.split(".")
            experiment = experiment.model_copy(update={group: getattr(experiment, group).model_copy(update={field: value})})
        return experiment

    def extended(self, values: Mapping[str, float], reason: str) -> "Corrections":
        """Return a copy with one more change."""
        return self.model_copy(update={"values": {**self.values, **values}, "reasons": (*self.reasons, reason)})


@functools.cache
def reference_shape() -> Shape:
    """Return the shape of `cascade`, for which the corrections are made."""
    return load_experiment("cascade").shape


def has_reference_shape(experiment: Experiment) -> bool:
    """Return whether the experiment has the shape of `cascade`, and gets all of its corrections."""
    return experiment.shape == reference_shape() and all(may_correct(experiment, path) for path, _ in STARVATION_STEPS)


def may_correct(experiment: Experiment, path: str) -> bool:
    """Return whether the lab may change this field.

    Only pinned nodes starve their kubelets by weight. A value from `--set`, or a shape that differs from `cascade`, is what the user tests.
    """
    group, field = path.split(".")
    if not (experiment.shape.adapt and experiment.shape.pinned) or path in experiment.user_set:
        return False
    if group == "shape":
        return bool(getattr(experiment.shape, field) == getattr(reference_shape(), field))
    return PODS not in experiment.user_set and all(fault.name != "churn-pods" for fault in experiment.faults)


def may_lower_pods(experiment: Experiment) -> bool:
    """Return whether the lab may run fewer pods. A multiple above that of `cascade` keeps them, so that it stays comparable."""
    return may_correct(experiment, PODS) and experiment.shape.cap_multiple <= reference_shape().cap_multiple


def multiple_min(experiment: Experiment) -> float:
    """Return the lowest multiple that the experiment may get on a machine with too few cores."""
    asked = experiment.shape.cap_multiple
    return round(MULTIPLE_SHARE_MIN * asked, 2) if may_correct(experiment, MULTIPLE) else asked


def core_cores_min(experiment: Experiment) -> float:
    """Return the lowest cap of the core node. On a fast CPU a minimum makes blocking queries too cheap, so the lab drops it if it may."""
    return 0.0 if may_correct(experiment, CORE_CAP) else experiment.shape.core_cap_cores


def load_corrections(machine: str, experiment: Experiment) -> Corrections:
    """Return what was stored for this machine and the experiment's workload."""
    return _read_cache().get(_cache_key(machine, experiment), Corrections())


def save_corrections(machine: str, experiment: Experiment, corrections: Corrections) -> None:
    """Store the corrections for later runs of the experiment's workload on this machine."""
    stored = {**_read_cache(), _cache_key(machine, experiment): corrections}
    paths.cache().mkdir(parents=True, exist_ok=True)
    write_atomically(paths.cache() / CACHE_FILE, json.dumps({key: value.model_dump() for key, value in stored.items()}, indent=1))


def forget_corrections() -> None:
    """Make the next runs find their corrections again."""
    (paths.cache() / CACHE_FILE).unlink(missing_ok=True)


def _cache_key(machine: str, experiment: Experiment) -> str:
    """Include the share that the corrections aim at, because those for a higher one do not starve the kubelets enough."""
    return f"{machine} {calibration_key(experiment)} share={SYSTEM_CPU_SHARE_MAX:g}"


def _read_cache() -> dict[str, Corrections]:
    """Treat a missing or damaged cache as empty, because everything in it can be measured again."""
    try:
        return TypeAdapter(dict[str, Corrections]).validate_json((paths.cache() / CACHE_FILE).read_bytes())
    except (OSError, ValidationError):
        return {}
