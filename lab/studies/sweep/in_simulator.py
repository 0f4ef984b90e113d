"""Simulates the runs of a sweep on all cores or on a Dask cluster, and writes the sweep's tables and page.

Each attempt is stored as a small file with its verdict and the digest of its history. `lab run --world sim` with the same settings and seed
creates the complete run.
"""

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path

from lab.adapters import dask_cluster
from lab.backends import parallel
from lab.backends.dispatch import run_command
from lab.backends.simulator import SimulationJob, create_jobs, ensure_compiled, simulate_for_sweep
from lab.checkers.verdict import Verdict
from lab.core.errors import Aborted, LabError
from lab.core.files import write_atomically
from lab.core.formatting import pluralize
from lab.experiments.experiment import Experiment
from lab.live.console import LabConsole
from lab.report.sweep.attempts import Attempt, AttemptsByVariant
from lab.report.sweep.conclusion import Conclusion
from lab.report.sweep.tables import SimulatedRun
from lab.sim.chain.plan import Scenario
from lab.studies.study import Study
from lab.studies.sweep.plan import RUN_ATTEMPTS_MAX, PlannedRun, StudyPlan
from lab.studies.sweep.results import describe_early_stop, print_results, write_results

TIMEOUT_S = 86_400.0
"""A day is enough for any sweep that people wait for. Finished runs are kept, and the same command continues."""
RETRY_SEED_OFFSET = 1_000_000
"""The same seed gives the same verdict, so an unknown run is repeated with a seed that no round uses."""
FIRST_BATCH_ROUNDS = 5
"""A sweep that may stop early looks after this many rounds, and then after twice as many each time, which keeps all cores busy."""


def run_sweep(study: Study, rounds: int, console: LabConsole, scheduler: str | None, *, stop_early: bool = False) -> int:
    """Simulate the missing runs, and return the number of runs whose verdict stays unknown. An interrupt also writes the tables.

    Args:
        study: the sweep.
        rounds: the number of rounds; each has its own seed.
        console: shows the progress and the table.
        scheduler: the address of a Dask scheduler, or None for the cores of this machine.
        stop_early: stop once the runs have decided between the variants.

    Raises:
        Aborted: some runs failed, or the time is up; the others are kept.
        LabError: the Dask cluster cannot be used.
    """
    runs = [PlannedRun(number, variant) for number in range(1, rounds + 1) for variant in study.experiments]
    failures: dict[PlannedRun, str] = {}
    if scheduler is None and any(_experiment_for_next_attempt(study, run) for run in runs):
        ensure_compiled(console)
    try:
        last_round = min(FIRST_BATCH_ROUNDS, rounds) if stop_early else rounds
        while True:
            _simulate_missing(study, [run for run in runs if run.round <= last_round], failures, console, scheduler)
            if last_round >= rounds:
                break
            if Conclusion.from_attempts(_stored_attempts(study, runs, failures)).is_decided:
                console.text(describe_early_stop(last_round, rounds))
                break
            last_round *= 2
    finally:
        attempts = _stored_attempts(study, runs, failures)
        write_results(study, attempts)
    console.text(*failures.values())
    print_results(study, attempts, console)
    if failures:
        raise Aborted("finish the sweep", f"{len(failures)} of {pluralize(len(runs), 'run')} failed", "remove their settings")
    latest = {(values, attempt.round): attempt for values, arm in attempts.items() for attempt in arm}
    return sum(attempt.outcome == "unknown" for attempt in latest.values())


def _simulate_missing(
    study: Study, runs: Sequence[PlannedRun], failures: dict[PlannedRun, str], console: LabConsole, scheduler: str | None
) -> None:
    """Simulate the runs that are missing or unknown, and add a message to `failures` for each that fails."""
    for _ in range(RUN_ATTEMPTS_MAX):
        pending = {run: experiment for run in runs if run not in failures and (experiment := _experiment_for_next_attempt(study, run))}
        if not pending:
            return
        study.verify_and_record_inputs()
        with console.step(f"Simulating {len(pending)} of {pluralize(len(runs), 'run')}", TIMEOUT_S) as step:
            for done, (run, result) in enumerate(_simulate_in_parallel(study.plan, pending, scheduler), 1):
                if isinstance(result, LabError):
                    failures[run] = f"{', '.join((*run.variant.settings, f'seed={pending[run].seed}'))}: {result}"
                else:
                    _store_attempt(study, run, result)
                console.text(_read_attempts(study, run, failures)[-1].terminal_line(run.variant.title))
                step.set_detail(f"{done} of {len(pending)}")


