"""`lab calibrate` measures this machine, or with `--sim` fits the simulator to real runs; `lab sim compare` checks that fit."""

import shlex
from functools import partial
from importlib.metadata import version
from importlib.util import find_spec
from pathlib import Path
from typing import Annotated

import typer

from lab.backends.parallel import run_on_all_cores
from lab.backends.simulator import ensure_compiled, history_sha256
from lab.checkers.judge import judge
from lab.cli.help import ABORT_EXIT_CODES, register_command
from lab.cli.output import path_option, write_output
from lab.core import paths, screen
from lab.core.errors import Refused
from lab.core.requests import parse_requests
from lab.experiments.experiment import Experiment
from lab.experiments.load import load_experiment
from lab.history.history import HISTORY_FILE, History
from lab.live.console import LabConsole, terminal
from lab.report.folder import read_and_judge
from lab.report.simulator import worlds
from lab.report.simulator.worlds import render_page
from lab.runner.folder import EXPERIMENT_FILE
from lab.sim.chain.parameters import Costs
from lab.sim.chain.world import simulate
from lab.sim.fit.by_simulation import fit_dynamics
from lab.sim.fit.equations import Estimate, fit_costs
from lab.sim.fit.observed import read_observations
from lab.sim.fit.store import USER_CALIBRATION_FILE, Calibration, FittedRun, current_calibration

READ_TIMEOUT_S, SOLVE_TIMEOUT_S, SIMULATE_TIMEOUT_S = 300.0, 120.0, 3600.0
"""These time limits are several times the duration on two cores."""


@register_command(
    "lab calibrate",
    "lab calibrate --pods 20",
    "lab calibrate --sim runs/20260101T120000Z-cascade runs/20260101T130000Z-baseline",
    exits=ABORT_EXIT_CODES,
    see=("lab up", "lab run", "lab sim compare"),
    verbose=True,
)
def calibrate(
    runs: Annotated[
        list[Path] | None, typer.Argument(metavar="RUN", help="with --sim: folders of runs on containers", show_default=False)
    ] = None,
    sim: Annotated[bool, typer.Option("--sim", help="fit the simulator's parameters to runs")] = False,
    out: Annotated[Path | None, path_option("with --sim: file for the result; default: the lab's cache")] = None,
    seeds: Annotated[int, typer.Option(min=2, max=64, help="with --sim: simulated runs per step")] = 6,
    pods: Annotated[int, typer.Option(help="workload pods")] = 10,
    requests_per_s: Annotated[float, typer.Option(help="steady requests per second")] = 4,
) -> None:
    """Measure this machine, to adapt the experiments to it.

    A run measures the cost of a log line if the stored value is missing or does not fit. This command always measures it,
    in about 3 minutes. With --pods or --requests-per-s, it then shows the nodes' CPU use under that load. With --sim, fit the
    simulator's parameters to stored runs instead, and store them with their uncertainty.
    """
    if sim:
        _fit_simulator(runs or [], out or paths.cache() / USER_CALIBRATION_FILE, seeds)
    elif runs or out:
        raise Refused("calibrate", "RUN and --out only work with --sim", "lab calibrate --sim RUN..., or lab calibrate without arguments")
    else:
        _calibrate_machine(pods, requests_per_s)


def _calibrate_machine(pods: int, requests_per_s: float) -> None:
    """Replace the calibration of this machine, and print the use under this workload and the corrections of `cascade`."""
    from lab.backends.kind import calibration  # noqa: PLC0415
    from lab.sizing.corrections import Corrections, can_calibrate, reference  # noqa: PLC0415
    from lab.sizing.fit import values_for_line_cost  # noqa: PLC0415

    load = [f"workload.pods={pods}", f"workload.requests_per_s={requests_per_s}"]
    is_usual_load, console = can_calibrate(load_experiment("cascade", load)), terminal()
    measured = calibration.calibrate(console)
    use = measured.use if is_usual_load else calibration.measure_use(console, load)
    console.text(
        f"An app node uses {use.app_cores:.3f} cores without faults, and the core node {use.core_cores:.3f} "
        f"({pods} pods, {requests_per_s:.3g} requests/s).",
        *(f"In cascade, {reason}." for reason in Corrections(values_for_line_cost(measured)).describe(reference())),
    )
    console.next_steps(("lab run cascade --stop-early", "cause the collapse"))


