"""Defines and loads calibrations, which are the simulator's fitted costs with their origin.

The *costs* say how much CPU and time things take in the simulator, and are fitted to runs on
containers. Two calibrations come with the lab. If the user has made one with `lab calibrate --sim`,
it is in the cache, and replaces both.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from lab.core.errors import Command, Refused
from lab.experiments.experiment import Experiment
from lab.sim.chain.parameters import Costs
from lab.sim.fit.estimate import Estimate, costs_with

BUILTIN_CALIBRATION = Path(__file__).resolve().parents[1] / "chain" / "calibration.json"
PER_POD_CALIBRATION = BUILTIN_CALIBRATION.with_name("calibration-per-pod.json")
"""This one is for experiments in which each pod has its own Consul service. It is a separate file
so that stored experiments with a shared service keep their results."""
USER_CALIBRATION_FILE = "simulator-calibration.json"


@dataclass(frozen=True, slots=True)
class FittedRun:
    """Identifies a run by the name of its folder and the digest of its history."""

    name: str
    sha256: str


@dataclass(frozen=True, slots=True)
class SimulatorCalibration:
    """Holds the estimated costs, and what they came from. The fields are the keys of its file."""

    parameters: Mapping[str, Estimate]  # The keys are fields of `Costs`.
    runs: Sequence[FittedRun]
    made_with: Mapping[str, str]  # These are versions, such as {"numpy": "2.4.6"}.

    def costs(self) -> Costs:
        return costs_with(self.parameters)

    def includes_run(self, sha256: str) -> bool:
        return any(run.sha256 == sha256 for run in self.runs)

    def to_json(self) -> str:
        return json.dumps(asdict(self), indent=1) + "\n"


def current_calibration(
    cache: Path, experiment: Experiment | None = None
) -> tuple[SimulatorCalibration, Path]:
    """Return the user's calibration, or else the lab's for the experiment, together with its file.

    Raises:
        Refused: the file is not a calibration.
    """
    path = cache / USER_CALIBRATION_FILE
    if not path.exists():
        path = builtin_calibration_path(experiment)
    return load_calibration(path), path


def builtin_calibration_path(experiment: Experiment | None) -> Path:
    """Return the lab's calibration for an experiment. Without one, return the general one."""
    if experiment and experiment.workload.own_services:
        return PER_POD_CALIBRATION
    return BUILTIN_CALIBRATION


def load_calibration(path: Path) -> SimulatorCalibration:
    """Read a file that `SimulatorCalibration.to_json` wrote.

    Raises:
        Refused: the file is not a calibration.
    """
    try:
        stored = json.loads(path.read_text(encoding="utf-8"))
        parameters = {name: Estimate(**fields) for name, fields in stored["parameters"].items()}
        runs = [FittedRun(**fields) for fields in stored["runs"]]
        calibration = SimulatorCalibration(parameters, runs, stored["made_with"])
        calibration.costs()  # This raises a TypeError if a parameter is no field of `Costs`.
    except (OSError, ValueError, TypeError, KeyError) as error:
        what = f"read the simulator's calibration {path}"
        advice = "fit it again: " + Command("lab calibrate --sim RUN...")
        raise Refused(what, str(error), advice) from error
    return calibration
