"""Simulates the runs of a sweep on all cores or on a Dask cluster.

A sweep has one *run* for each variant of the experiment in each round. A run whose verdict is
unknown gets another *attempt*, with a new seed. Only the verdict of an attempt is stored, but
`lab run --world sim` with the same settings and seed creates the complete run.
"""

from collections.abc import Iterable, Iterator, Mapping
from functools import partial

from lab.adapters import dask_cluster
from lab.backends import parallel
from lab.backends.dispatch import format_run_command
from lab.backends.simulator import SimulationJob, create_jobs, ensure_compiled, simulate_for_sweep
from lab.core.errors import Aborted, LabError
from lab.core.formatting import pluralize
from lab.experiments.experiment import Experiment
from lab.experiments.overrides import overridden_by
from lab.live.console import LabConsole
from lab.report.sweep.attempts import Attempt, AttemptsByVariant
from lab.report.sweep.conclusion import Conclusion
from lab.report.sweep.tables import SimulatedRun
from lab.studies.attempts import RUN_ATTEMPTS_MAX
from lab.studies.study import Study
from lab.studies.sweep.plan import PlannedRun, StudyPlan
from lab.studies.sweep.results import (
    attempts_by_variant,
    describe_early_stop,
    print_results,
    write_results,
)
from lab.studies.sweep.simulated_attempts import AttemptStore

TIMEOUT_S = 86_400.0
"""A day is enough for any sweep that people wait for, and the same command continues after it."""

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
        self._store = AttemptStore(study)

        self._all_runs: list[PlannedRun] = []
        for number in range(1, rounds + 1):
            self._all_runs += [PlannedRun(number, variant) for variant in study.experiments]
        self._error_by_run: dict[PlannedRun, str] = {}

    def run(self, *, stop_when_decided: bool = False) -> int:
        """Simulate the missing runs, write the results, and return how many runs stay unknown.

        With `stop_when_decided`, the sweep ends once the comparison is decided.

        Raises:
            Aborted: some runs failed, or the time is up; the others are kept.
            LabError: the Dask cluster cannot be used.
        """
        is_local = self._scheduler is None
        if is_local and any(self._store.next_seed(run) is not None for run in self._all_runs):
            ensure_compiled(self._console)

        try:
            if stop_when_decided:
                self._simulate_until_decided()
            else:
                self._simulate_up_to(self._rounds)
        finally:
            # An interrupted sweep also gets its tables.
            attempts = self._attempts_of_sweep()
            write_results(self._study, attempts, self._rounds)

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
            if Conclusion.from_attempts(self._attempts_of_sweep()).is_decided:
                self._console.text(describe_early_stop(last_round, self._rounds))
                self._rounds = last_round
                return
            last_round *= 2
            self._simulate_up_to(last_round)

    def _simulate_up_to(self, last_round: int) -> None:
        """Simulate the runs up to this round that are missing, and repeat the unknown ones."""
        runs = [run for run in self._all_runs if run.round <= last_round]
        for _ in range(RUN_ATTEMPTS_MAX):
            pending = self._pending_experiments(runs)
            if not pending:
                return
            title = f"Simulating {len(pending)} of {pluralize(len(runs), 'run')}"
            self._simulate_batch(pending, title)

    def _pending_experiments(self, runs: Iterable[PlannedRun]) -> dict[PlannedRun, Experiment]:
        pending = {}
        for run in runs:
            seed = self._store.next_seed(run)
            if seed is not None and run not in self._error_by_run:
                experiment = self._study.experiments[run.variant]
                pending[run] = experiment.model_copy(update={"seed": seed})
        return pending

    def _simulate_batch(self, experiments: Mapping[PlannedRun, Experiment], title: str) -> None:
        self._study.verify_and_record_inputs()
        with self._console.step(title, TIMEOUT_S) as step:
            results = _simulate_in_parallel(self._study.plan, experiments, self._scheduler)
            for done, (run, result) in enumerate(results, start=1):
                self._record(run, experiments[run].seed, result)
                step.set_detail(f"{done} of {len(experiments)}")

    def _record(self, run: PlannedRun, seed: int, result: SimulatedRun | LabError) -> None:
        if isinstance(result, LabError):
            settings = ", ".join([*run.variant.settings, f"seed={seed}"])
            self._error_by_run[run] = f"{settings}: {result}"
        else:
            self._store.add(run, result)

        latest_attempt = self._attempts_of_run(run)[-1]
        self._console.text(latest_attempt.terminal_line(run.variant.title))

    def _attempts_of_sweep(self) -> AttemptsByVariant:
        return attempts_by_variant(self._study, self._all_runs, self._attempts_of_run)

    def _attempts_of_run(self, run: PlannedRun) -> list[Attempt]:
        attempts = self._store.read(run)
        if error := self._error_by_run.get(run):
            attempts.append(_failed_attempt(run, error))
        return attempts


def create_study_jobs(
    plan: StudyPlan, experiments: Mapping[PlannedRun, Experiment]
) -> dict[PlannedRun, SimulationJob]:
    """Return a job for each run, which records the `lab run` command that repeats it."""

    def command_of(run: PlannedRun) -> str:
        return format_run_command(
            plan.experiment, overridden_by(plan.changes, run.variant.settings)
        )

    return create_jobs(experiments, command_of)


def _simulate_in_parallel(
    plan: StudyPlan, experiments: Mapping[PlannedRun, Experiment], scheduler: str | None
) -> Iterator[tuple[PlannedRun, SimulatedRun | LabError]]:
    """Return each run with its result or its error, in the order in which they finish."""
    jobs = create_study_jobs(plan, experiments)
    calls = {run: partial(simulate_for_sweep, jobs[run], run.variant.settings) for run in jobs}
    if scheduler is None:
        advice = "run the same command again to continue"
        return parallel.results_as_completed(calls, TIMEOUT_S, advice)
    return dask_cluster.run_jobs_on_dask(calls, scheduler, TIMEOUT_S)


def _failed_attempt(run: PlannedRun, error: str) -> Attempt:
    empty_cells = {"seed": "", "history_sha256": ""}  # These columns of runs.csv stay blank.
    name = f"round {run.round}"
    return Attempt(name, verdict=None, round=run.round, problem=error, simulation=empty_cells)


def _count_unknown_runs(attempts: AttemptsByVariant) -> int:
    unknown = 0
    for variant_attempts in attempts.values():
        latest_by_round = {attempt.round: attempt for attempt in variant_attempts}
        unknown += sum(attempt.outcome == "unknown" for attempt in latest_by_round.values())
    return unknown
