"""Simulates the runs of a sweep on all cores or on a Dask cluster.

A sweep has one *run* for each variant of the experiment in each round. A run whose verdict is
unknown gets another *attempt*, with a new seed. Each attempt is stored as a small file with its
verdict and the digest of its history, such as `01-rsyslog.json`. `lab run --world sim` with the
same settings and seed creates the complete run.
"""

from collections.abc import Iterator, Mapping
from functools import partial
from pathlib import Path

from lab.adapters import dask_cluster
from lab.backends import parallel
from lab.backends.dispatch import format_run_command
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
from lab.sim.chain.plan import RunPlan
from lab.studies.study import Study
from lab.studies.sweep.plan import RUN_ATTEMPTS_MAX, PlannedRun, StudyPlan
from lab.studies.sweep.results import describe_early_stop, print_results, write_results

TIMEOUT_S = 86_400.0
"""A day is enough for any sweep that people wait for, and the same command continues after it."""

RETRY_SEED_OFFSET = 1_000_000
"""The same seed gives the same verdict, so the retries of seed 7 get 1,000,007 and 2,000,007."""

FIRST_BATCH_ROUNDS = 5
"""A sweep that may stop early checks after this many rounds, and then after twice as many each
time. Such batches keep all cores busy."""


class SimulatedSweep:
    """Simulates `rounds` rounds of the study's variants. Call `run` only once.

    `scheduler` is the address of a Dask scheduler, or None for the cores of this machine.
    """

    def __init__(
        self, study: Study, rounds: int, console: LabConsole, scheduler: str | None
    ) -> None:
        self._study = study
        self._rounds = rounds
        self._console = console
        self._scheduler = scheduler

        self._all_runs: list[PlannedRun] = []
        for number in range(1, rounds + 1):
            self._all_runs += [PlannedRun(number, variant) for variant in study.experiments]
        self._error_by_run: dict[PlannedRun, str] = {}

    def run(self, *, stop_early: bool = False) -> int:
        """Simulate the missing runs, write the results, and return how many runs stay unknown.

        With `stop_early`, the sweep ends once the runs have decided between the variants.

        Raises:
            Aborted: some runs failed, or the time is up; the others are kept.
            LabError: the Dask cluster cannot be used.
        """
        is_local = self._scheduler is None
        if is_local and any(_next_experiment(self._study, run) for run in self._all_runs):
            ensure_compiled(self._console)

        try:
            if stop_early:
                self._simulate_until_decided()
            else:
                self._simulate_up_to(self._rounds)
        finally:
            # An interrupted sweep also gets its tables.
            attempts = self._read_all_attempts()
            write_results(self._study, attempts)

        self._console.text(*self._error_by_run.values())
        print_results(self._study, attempts, self._console)
        if self._error_by_run:
            cause = f"{len(self._error_by_run)} of {pluralize(len(self._all_runs), 'run')} failed"
            raise Aborted("finish the sweep", cause, "remove their settings")
        return _count_unknown_runs(attempts)

    def _simulate_until_decided(self) -> None:
        last_round = FIRST_BATCH_ROUNDS
        self._simulate_up_to(last_round)
        while last_round < self._rounds:
            if Conclusion.from_attempts(self._read_all_attempts()).is_decided:
                self._console.text(describe_early_stop(last_round, self._rounds))
                return
            last_round *= 2
            self._simulate_up_to(last_round)

    def _simulate_up_to(self, last_round: int) -> None:
        """Simulate the runs up to this round that are missing, and repeat the unknown ones."""
        runs = [run for run in self._all_runs if run.round <= last_round]
        for _ in range(RUN_ATTEMPTS_MAX):
            pending = {}
            for run in runs:
                experiment = _next_experiment(self._study, run)
                if experiment and run not in self._error_by_run:
                    pending[run] = experiment
            if not pending:
                return

            self._study.verify_and_record_inputs()
            title = f"Simulating {len(pending)} of {pluralize(len(runs), 'run')}"
            with self._console.step(title, TIMEOUT_S) as step:
                results = _simulate_in_parallel(self._study.plan, pending, self._scheduler)
                for done, (run, result) in enumerate(results, start=1):
                    self._record(run, pending[run].seed, result)
                    step.set_detail(f"{done} of {len(pending)}")

    def _record(self, run: PlannedRun, seed: int, result: SimulatedRun | LabError) -> None:
        """Store the result of an attempt, or remember its error, and print one line about it."""
        if isinstance(result, LabError):
            settings = ", ".join([*run.variant.settings, f"seed={seed}"])
            self._error_by_run[run] = f"{settings}: {result}"
        else:
            _store_attempt(self._study, run, result)

        latest_attempt = self._read_attempts(run)[-1]
        self._console.text(latest_attempt.terminal_line(run.variant.title))

    def _read_all_attempts(self) -> AttemptsByVariant:
        attempts = self._study.empty_attempts()
        for run in self._all_runs:
            attempts[run.variant.values] += self._read_attempts(run)
        return attempts

    def _read_attempts(self, run: PlannedRun) -> list[Attempt]:
        """Return the stored attempts of a run, and then the one that raised an error, if any."""
        attempts = _read_stored_attempts(self._study, run)
        if error := self._error_by_run.get(run):
            name = f"round {run.round}"
            source = {"seed": "", "history_sha256": ""}
            failed = Attempt(name, verdict=None, round=run.round, problem=error, simulation=source)
            attempts.append(failed)
        return attempts


