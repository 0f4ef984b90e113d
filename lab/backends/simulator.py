"""Simulates runs without containers. Their folders have the same files as those of real runs.

The same experiment, seed and code always give the same bytes in history.jsonl. So a run is a self-contained job for this process, another
one, or a Dask cluster, which need not send the history back.
"""

import fcntl
import hashlib
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import numpy as np

from lab.adapters.clock import SystemClock
from lab.backends import provenance
from lab.backends.gc_control import gc_disabled
from lab.backends.judging import JudgedRun, judge_and_report
from lab.backends.parallel import Key, run_on_all_cores
from lab.backends.sidecar_limit import sidecar_limit_cores
from lab.checkers.order import simulated_order_warnings
from lab.checkers.verdict import Verdict
from lab.core import paths
from lab.core.clock import Clock
from lab.core.errors import Aborted, LabError, Refused
from lab.core.files import write_atomically
from lab.core.progress import Step
from lab.core.requests import REQUESTS_FILES, requests_for_history
from lab.core.stored import find_stored, open_stored
from lab.experiments.experiment import Experiment
from lab.history.causes import CauseTracker
from lab.history.history import HISTORY_FILE, HistoryWriter
from lab.live.console import LabConsole
from lab.report.sweep.link_table import shift_link_times
from lab.report.sweep.repeats import count_outcomes, summarize_repeats
from lab.report.sweep.tables import SimulatedRun
from lab.runner.folder import make_folder, run_folder, write_experiment
from lab.sim import COMPILE_TIME_TEXT, compiled
from lab.sim.chain.parameters import Costs
from lab.sim.chain.plan import STEADY_START_S
from lab.sim.chain.world import ProgressCallback, simulate
from lab.sim.constants import Rules
from lab.sim.fit.store import current_calibration
from lab.sim.gossip.pool import GossipPool, PoolSize

COMPILE_TIMEOUT_S = 600.0
"""Compiling may take this long, which is several times as long as on an idle machine."""
RUN_TIMEOUT_S = 1800.0
"""A run may take this long; the largest one should take about a minute."""
FEWER_AGENTS_HINT = "fewer agents: --set agents=1000"
SIMULATED_NOTICE = "SIMULATED: all figures are from a model, no containers ran."


@dataclass(frozen=True, slots=True)
class SimulationJob:
    """Holds the complete input of a simulated run.

    Args:
        experiment: with its seed.
        costs, header: parameters, and facts for the history, from the machine that creates the job.
        code: `provenance.code_digest` of that machine.
    """

    experiment: Experiment
    costs: Costs
    header: Mapping[str, object]
    code: str


def simulate_and_report(experiment: Experiment, out: Path | None, command: str, console: LabConsole) -> JudgedRun:
    """Simulate the experiment, judge it and write the report. `command` is from `run_command`.

    Raises:
        Refused: the folder is not empty, or the simulator does not support a fault.
        Aborted: it took too long.
    """
    clock = SystemClock()
    with run_folder(f"{experiment.name}-sim", out, Path("runs"), clock) as folder:
        ensure_compiled(console)
        job = create_jobs({experiment.seed: experiment}, lambda _: command)[experiment.seed]
        with console.step(f"Simulating {experiment.name}", RUN_TIMEOUT_S) as step:
            judged = execute_job(job, folder, _progress_callback(step, clock))
            step.set_detail(f"seed {experiment.seed}")
        console.line(SIMULATED_NOTICE)
        return judged


def run_seeds(experiment: Experiment, out: Path | None, command: str, console: LabConsole, repeat: int) -> dict[Path, Verdict]:
    """Simulate consecutive seeds on all cores, and return the verdict of each run by its folder.

    Raises:
        Refused, Aborted: as for `simulate_and_report`.
    """
    with run_folder(f"{experiment.name}-sim", out, Path("runs"), SystemClock()) as folder:
        ensure_compiled(console)
        seeds = range(experiment.seed, experiment.seed + repeat)
        runs = {folder / f"seed-{seed}": experiment.model_copy(update={"seed": seed}) for seed in seeds}
        calls = {place: partial(_verdict_of_job, job, place) for place, job in create_jobs(runs, lambda _: command).items()}
        verdicts = run_on_all_cores(calls, console, f"Simulating {experiment.name} {repeat} times", RUN_TIMEOUT_S, FEWER_AGENTS_HINT)
        shifted = [shift_link_times(verdict, STEADY_START_S) for verdict in verdicts.values()]
        warnings = [f"  warning: {warning}" for verdict in shifted for warning in simulated_order_warnings(verdict.links)]
        console.text(SIMULATED_NOTICE, "", count_outcomes(shifted), *summarize_repeats(shifted), *warnings[:1])
        console.line(f"runs: {folder}/seed-*/report.html")
        return verdicts


def verdicts_of_seeds(experiment: Experiment, command: str, console: LabConsole, repeat: int) -> list[Verdict]:
    """Simulate consecutive seeds for a comparison, and keep only their verdicts.

    Raises:
        LabError: a run cannot be simulated.
    """
    runs = {seed: experiment.model_copy(update={"seed": seed}) for seed in range(experiment.seed, experiment.seed + repeat)}
    calls = {seed: partial(simulate_for_sweep, job, ()) for seed, job in create_jobs(runs, lambda _: command).items()}
    title = f"Simulating {experiment.name} for comparison"
    if repeat > 1:
        results = run_on_all_cores(calls, console, title, RUN_TIMEOUT_S, FEWER_AGENTS_HINT)
    else:
        with console.step(title, RUN_TIMEOUT_S):
            results = {experiment.seed: calls[experiment.seed]()}
    verdicts = []
    for result in results.values():
        if isinstance(result, LabError):
            raise result
        verdicts.append(result.verdict)
    return verdicts


