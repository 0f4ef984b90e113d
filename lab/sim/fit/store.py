"""Loads and stores fitted parameters: those that come with the lab, and those fitted on this machine."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from lab.core.errors import Refused
from lab.experiments.experiment import Experiment
from lab.sim.chain.parameters import Costs
from lab.sim.fit.equations import Estimate

BUILTIN_CALIBRATION = Path(__file__).resolve().parents[1] / "chain" / "calibration.json"
PER_POD_CALIBRATION = BUILTIN_CALIBRATION.with_name("calibration-per-pod.json")
"""Experiments with a service per pod have their own calibration. The first one stays as it is, so that stored experiments keep their
results."""
USER_CALIBRATION_FILE = "simulator-calibration.json"
"""The user's own calibration has this name in the cache."""


@dataclass(frozen=True, slots=True)
class FittedRun:
    """Identifies a run that went into the fit, by the name of its folder and the digest of its history."""

    name: str
    sha256: str


@dataclass(frozen=True, slots=True)
class Calibration:
    """Holds the fitted parameters and their origin.

    Args:
        parameters: by name.
        runs: that went into the fit.
        made_with: versions of what it was made with.
    """

    parameters: Mapping[str, Estimate]
    runs: Sequence[FittedRun]
    made_with: Mapping[str, str]

    def costs(self) -> Costs:
        """Return the simulator's costs, with the fitted values."""
        return Costs(**{name: estimate.value for name, estimate in self.parameters.items()})  # type: ignore[arg-type]

    def includes_run(self, sha256: str) -> bool:
        """Return whether a run with this history went into the fit."""
        return any(run.sha256 == sha256 for run in self.runs)

    def to_json(self) -> str:
        """Return the text to store."""
        return json.dumps(asdict(self), indent=1) + "\n"


def load_calibration(path: Path) -> Calibration:
    """Read what `to_json` wrote.

    Raises:
        Refused: the file is not a calibration.
    """
    try:
        raw = json.loads(path.read_text(encoding="utf-8"))
        parameters = {name: Estimate(**fields) for name, fields in raw["parameters"].items()}
        calibration = Calibration(parameters, [FittedRun(**run) for run in raw["runs"]], raw["made_with"])
        calibration.costs()
    except (OSError, ValueError, TypeError, KeyError) as error:
        raise Refused(f"read the simulator's calibration {path}", str(error), "fit it again: lab calibrate --sim RUN...") from error
    return calibration


def builtin_calibration_path(experiment: Experiment | None) -> Path:
    """Return the calibration that comes with the lab for this experiment, or for the gossip pool alone."""
    return PER_POD_CALIBRATION if experiment and experiment.workload.own_services else BUILTIN_CALIBRATION


def current_calibration(cache: Path, experiment: Experiment | None = None) -> tuple[Calibration, Path]:
    """Return the calibration fitted on this machine, or else the one that comes with the lab for the experiment, and its path.

    Raises:
        Refused: the file exists but is not a calibration.
    """
    path = cache / USER_CALIBRATION_FILE if (cache / USER_CALIBRATION_FILE).exists() else builtin_calibration_path(experiment)
    return load_calibration(path), path
