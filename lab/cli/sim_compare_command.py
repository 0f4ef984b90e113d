"""Defines `lab sim compare`, which shows how well the simulator matches runs on containers.

The command simulates the experiment of these runs with many seeds, and `lab.report.simulator`
compares the two groups of runs. `sim_commands.py` registers the command.
"""

import shlex
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from lab.backends.parallel import run_on_all_cores
from lab.backends.simulator import ensure_compiled, history_sha256
from lab.checkers.judge import judge
from lab.cli.output import path_option, write_output
from lab.cli.reference_runs import (
    READ_TIMEOUT_S,
    SIMULATE_TIMEOUT_S,
    read_conclusive_runs,
    read_experiment_without_seed,
)
from lab.core import paths, screen
from lab.core.errors import Refused
from lab.core.requests import parse_requests
from lab.experiments.experiment import Experiment
from lab.history.history import History
from lab.live.console import LabConsole, terminal
from lab.report.simulator import worlds
from lab.sim.chain.parameters import Costs
from lab.sim.chain.world import simulate
from lab.sim.fit.store import SimulatorCalibration, current_calibration

RunsArgument = Annotated[
    list[Path],
    typer.Argument(
        metavar="RUN",
        help="folders of runs on containers, all of the same experiment",
        show_default=False,
    ),
]
SeedsOption = Annotated[int, typer.Option(min=2, max=200, help="number of simulated runs")]
OutOption = Annotated[
    Path | None, path_option("also write the comparison as an HTML page with plots")
]


def compare_worlds(runs: RunsArgument, seeds: SeedsOption = 20, out: OutOption = None) -> None:
    """Compare the simulator with runs on containers.

    Compares when links fire, their peaks and several series, with all differences. For a fair test
    use runs that were not part of the calibration; others are reported.
    """
    console = terminal()
    with console.step("Reading the runs", READ_TIMEOUT_S):
        experiment = read_experiment_without_seed(runs[0])
        calibration, calibration_file = current_calibration(paths.cache(), experiment)
        _refuse_other_experiments(runs, experiment)
        real_runs = read_conclusive_runs(runs, console)
    folders = list(real_runs)

    simulated_runs = _simulate_seeds(experiment, calibration, seeds, console)
    comparison = worlds.compare_lab_with_simulator(list(real_runs.values()), simulated_runs)
    notes = _describe_inputs(folders, calibration, calibration_file, seeds)

    if console.verbose:
        console.line(*notes, *worlds.format_comparison(comparison))
    else:
        console.text(worlds.summarize_comparison(comparison), *notes, hang=0)
        console.line("", *screen.table(worlds.key_rows(comparison), "  ", console.columns), "")

    if out is not None:
        write_output(out, worlds.render_page(comparison, notes))
        console.line(f"page: {out}")
    fit_command = f"lab calibrate --sim {shlex.join(map(str, folders))}"
    console.next_steps((fit_command, "fit the simulator to these runs"))


def _refuse_other_experiments(folders: list[Path], experiment: Experiment) -> None:
    for folder in folders:
        if read_experiment_without_seed(folder) != experiment:
            raise Refused(
                f"compare {folders[0]} and {folder}",
                "they ran different experiments",
                "compare only runs of the same experiment",
            )


def _simulate_seeds(
    experiment: Experiment, calibration: SimulatorCalibration, seeds: int, console: LabConsole
) -> list[worlds.ComparedRun]:
    ensure_compiled(console)
    jobs = {}
    for seed in range(seeds):
        seeded = experiment.model_copy(update={"seed": seed})
        jobs[seed] = partial(_simulate_and_judge, seeded, calibration.costs())

    title = f"Simulating {experiment.name} with {seeds} seeds"
    runs = run_on_all_cores(jobs, console, title, SIMULATE_TIMEOUT_S, "fewer seeds: --seeds 5")
    return list(runs.values())


def _simulate_and_judge(experiment: Experiment, costs: Costs) -> worlds.ComparedRun:
    outcome = simulate(experiment, costs)
    history = History(outcome.events)
    verdict = judge(history, parse_requests(outcome.requests))
    return worlds.ComparedRun(history, verdict)


def _describe_inputs(
    folders: list[Path], calibration: SimulatorCalibration, calibration_file: Path, seeds: int
) -> list[str]:
    """Say what is compared, and whether the simulator was fitted to any of these runs."""
    names = ", ".join(folder.resolve().name for folder in folders)
    sources = (
        f"Lab: {len(folders)} runs on containers ({names}). Simulator: {seeds} seeds, "
        f"parameters of {calibration_file.name} fitted to {len(calibration.runs)} runs."
    )
    times = "Times are in seconds after the steady phase, when the outage starts."

    fitted = [folder for folder in folders if calibration.includes_run(history_sha256(folder))]
    if fitted:
        fitted_names = ", ".join(folder.resolve().name for folder in fitted)
        fairness = f"NOT an independent test: the simulator was fitted to {fitted_names}."
    else:
        fairness = "Independent test: the simulator was not fitted to these runs."
    return [sources, times, fairness]
