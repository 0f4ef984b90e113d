"""Defines `lab calibrate`, which adapts the experiments or the simulator to measurements.

Without `--sim`, the command measures what a log line costs on this machine; `lab.sizing` derives
the *corrections* from that, which are the amounts that a run adapts to the machine. With `--sim`,
it fits the simulator's parameters to stored runs on containers; see `lab.sim.fit`.
"""

from importlib.metadata import version
from importlib.util import find_spec
from pathlib import Path
from typing import Annotated

import typer

from lab.cli.help import ABORT_EXIT_CODES, flag, register_command
from lab.cli.output import path_option, write_output
from lab.cli.reference_runs import (
    READ_TIMEOUT_S,
    SIMULATE_TIMEOUT_S,
    read_conclusive_runs,
    read_experiment_without_seed,
)
from lab.core import paths, screen
from lab.core.errors import Command, Refused
from lab.experiments.load import load_experiment
from lab.history.history import HISTORY_FILE, History
from lab.live.console import LabConsole, terminal
from lab.sim.fit.equations import fit_costs
from lab.sim.fit.estimate import Estimate
from lab.sim.fit.observed import read_observations
from lab.sim.fit.store import USER_CALIBRATION_FILE, FittedRun, SimulatorCalibration

SOLVE_TIMEOUT_S = 120.0
"""This time limit is several times the duration on two cores."""

RunsArgument = Annotated[
    list[Path] | None,
    typer.Argument(
        metavar="RUN", help="with --sim: folders of runs on containers", show_default=False
    ),
]
SimOption = Annotated[bool, flag("--sim", "fit the simulator's parameters to runs")]
OutOption = Annotated[
    Path | None, path_option("with --sim: file for the result; default: the lab's cache")
]
SeedsOption = Annotated[
    int, typer.Option(min=2, max=64, help="with --sim: simulated runs per step")
]


@register_command(
    "lab calibrate",
    "lab calibrate --pods 20",
    "lab calibrate --sim runs/20260101T120000Z-cascade runs/20260101T130000Z-baseline",
    exits=ABORT_EXIT_CODES,
    see=("lab up", "lab run", "lab sim compare"),
    verbose=True,
)
def calibrate(
    runs: RunsArgument = None,
    sim: SimOption = False,
    out: OutOption = None,
    seeds: SeedsOption = 6,
    pods: Annotated[int, typer.Option(help="workload pods")] = 10,
    requests_per_s: Annotated[float, typer.Option(help="steady requests per second")] = 4,
) -> None:
    """Measure this machine, to adapt the experiments to it.

    A run measures the cost of a log line if the stored value is missing or does not fit. This
    command always measures it, in about 3 minutes. With --pods or --requests-per-s, it then shows
    the nodes' CPU use under that load. With --sim, fit the simulator's parameters to stored runs
    instead, and store them with their uncertainty.
    """
    if sim:
        _fit_simulator(runs or [], out or paths.cache() / USER_CALIBRATION_FILE, seeds)
    elif runs or out:
        advice = Command("lab calibrate --sim RUN...") + ", or leave the arguments out"
        raise Refused("calibrate", "RUN and --out only work with --sim", advice)
    else:
        _calibrate_machine(pods, requests_per_s)


def _calibrate_machine(pods: int, requests_per_s: float) -> None:
    """Replace this machine's calibration, and print the nodes' CPU use and the corrections."""
    from lab.backends.kind import calibration  # noqa: PLC0415
    from lab.sizing.corrections import Corrections, can_calibrate, reference_experiment  # noqa: PLC0415
    from lab.sizing.machine_values import backlog_and_consul_values  # noqa: PLC0415

    load_settings = [f"workload.pods={pods}", f"workload.requests_per_s={requests_per_s}"]
    is_usual_load = can_calibrate(load_experiment("cascade", load_settings))

    # The calibration runs under the usual load, so any other load needs a second measurement.
    console = terminal()
    measured = calibration.calibrate(console)
    use = measured.use if is_usual_load else calibration.measure_use(console, load_settings)

    cascade = reference_experiment()
    values = backlog_and_consul_values(measured, cascade.workload.drain_s)
    corrections = Corrections(values).describe(cascade)
    console.text(
        f"An app node uses {use.app_cores:.3f} cores without faults, and the core node "
        f"{use.core_cores:.3f} ({pods} pods, {requests_per_s:.3g} requests/s)."
    )
    for correction in corrections:
        console.text(f"In cascade, {correction}.")
    console.next_steps(("lab run cascade --stop-early", "cause the collapse"))


