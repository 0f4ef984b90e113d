"""Stores what a calibration has measured, once for each machine and workload. Runs only read it."""

import json

from pydantic import BaseModel, ConfigDict, PositiveFloat, PositiveInt, TypeAdapter, ValidationError

from lab.core import paths
from lab.core.files import write_atomically
from lab.experiments.experiment import Experiment
from lab.experiments.traits import calibration_key
from lab.sizing.corrections import reference

CACHE_FILE = "sizing.json"


class WorkloadUse(BaseModel):
    """Holds the steady CPU use of the nodes under one workload.

    Args:
        pods: the number of pods during the measurement.
        app_cores: the use of an app node.
        system_cores: the part of `app_cores` that kubelet, runtime and system services use.
        core_cores: the use of the core node.
        core_multiple: the lowest tested multiple of its use at which the core node was rarely throttled.
    """

    model_config = ConfigDict(frozen=True)

    pods: PositiveInt
    app_cores: PositiveFloat
    system_cores: float
    core_cores: PositiveFloat
    core_multiple: PositiveFloat


class Calibration(BaseModel):
    """Holds what was measured on one machine.

    Args:
        use: the nodes' use under the workload of `cascade`, with `shape_values`.
        shape_values: the values of the shape with which the kubelets starve on a full node, by field.
        system_cpu_share: the share of their normal CPU that kubelet and runtime then keep.
        line_cpu_s: the CPU time that the lab's sidecar needs to ship one line of a backlog.
        other_workloads: the nodes' use under each further workload, by its `calibration_key`.
    """

    model_config = ConfigDict(frozen=True)

    use: WorkloadUse
    shape_values: dict[str, float]
    system_cpu_share: float
    line_cpu_s: PositiveFloat
    other_workloads: dict[str, WorkloadUse] = {}

    def use_of(self, experiment: Experiment) -> WorkloadUse | None:
        """Return the use under the experiment's workload, or None if it has not been measured."""
        return self.use if has_reference_load(experiment) else self.other_workloads.get(calibration_key(experiment))

    def with_use_of(self, experiment: Experiment, use: WorkloadUse) -> "Calibration":
        """Return a copy that also has the use under the experiment's workload."""
        return self.model_copy(update={"other_workloads": {**self.other_workloads, calibration_key(experiment): use}})


def has_reference_load(experiment: Experiment) -> bool:
    """Return whether each pod of the experiment has the programs and the load of a pod of `cascade`."""
    own, usual = experiment.workload, reference().workload
    scaled = own.model_copy(update={"pods": usual.pods, "requests_per_s": round(own.requests_per_s * usual.pods / own.pods, 6)})
    return calibration_key(experiment.model_copy(update={"workload": scaled})) == calibration_key(reference())


def load_calibration(machine: str) -> Calibration | None:
    """Return the calibration of this machine, if it has one."""
    return _read_cache().get(machine)


def save_calibration(machine: str, calibration: Calibration) -> None:
    """Replace the calibration of this machine."""
    stored = {**_read_cache(), machine: calibration}
    paths.cache().mkdir(parents=True, exist_ok=True)
    write_atomically(paths.cache() / CACHE_FILE, json.dumps({key: value.model_dump() for key, value in stored.items()}, indent=1))


def _read_cache() -> dict[str, Calibration]:
    """Treat a missing or damaged cache as empty, because everything in it can be measured again."""
    try:
        return TypeAdapter(dict[str, Calibration]).validate_json((paths.cache() / CACHE_FILE).read_bytes())
    except (OSError, ValidationError):
        return {}