def read_experiment_without_seed(folder: Path) -> Experiment:
    """Return the experiment of a run without its seed, for comparing runs of the same experiment.

    Raises:
        Refused: the file is missing.
    """
    path = folder / EXPERIMENT_FILE
    if not path.is_file():
        raise Refused(f"read the experiment {path}", "no such file", "choose the folder of a run")
    try:
        return Experiment.model_validate_json(path.read_text(encoding="utf-8")).model_copy(update={"seed": 0})
    except (OSError, ValueError) as error:
        raise Refused(f"read the experiment {path}", str(error), "restore the file, or leave out this run") from error


def _fit_simulator(folders: list[Path], out: Path, seeds: int) -> None:
    if not folders:
        raise Refused("fit the simulator", "no runs given", "lab calibrate --sim runs/A runs/B")
    if not find_spec("scipy"):
        raise Refused("fit the simulator", "SciPy is not installed", paths.package_install_command("--group fit", "scipy"))
    console = terminal()
    with console.step("Reading the runs", READ_TIMEOUT_S):
        folders = list(_conclusive_runs(console, folders))
        sources = [FittedRun(folder.resolve().name, history_sha256(folder)) for folder in folders]
        seen = [read_observations(folder) for folder in folders]
    with console.step("Solving the equations of CPU, renewals and latencies", SOLVE_TIMEOUT_S):
        estimates = fit_costs(seen)
    estimates |= _fit_dynamics(console, folders, estimates, seeds)
    made = {name: version(name) for name in ("cascade-lab", "scipy", "numpy", "numba")}
    write_output(out, Calibration(estimates, sources, made).to_json())
    rows = [("parameter", "value", "95 % interval", "based on")]
    for name, estimate in sorted(estimates.items()):
        how = f"{estimate.n:,} observations" if estimate.seen else "mostly its default: little evidence"
        rows.append((name, f"{estimate.value:.4g}", f"{estimate.low:.4g} .. {estimate.high:.4g}", how))
    table = screen.table(rows, "", console.columns)
    console.line(*(table if console.verbose else screen.first_lines(table, screen.LINES - 2)))
    console.line(f"saved in {out}; simulated runs now use it" if out.name == USER_CALIBRATION_FILE else f"saved in {out}")


def _fit_dynamics(console: LabConsole, folders: list[Path], estimates: dict[str, Estimate], seeds: int) -> dict[str, Estimate]:
    """Fit the parameters that need simulations, using the runs with a fault."""
    ensure_compiled(console)
    with_faults = [(folder, experiment) for folder in folders if (experiment := read_experiment_without_seed(folder)).faults]
    if not with_faults:
        console.text("no run has a fault, so the cost of replacements and the waiting time of agents keep their defaults")
        return {}
    first = with_faults[0][1]
    alike = [folder for folder, experiment in with_faults if experiment == first]
    with console.step(f"Simulating {first.name} until it matches {len(alike)} runs", SIMULATE_TIMEOUT_S) as step:
        real = [History.read(folder / HISTORY_FILE) for folder in alike]
        return fit_dynamics(real, first, estimates, range(seeds), step.set_detail)


