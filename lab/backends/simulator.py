"""Runs experiments in the simulator of `lab.sim`, and stores them in the same files as real runs.

The same experiment, seed and code always give the same bytes in history.jsonl. So a run is a
self-contained `SimulationJob` for this process, another one or a Dask worker, which need not send
the history back. Every simulation needs the model of Consul's gossip pool, which Numba compiles.
"""

import fcntl
import hashlib
from collections.abc import Callable, Iterable, Mapping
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
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.order import simulated_order_warnings
from lab.checkers.verdict import Verdict
from lab.core import paths
from lab.core.clock import Clock
from lab.core.errors import Aborted, LabError, Refused
from lab.core.files import write_atomically
from lab.core.progress import ProgressStep
from lab.core.requests import REQUESTS_FILES, requests_for_history
from lab.core.stored import find_stored, open_stored
from lab.experiments.experiment import Experiment
from lab.experiments.time_lapse import FLOOD_S
from lab.history.causes import CauseTracker
from lab.history.history import HISTORY_FILE, History, HistoryWriter
from lab.live.console import LabConsole
from lab.report.sweep.link_table import shift_link_times
from lab.report.sweep.repeats import count_outcomes, summarize_repeats
from lab.report.sweep.tables import SimulatedRun
from lab.runner.folder import make_folder, run_folder, write_experiment
from lab.sim import COMPILE_TIME_TEXT, compiled
from lab.sim.chain.parameters import Costs
from lab.sim.chain.world import ProgressCallback, simulate
from lab.sim.constants import Rules
from lab.sim.fit.store import current_calibration
from lab.sim.gossip.pool import GossipPool, PoolSize
from lab.sizing.corrections import Corrections
from lab.sizing.flood import plan_backlog

COMPILE_TIMEOUT_S = 600.0
"""Compiling may take this long, which is several times as long as on an idle machine."""

RUN_TIMEOUT_S = 1800.0
"""A run may take this long; the largest one should take about a minute."""

FEWER_AGENTS_HINT = "fewer agents: --set agents=1000"
SIMULATED_NOTICE = "SIMULATED: all figures are from a model, no containers ran."


@dataclass(frozen=True, slots=True)
class SimulationJob:
    """Holds the complete input of a simulated run, from the machine that creates the job.

    Args:
        experiment: includes the seed.
        costs: the model's parameters, from a calibration.
        header: the facts for the history's header.
        code: that machine's `provenance.code_digest`.
    """

    experiment: Experiment
    costs: Costs
    header: Mapping[str, object]
    code: str


def simulate_and_report(
    experiment: Experiment, out: Path | None, command: str, console: LabConsole
) -> JudgedRun:
    """Simulate one run, judge it and write the report. `command` repeats the run.

    Raises:
        Refused: the folder is not empty, or the simulator does not support a fault.
        Aborted: the simulation took too long.
    """
    clock = SystemClock()
    with run_folder(f"{experiment.name}-sim", out, Path("runs"), clock) as folder:
        ensure_compiled(console)
        job = _create_job(experiment, command, provenance.git_state())

        with console.step(f"Simulating {experiment.name}", RUN_TIMEOUT_S) as step:
            judged = execute_job(job, folder, _progress_callback(step, clock))
            step.set_detail(f"seed {experiment.seed}")

        console.line(SIMULATED_NOTICE)
        return judged


def _progress_callback(step: ProgressStep, clock: Clock) -> ProgressCallback:
    """Return a callback that shows the progress, and stops a simulation that takes too long."""
    started_s = clock.now_s()

    def on_progress(at_s: int, end_s: int) -> None:
        progress = f"{at_s} of {end_s} simulated seconds"
        step.set_detail(progress)
        if clock.now_s() - started_s > RUN_TIMEOUT_S:
            cause = f"{progress} finished within {RUN_TIMEOUT_S:.0f} s"
            raise Aborted("simulate the experiment", cause, FEWER_AGENTS_HINT)

    return on_progress


