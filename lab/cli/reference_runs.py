"""Reads the runs on containers that serve as the simulator's reference.

`lab calibrate --sim` fits the simulator to such runs, and `lab sim compare` checks it against them.
"""

from pathlib import Path

from lab.core.errors import Command, Refused
from lab.experiments.experiment import Experiment
from lab.live.console import LabConsole
from lab.report.folder import read_and_judge
from lab.report.simulator.worlds import ComparedRun
from lab.runner.folder import EXPERIMENT_FILE

# These time limits of both commands are several times the duration on two cores.
READ_TIMEOUT_S = 300.0
SIMULATE_TIMEOUT_S = 3600.0


def read_conclusive_runs(folders: list[Path], console: LabConsole) -> dict[Path, ComparedRun]:
    """Read and judge the runs, and leave out those that prove nothing, each with a message.

    A run proves nothing if its verdict is unknown, or if it has a *doubt*: something other than the
    experiment could explain its result.

    Raises:
        Refused: a run is simulated, or no run is left.
    """
    runs = {}
    for folder in folders:
        history, verdict = read_and_judge(folder)
        if history.header.get("world") == "simulated":
            tried = f"use {folder} as a run on containers"
            raise Refused(tried, "it is a simulated run", "choose runs on containers")

        if verdict.verdict == "unknown":
            console.text(f"left out {folder}, because its verdict is unknown: {verdict.reasons[0]}")
        elif verdict.doubts:
            console.text(f"left out {folder}, because it has a doubt: {verdict.reasons[0]}")
        else:
            runs[folder] = ComparedRun(history, verdict)

    if not runs:
        cause = "the verdict of every run is unknown or has a doubt"
        raise Refused("use the runs", cause, "repeat the runs: " + Command("lab run cascade"))
    return runs


def read_experiment_without_seed(folder: Path) -> Experiment:
    """Return the experiment of a run with the seed 0, so that repeated runs compare as equal.

    Raises:
        Refused: the experiment's file is missing or damaged.
    """
    file = folder / EXPERIMENT_FILE
    tried = f"read the experiment {file}"
    if not file.is_file():
        raise Refused(tried, "no such file", "choose the folder of a run")

    try:
        experiment = Experiment.model_validate_json(file.read_text(encoding="utf-8"))
    except (OSError, ValueError) as error:
        raise Refused(tried, str(error), "restore the file, or leave out this run") from error
    return experiment.model_copy(update={"seed": 0, "adaptable": []})