def _verdict_of_job(job: SimulationJob, folder: Path) -> Verdict:
    """Run the job and return only its verdict, because the history is too large to send back from another process."""
    return execute_job(job, folder).verdict


def ensure_compiled(console: LabConsole) -> None:
    """Compile the gossip pool, which every simulation needs, and say if the next run has to do it again."""
    if problem := compiled.CACHE_PROBLEM:
        console.line(f"The gossip pool is compiled for this run only: {problem}")
    with console.step(f"Getting the compiled gossip pool (compiled once per version, {COMPILE_TIME_TEXT})", COMPILE_TIMEOUT_S):
        load_or_compile()


def _progress_callback(step: Step, clock: Clock) -> ProgressCallback:
    """Return a callback that shows the progress of the simulation and stops it if it takes too long."""
    started_s = clock.now_s()

    def on_progress(at_s: int, end_s: int) -> None:
        step.set_detail(f"{at_s} of {end_s} simulated seconds")
        if clock.now_s() - started_s > RUN_TIMEOUT_S:
            saw = f"{at_s} of {end_s} simulated seconds finished within {RUN_TIMEOUT_S:.0f} s"
            raise Aborted("simulate the experiment", saw, FEWER_AGENTS_HINT)

    return on_progress


def create_jobs(experiments: Mapping[Key, Experiment], command_of: Callable[[Key], str]) -> dict[Key, SimulationJob]:
    """Create a job for each experiment, with the user's own calibration if there is one, otherwise the lab's.

    `command_of` returns the `run_command` of an experiment, to which the job adds the world and the seed.
    """
    git = provenance.git_state()
    return {key: _create_job(experiment, command_of(key), git) for key, experiment in experiments.items()}


@gc_disabled()
def execute_job(job: SimulationJob, folder: Path, on_progress: ProgressCallback | None = None) -> JudgedRun:
    """Simulate the run, judge it and write its files into `folder`.

    Raises:
        Refused: the simulator does not support a fault, or the pool has too many events.
    """
    _simulate_into(folder, job, on_progress)
    return judge_and_report(folder)


def simulate_for_sweep(job: SimulationJob, settings: tuple[str, ...]) -> SimulatedRun | LabError:
    """Simulate one run of a sweep without keeping its files. An error is returned, not raised, because a retry on another machine would
    fail too.

    Raises:
        Refused: this machine has different code.
    """
    if job.code != provenance.code_digest():
        cause = f"they have different code ({job.code} and {provenance.code_digest()})"
        raise Refused(
            "simulate the same on two machines", cause, "install the same versions of the lab, NumPy and Numba on the Dask workers"
        )
    load_or_compile()
    with TemporaryDirectory(prefix="cascade-lab-") as place:
        try:
            _simulate_into(folder := Path(place), job)
            return SimulatedRun(
                settings=settings, seed=job.experiment.seed, history_sha256=history_sha256(folder), verdict=JudgedRun.read(folder).verdict
            )
        except LabError as error:
            return error


def history_sha256(folder: Path) -> str:
    """Return the SHA-256 of a run's history, compressed or not.

    Raises:
        Refused: it has no history.
    """
    path = folder / HISTORY_FILE
    if find_stored(path) is None:
        raise Refused(f"read the history {path}", "no such file", "choose the folder of a run")
    with open_stored(path) as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def _create_job(experiment: Experiment, command: str, git: Mapping[str, object]) -> SimulationJob:
    """Create a job with the command that repeats the run, and with the CPU limit that its components set on the logging sidecars."""
    calibration, place = current_calibration(paths.cache(), experiment)
    fitted = {"file": place.name, "runs": [run.name for run in calibration.runs], **calibration.made_with}
    command += f" --world sim --seed {experiment.seed}"
    limits = [cores for component in experiment.components if (cores := sidecar_limit_cores(component)) is not None]
    costs = replace(calibration.costs(), logger_cores=limits[-1]) if limits else calibration.costs()
    return SimulationJob(experiment, costs, {"command": command, "git": git, "calibration": fitted}, provenance.code_digest())


def _simulate_into(folder: Path, job: SimulationJob, on_progress: ProgressCallback | None = None) -> None:
    outcome = simulate(job.experiment, job.costs, job.header, on_progress)  # An error here leaves no folder.
    make_folder(folder)
    write_experiment(folder, job.experiment)
    write_atomically(folder / REQUESTS_FILES[0], "\n".join(outcome.requests) + "\n")
    if (requests := requests_for_history(folder)) is not None:
        outcome.events.insert(-1, replace(outcome.events[-1], kind="requests", fields={"rows": requests}))  # The end event stays last.
    writer, causes = HistoryWriter(folder / HISTORY_FILE, SystemClock()), CauseTracker()
    for event in outcome.events:
        seq = writer.append(event.kind, cause=causes.likely_cause(event.kind, event.fields), at_s=event.at_s, **event.fields)
        causes.remember_event(seq, event.kind, event.fields)
    writer.close()


def load_or_compile() -> None:
    """Load the compiled code, or compile and store it.

    If several processes need it, one compiles and the others wait. The system releases the lock when a process ends.
    """
    with (compiled.CACHE_FOLDER / "lock").open("w", encoding="utf-8") as lock:
        with suppress(OSError):  # Some network file systems have no locks; processes then compile side by side.
            fcntl.flock(lock, fcntl.LOCK_EX)
        GossipPool(PoolSize(3, 3), Rules(), np.random.default_rng(0)).run_until(0.1)