def run_seeds(
    experiment: Experiment, out: Path | None, command: str, console: LabConsole, repeat: int
) -> dict[Path, Verdict]:
    """Simulate `repeat` consecutive seeds on all cores, and return each verdict by its folder.

    Raises:
        Refused, Aborted: as for `simulate_and_report`.
    """
    with run_folder(f"{experiment.name}-sim", out, Path("runs"), SystemClock()) as folder:
        ensure_compiled(console)

        calls = {}
        for seed, job in _jobs_by_seed(experiment, command, repeat).items():
            seed_folder = folder / f"seed-{seed}"
            calls[seed_folder] = partial(_verdict_of_job, job, seed_folder)

        title = f"Simulating {experiment.name} {repeat} times"
        verdicts = run_on_all_cores(calls, console, title, RUN_TIMEOUT_S, FEWER_AGENTS_HINT)

        # The simulator keeps to its plan, so the first run's clock is that of all.
        clock = IncidentClock.from_history(History.read(next(iter(verdicts)) / HISTORY_FILE))
        _print_summary_of_seeds(verdicts.values(), clock, console)
        console.line(f"runs: {folder}/seed-*/report.html")
        return verdicts


def _verdict_of_job(job: SimulationJob, folder: Path) -> Verdict:
    # The history is too large to send back from another process.
    return execute_job(job, folder).verdict


def _print_summary_of_seeds(
    verdicts: Iterable[Verdict], clock: IncidentClock, console: LabConsole
) -> None:
    shifted = [shift_link_times(verdict, clock.zero_s) for verdict in verdicts]
    warnings: list[str] = []
    for verdict in shifted:
        warnings += simulated_order_warnings(verdict.links)

    lines = [SIMULATED_NOTICE, "", count_outcomes(shifted), clock.note, *summarize_repeats(shifted)]
    if warnings:
        lines.append(f"  warning: {warnings[0]}")
    console.text(*lines)


def verdicts_of_seeds(
    experiment: Experiment, command: str, console: LabConsole, repeat: int
) -> list[Verdict]:
    """Simulate `repeat` consecutive seeds for a comparison, and keep only their verdicts.

    Raises:
        LabError: a run cannot be simulated.
    """
    jobs = _jobs_by_seed(experiment, command, repeat)
    calls = {seed: partial(simulate_for_sweep, job, ()) for seed, job in jobs.items()}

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


def _jobs_by_seed(experiment: Experiment, command: str, repeat: int) -> dict[int, SimulationJob]:
    seeds = range(experiment.seed, experiment.seed + repeat)
    experiments = {seed: experiment.model_copy(update={"seed": seed}) for seed in seeds}
    return create_jobs(experiments, lambda _: command)


def create_jobs(
    experiments: Mapping[Key, Experiment], command_of: Callable[[Key], str]
) -> dict[Key, SimulationJob]:
    """Create a job for each experiment, with the user's calibration or else the lab's.

    `command_of` returns the command for a key, to which the job adds the world and the seed.
    """
    git = provenance.git_state()
    return {
        key: _create_job(experiment, command_of(key), git)
        for key, experiment in experiments.items()
    }


def _create_job(experiment: Experiment, command: str, git: Mapping[str, object]) -> SimulationJob:
    calibration, calibration_file = current_calibration(paths.cache(), experiment)
    fitted_runs = [run.name for run in calibration.runs]
    header = {
        "command": f"{command} --world sim --seed {experiment.seed}",
        "git": git,
        "calibration": {
            "file": calibration_file.name,
            "runs": fitted_runs,
            **calibration.made_with,
        },
    }

    # If several components limit the sidecars' CPU, the last one counts.
    costs = calibration.costs()
    for component in experiment.components:
        limit_cores = sidecar_limit_cores(component)
        if limit_cores is not None:
            costs = replace(costs, logger_cores=limit_cores)

    return SimulationJob(with_sized_backlog(experiment), costs, header, provenance.code_digest())