def _fit_simulator(folders: list[Path], out: Path, seeds: int) -> None:
    """Fit the simulator's parameters to the runs in `folders`, and store them in `out`."""
    # The simulator needs Numba, which an Intel Mac lacks. Measuring the machine must work there.
    from lab.backends.simulator import history_sha256  # noqa: PLC0415

    if not folders:
        example = Command("lab calibrate --sim runs/A runs/B")
        raise Refused("fit the simulator", "no runs given", example)
    if not find_spec("scipy"):
        advice = paths.package_install_command("--group fit", "scipy")
        raise Refused("fit the simulator", "SciPy is not installed", advice)

    console = terminal()
    with console.step("Reading the runs", READ_TIMEOUT_S):
        folders = list(read_conclusive_runs(folders, console))
        sources = [FittedRun(folder.resolve().name, history_sha256(folder)) for folder in folders]
        observations = [read_observations(folder) for folder in folders]

    with console.step("Solving the equations of CPU, renewals and latencies", SOLVE_TIMEOUT_S):
        estimates = fit_costs(observations)
    estimates |= _fit_by_simulation(folders, estimates, seeds, console)

    versions = {name: version(name) for name in ("cascade-lab", "scipy", "numpy", "numba")}
    write_output(out, SimulatorCalibration(estimates, sources, versions).to_json())

    _print_estimates(estimates, console)
    if out.name == USER_CALIBRATION_FILE:
        console.line(f"saved in {out}; simulated runs now use it")
    else:
        console.line(f"saved in {out}")


def _fit_by_simulation(
    folders: list[Path], estimates: dict[str, Estimate], seeds: int, console: LabConsole
) -> dict[str, Estimate]:
    """Fit the remaining parameters to the runs of the first experiment that has faults."""
    from lab.backends.simulator import ensure_compiled  # noqa: PLC0415
    from lab.sim.fit.by_simulation import fit_by_simulation  # noqa: PLC0415

    ensure_compiled(console)
    experiments = {folder: read_experiment_without_seed(folder) for folder in folders}
    with_faults = [experiment for experiment in experiments.values() if experiment.faults]
    if not with_faults:
        console.text(
            "no run has a fault, so the cost of replacements and the waiting time of agents "
            "keep their defaults"
        )
        return {}

    experiment = with_faults[0]
    its_runs = [folder for folder in folders if experiments[folder] == experiment]
    title = f"Simulating {experiment.name} until it matches {len(its_runs)} runs"
    with console.step(title, SIMULATE_TIMEOUT_S) as step:
        histories = [History.read(folder / HISTORY_FILE) for folder in its_runs]
        return fit_by_simulation(histories, experiment, estimates, range(seeds), step.set_detail)


def _print_estimates(estimates: dict[str, Estimate], console: LabConsole) -> None:
    rows = [("parameter", "value", "95 % interval", "based on")]
    for name, estimate in sorted(estimates.items()):
        if estimate.seen:
            basis = f"{estimate.n:,} observations"
        else:
            basis = "mostly its default: little evidence"
        interval = f"{estimate.low:.4g} .. {estimate.high:.4g}"
        rows.append((name, f"{estimate.value:.4g}", interval, basis))

    lines = screen.table(rows, "", console.columns)
    if not console.verbose:
        lines = screen.first_lines(lines, screen.LINES - 2)
    console.line(*lines)