def compare_worlds(
    runs: Annotated[
        list[Path], typer.Argument(metavar="RUN", help="folders of runs on containers, all of the same experiment", show_default=False)
    ],
    seeds: Annotated[int, typer.Option(min=2, max=200, help="number of simulated runs")] = 20,
    out: Annotated[Path | None, path_option("also write the comparison as an HTML page with plots")] = None,
) -> None:
    """Compare the simulator with runs on containers.

    Compares when links fire, their peaks and several series, with all differences. For a fair test use runs that were not part of the
    calibration; others are reported.
    """
    console = terminal()
    with console.step("Reading the runs", READ_TIMEOUT_S):
        experiment = read_experiment_without_seed(runs[0])
        calibration, place = current_calibration(paths.cache(), experiment)
        if other := next((folder for folder in runs if read_experiment_without_seed(folder) != experiment), None):
            raise Refused(f"compare {runs[0]} and {other}", "they ran different experiments", "compare only runs of the same experiment")
        conclusive = _conclusive_runs(console, runs)
        runs, lab = list(conclusive), list(conclusive.values())
    ensure_compiled(console)
    jobs = {seed: partial(_simulate_and_judge, experiment.model_copy(update={"seed": seed}), calibration.costs()) for seed in range(seeds)}
    sim = run_on_all_cores(jobs, console, f"Simulating {experiment.name} with {seeds} seeds", SIMULATE_TIMEOUT_S, "fewer seeds: --seeds 5")
    comparison = worlds.compare_lab_with_simulator(lab, list(sim.values()))
    facts = _describe_comparison_inputs(runs, calibration, place, seeds)
    if console.verbose:
        console.line(*facts, *worlds.format_comparison(comparison))
    else:
        console.text(worlds.summarize_comparison(comparison), *facts, hang=0)
        console.line("", *screen.table(worlds.key_rows(comparison), "  ", console.columns), "")
    if out is not None:
        write_output(out, render_page(comparison, facts))
        console.line(f"page: {out}")
    console.next_steps(("lab calibrate --sim " + shlex.join(map(str, runs)), "fit the simulator to these runs"))


def _conclusive_runs(console: LabConsole, folders: list[Path]) -> dict[Path, worlds.ComparedRun]:
    """Read runs on containers, and leave out those whose verdict is unknown.

    Raises:
        Refused: a run is simulated, or no run is left.
    """
    runs = {}
    for folder in folders:
        run = _read_container_run(folder)
        if run.verdict.verdict == "unknown":
            console.text(f"left out {folder}, because its verdict is unknown: {run.verdict.reasons[0]}")
        elif run.verdict.doubts:
            console.text(f"left out {folder}, because it has a doubt: {run.verdict.reasons[0]}")
        else:
            runs[folder] = run
    if not runs:
        raise Refused("use the runs", "the verdict of every run is unknown or has a doubt", "repeat the runs: lab run cascade")
    return runs


def _read_container_run(folder: Path) -> worlds.ComparedRun:
    history, verdict = read_and_judge(folder)
    if history.header.get("world") == "simulated":
        raise Refused(f"use {folder} as a run on containers", "it is a simulated run", "choose runs on containers")
    return worlds.ComparedRun(history, verdict)


def _simulate_and_judge(experiment: Experiment, costs: Costs) -> worlds.ComparedRun:
    outcome = simulate(experiment, costs)
    history = History(outcome.events)
    return worlds.ComparedRun(history, judge(history, parse_requests(outcome.requests)))


def _describe_comparison_inputs(runs: list[Path], calibration: Calibration, place: Path, seeds: int) -> list[str]:
    seen = [folder.resolve().name for folder in runs if calibration.includes_run(history_sha256(folder))]
    fitted = f"NOT an independent test: the simulator was fitted to {', '.join(seen)}."
    return [
        (
            f"Lab: {len(runs)} runs on containers ({', '.join(folder.resolve().name for folder in runs)}). "
            f"Simulator: {seeds} seeds, parameters of {place.name} fitted to {len(calibration.runs)} runs."
        ),
        "Times are in seconds after the steady phase, when the outage starts.",
        fitted if seen else "Independent test: the simulator was not fitted to these runs.",
    ]