def with_sized_backlog(experiment: Experiment) -> Experiment:
    """Adapt the backlog to `workload.drain_s`, wherever a run on containers would adapt it.

    The simulated machine ships the backlog that is written in `cascade` in about `FLOOD_S`.
    """
    workload = experiment.workload
    plan = plan_backlog(workload.backlog_s * workload.drain_s / FLOOD_S)
    return Corrections(plan.by_field()).apply(experiment)


@gc_disabled()
def execute_job(
    job: SimulationJob, folder: Path, on_progress: ProgressCallback | None = None
) -> JudgedRun:
    """Simulate the run, judge it and write its files into `folder`.

    Raises:
        Refused: the simulator does not support a fault, or the pool has too many events.
    """
    _simulate_into(folder, job, on_progress)
    return judge_and_report(folder)


def simulate_for_sweep(job: SimulationJob, settings: tuple[str, ...]) -> SimulatedRun | LabError:
    """Simulate one run of a sweep, without keeping its files.

    The run's error is returned and not raised, because a retry on another machine would fail too.

    Raises:
        Refused: this machine has different code.
    """
    if job.code != provenance.code_digest():
        raise Refused(
            "simulate the same on two machines",
            f"they have different code ({job.code} and {provenance.code_digest()})",
            "install the same versions of the lab, NumPy and Numba on the Dask workers",
        )

    load_or_compile()
    with TemporaryDirectory(prefix="cascade-lab-") as temporary:
        folder = Path(temporary)
        try:
            _simulate_into(folder, job)
            return SimulatedRun(
                settings=settings,
                seed=job.experiment.seed,
                history_sha256=history_sha256(folder),
                verdict=JudgedRun.read(folder).verdict,
            )
        except LabError as error:
            return error


def _simulate_into(
    folder: Path, job: SimulationJob, on_progress: ProgressCallback | None = None
) -> None:
    # The simulation comes first, so that its errors leave no folder.
    outcome = simulate(job.experiment, job.costs, job.header, on_progress)
    make_folder(folder)
    write_experiment(folder, job.experiment)

    write_atomically(folder / REQUESTS_FILES[0], "\n".join(outcome.requests) + "\n")
    requests = requests_for_history(folder)
    if requests is not None:
        # The `end` event stays last, and the new event gets its time.
        requests_event = replace(outcome.events[-1], kind="requests", fields={"rows": requests})
        outcome.events.insert(-1, requests_event)

    writer = HistoryWriter(folder / HISTORY_FILE, SystemClock())
    causes = CauseTracker()
    for event in outcome.events:
        cause = causes.likely_cause(event.kind, event.fields)
        seq = writer.append(event.kind, cause=cause, at_s=event.at_s, **event.fields)
        causes.remember_event(seq, event.kind, event.fields)
    writer.close()


def history_sha256(folder: Path) -> str:
    """Return the SHA-256 of a run's history, whether or not the file is compressed.

    Raises:
        Refused: the folder has no history.
    """
    path = folder / HISTORY_FILE
    if find_stored(path) is None:
        raise Refused(f"read the history {path}", "no such file", "choose the folder of a run")

    with open_stored(path) as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def ensure_compiled(console: LabConsole) -> None:
    """Show `load_or_compile` as a step, and say if the next run will have to compile again."""
    if compiled.CACHE_PROBLEM:
        console.line(f"The gossip pool is compiled for this run only: {compiled.CACHE_PROBLEM}")

    title = f"Getting the compiled gossip pool (compiled once per version, {COMPILE_TIME_TEXT})"
    with console.step(title, COMPILE_TIMEOUT_S):
        load_or_compile()


def load_or_compile() -> None:
    """Load the compiled gossip pool, or compile and store it, by running a tiny pool.

    If several processes need the code, one compiles and the others wait. The system releases the
    lock when a process ends.
    """
    with (compiled.CACHE_FOLDER / "lock").open("w", encoding="utf-8") as lock:
        # Some network file systems have no locks. Processes then compile side by side.
        with suppress(OSError):
            fcntl.flock(lock, fcntl.LOCK_EX)
        GossipPool(PoolSize(3, 3), Rules(), np.random.default_rng(0)).run_until(0.1)