def simulate_and_store(
    plan: StudyPlan, folder: Path, run: PlannedRun, experiment: Experiment
) -> Verdict:
    """Simulate one run in this process, store it in `folder`, and return its verdict.

    Raises:
        LabError: the run cannot be simulated.
    """
    job = _create_jobs(plan, {run: experiment})[run]
    result = simulate_for_sweep(job, run.variant.settings)
    if isinstance(result, LabError):
        raise result

    _write_simulated_run(_latest_attempt_file(folder, run), result)
    return result.verdict


def read_simulated_run(file: Path) -> SimulatedRun | None:
    """Return a stored run, or None if its file is missing or damaged."""
    try:
        return SimulatedRun.model_validate_json(file.read_text(encoding="utf-8"))
    except (OSError, ValueError):
        return None


def _next_experiment(study: Study, run: PlannedRun) -> Experiment | None:
    """Return the experiment with the seed of the next attempt, or None if the run needs no more."""
    seed = _first_seed(study, run)
    if latest := read_simulated_run(_latest_attempt_file(study.folder, run)):
        last_allowed_seed = seed + (RUN_ATTEMPTS_MAX - 1) * RETRY_SEED_OFFSET
        if latest.verdict.verdict != "unknown" or latest.seed >= last_allowed_seed:
            return None
        seed = latest.seed + RETRY_SEED_OFFSET
    return study.experiments[run.variant].model_copy(update={"seed": seed})


def _first_seed(study: Study, run: PlannedRun) -> int:
    return study.plan.seed + run.round - 1


def _create_jobs(
    plan: StudyPlan, experiments: Mapping[PlannedRun, Experiment]
) -> dict[PlannedRun, SimulationJob]:
    def command_of(run: PlannedRun) -> str:
        return format_run_command(plan.experiment, [*plan.changes, *run.variant.settings])

    return create_jobs(experiments, command_of)


def _simulate_in_parallel(
    plan: StudyPlan, experiments: Mapping[PlannedRun, Experiment], scheduler: str | None
) -> Iterator[tuple[PlannedRun, SimulatedRun | LabError]]:
    """Return each run with its result or its error, in the order in which they finish."""
    jobs = _create_jobs(plan, experiments)
    calls = {run: partial(simulate_for_sweep, jobs[run], run.variant.settings) for run in jobs}
    if scheduler is None:
        advice = "run the same command again to continue"
        return parallel.results_as_completed(calls, TIMEOUT_S, advice)
    return dask_cluster.run_jobs_on_dask(calls, scheduler, TIMEOUT_S)


def _latest_attempt_file(folder: Path, run: PlannedRun) -> Path:
    return folder / f"{run.folder}.json"


def _earlier_attempt_file(study: Study, run: PlannedRun, seed: int) -> Path:
    number = (seed - _first_seed(study, run)) // RETRY_SEED_OFFSET + 1
    return study.folder / f"unknown-{number}-{run.folder}.json"


def _store_attempt(study: Study, run: PlannedRun, result: SimulatedRun) -> None:
    """Store the latest attempt of a run, and keep a copy of the unknown one that it replaces."""
    file = _latest_attempt_file(study.folder, run)
    if earlier := read_simulated_run(file):
        _write_simulated_run(_earlier_attempt_file(study, run, earlier.seed), earlier)
    _write_simulated_run(file, result)


def _write_simulated_run(file: Path, result: SimulatedRun) -> None:
    # The write is atomic, because the existence of the file means that the run is finished.
    write_atomically(file, result.model_dump_json(indent=1) + "\n")


def _read_stored_attempts(study: Study, run: PlannedRun) -> list[Attempt]:
    """Return the attempts of a run, oldest first."""
    latest = read_simulated_run(_latest_attempt_file(study.folder, run))
    if latest is None:
        return []

    # Older versions stored only the latest attempt, whose seed tells how many there were.
    result_by_seed = {
        seed: read_simulated_run(_earlier_attempt_file(study, run, seed))
        for seed in range(_first_seed(study, run), latest.seed, RETRY_SEED_OFFSET)
    }
    result_by_seed[latest.seed] = latest

    attempts = []
    sizing = {"steady_end_s": RunPlan(study.experiments[run.variant]).outage_begin_s}
    for seed, result in result_by_seed.items():
        verdict = result.verdict if result else None
        source = {"seed": str(seed), "history_sha256": result.history_sha256 if result else ""}
        attempts.append(
            Attempt(f"seed {seed}", verdict, sizing=sizing, round=run.round, simulation=source)
        )
    return attempts


def _count_unknown_runs(attempts: AttemptsByVariant) -> int:
    unknown = 0
    for variant_attempts in attempts.values():
        latest_by_round = {attempt.round: attempt for attempt in variant_attempts}
        unknown += sum(attempt.outcome == "unknown" for attempt in latest_by_round.values())
    return unknown