def simulate_and_store(plan: StudyPlan, folder: Path, run: PlannedRun, experiment: Experiment) -> Verdict:
    """Simulate one run in this process, store it, and return its verdict.

    Raises:
        LabError: the run cannot be simulated.
    """
    result = simulate_for_sweep(_create_jobs(plan, {run: experiment})[run], run.variant.settings)
    if isinstance(result, LabError):
        raise result
    _store_simulated_run(folder, run, result)
    return result.verdict


def read_simulated_run(file: Path) -> SimulatedRun | None:
    """Return a stored run, or None if its file is missing or damaged."""
    try:
        return SimulatedRun.model_validate_json(file.read_text(encoding="utf-8"))
    except (OSError, ValueError):
        return None


def _experiment_for_next_attempt(study: Study, run: PlannedRun) -> Experiment | None:
    """Return the experiment with the seed of the run's next attempt, or None if the run is conclusive or out of attempts."""
    seed = _first_seed(study, run)
    if stored := read_simulated_run(study.folder / f"{run.folder}.json"):
        if stored.verdict.verdict != "unknown" or stored.seed >= seed + (RUN_ATTEMPTS_MAX - 1) * RETRY_SEED_OFFSET:
            return None
        seed = stored.seed + RETRY_SEED_OFFSET
    return study.experiments[run.variant].model_copy(update={"seed": seed})


def _create_jobs(plan: StudyPlan, experiments: Mapping[PlannedRun, Experiment]) -> dict[PlannedRun, SimulationJob]:
    return create_jobs(experiments, lambda run: run_command(plan.experiment, [*plan.changes, *run.variant.settings]))


def _simulate_in_parallel(
    plan: StudyPlan, experiments: Mapping[PlannedRun, Experiment], scheduler: str | None
) -> Iterator[tuple[PlannedRun, SimulatedRun | LabError]]:
    calls = {run: partial(simulate_for_sweep, job, run.variant.settings) for run, job in _create_jobs(plan, experiments).items()}
    if scheduler is None:
        return parallel.results_as_completed(calls, TIMEOUT_S, "run the same command again to continue")
    return dask_cluster.run_jobs_on_dask(calls, scheduler, TIMEOUT_S)


def _store_simulated_run(folder: Path, run: PlannedRun, result: SimulatedRun) -> None:
    """Write the run's file atomically, because its existence means that the run is finished."""
    write_atomically(folder / f"{run.folder}.json", result.model_dump_json(indent=1) + "\n")


def _store_attempt(study: Study, run: PlannedRun, result: SimulatedRun) -> None:
    """Store the latest attempt of a run, after a copy of the unknown attempt that it replaces."""
    if earlier := read_simulated_run(study.folder / f"{run.folder}.json"):
        write_atomically(_earlier_attempt_file(study, run, earlier.seed), earlier.model_dump_json(indent=1) + "\n")
    _store_simulated_run(study.folder, run, result)


def _earlier_attempt_file(study: Study, run: PlannedRun, seed: int) -> Path:
    number = (seed - _first_seed(study, run)) // RETRY_SEED_OFFSET + 1
    return study.folder / f"unknown-{number}-{run.folder}.json"


def _first_seed(study: Study, run: PlannedRun) -> int:
    return study.plan.seed + run.round - 1


def _read_attempts(study: Study, run: PlannedRun, failures: Mapping[PlannedRun, str]) -> list[Attempt]:
    """Return the attempts of a run, oldest first. Older versions stored only the latest, whose seed tells how many there were."""
    attempts = []
    if latest := read_simulated_run(study.folder / f"{run.folder}.json"):
        seeds = range(_first_seed(study, run), latest.seed, RETRY_SEED_OFFSET)
        results = {seed: read_simulated_run(_earlier_attempt_file(study, run, seed)) for seed in seeds} | {latest.seed: latest}
        sizing = {"steady_end_s": Scenario(study.experiments[run.variant]).outage}
        for seed, result in results.items():
            simulation = {"seed": str(seed), "history_sha256": result.history_sha256 if result else ""}
            attempts.append(Attempt(f"seed {seed}", result.verdict if result else None, None, sizing, run.round, simulation=simulation))
    if run in failures:
        simulation = {"seed": "", "history_sha256": ""}
        attempts.append(Attempt(f"round {run.round}", None, round=run.round, problem=failures[run], simulation=simulation))
    return attempts


def _stored_attempts(study: Study, runs: Sequence[PlannedRun], failures: Mapping[PlannedRun, str]) -> AttemptsByVariant:
    attempts: dict[tuple[str, ...], list[Attempt]] = {variant.values: [] for variant in study.experiments}
    for run in runs:
        attempts[run.variant.values] += _read_attempts(study, run, failures)
    return attempts
