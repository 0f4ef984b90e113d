"""Simulates the runs of a sweep on all cores or on a Dask cluster, and writes the sweep's tables and page.

Each run is stored as a small file with its verdict and the digest of its history. `lab run --world sim` with the same settings and seed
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
from lab.report.sweep.conclusion import Conclusion
from lab.report.sweep.link_table import shift_link_times
from lab.report.sweep.page import PlottedRun
from lab.report.sweep.tables import SimulatedRun, simulated_runs_csv, simulated_runs_markdown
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
            if Conclusion.from_runs(_read_verdicts(study, runs)).is_decided:
                console.text(describe_early_stop(last_round, rounds))
                break
            last_round *= 2
    finally:
        finished = _write_results(study, runs)
    console.text(*failures.values())
    print_results(study, _read_verdicts(study, runs), console)
    if failures:
        raise Aborted("finish the sweep", f"{len(failures)} of {pluralize(len(runs), 'run')} failed", "remove their settings")
    return sum(run.verdict.verdict == "unknown" for run in finished)


def _read_verdicts(study: Study, runs: Sequence[PlannedRun]) -> dict[tuple[str, ...], list[Verdict]]:
    return {values: [run.verdict for run in row] for values, row in _read_runs(study, runs).items()}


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
                    _store_simulated_run(study.folder, run, result)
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
    seed = study.plan.seed + run.round - 1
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


def _read_runs(study: Study, runs: Sequence[PlannedRun]) -> dict[tuple[str, ...], list[SimulatedRun]]:
    finished: dict[tuple[str, ...], list[SimulatedRun]] = {variant.values: [] for variant in study.experiments}
    for run in runs:
        if result := read_simulated_run(study.folder / f"{run.folder}.json"):
            finished[run.variant.values].append(result)
    return finished


def _write_results(study: Study, runs: Sequence[PlannedRun]) -> list[SimulatedRun]:
    """Write the tables and the page, and return the finished runs."""
    finished = _read_runs(study, runs)
    plotted = {values: [PlottedRun(f"seed {run.seed}", run.verdict) for run in row] for values, row in finished.items()}
    steady_end_s = {variant.values: Scenario(experiment).outage for variant, experiment in study.experiments.items()}
    shifted = {
        values: [run.model_copy(update={"verdict": shift_link_times(run.verdict, steady_end_s[values])}) for run in row]
        for values, row in finished.items()
    }
    write_results(
        study,
        simulated_runs_markdown(study.plan.variant_columns, shifted),
        simulated_runs_csv(study.plan.variant_columns, finished),
        plotted,
    )
    return [run for row in finished.values() for run in row]
