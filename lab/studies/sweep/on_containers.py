"""Runs a sweep on containers, one run after another.

A *round* runs each variant of the experiment once, and a run whose result is unknown gets further
*attempts*. The results are written after each attempt, and the same command continues the sweep.
"""

from collections.abc import Sequence
from dataclasses import replace
from itertools import groupby

from lab.adapters.clock import SystemClock
from lab.core.errors import Aborted, LabError, NotHealed, Refused
from lab.core.formatting import pluralize
from lab.experiments.experiment import Experiment
from lab.live.console import LabConsole
from lab.report.sweep.attempts import AttemptsByVariant, must_be_repeated
from lab.report.sweep.conclusion import Conclusion
from lab.runner.interrupts import Interrupted
from lab.studies.attempts import completed_verdict, has_conclusive_run, read_attempts
from lab.studies.containers import ContainerRunner
from lab.studies.duration import describe_minutes
from lab.studies.fix import extend_to_outlast
from lab.studies.study import Study
from lab.studies.sweep.plan import RUN_ATTEMPTS_MAX, PlannedRun, alternating_runs
from lab.studies.sweep.results import describe_early_stop, print_results, write_results
from lab.studies.sweep.sizing import SweepSizing


class ContainerSweep:
    """Executes `rounds` rounds of the study's variants. Call `run` only once."""

    def __init__(
        self, study: Study, runner: ContainerRunner, rounds: int, console: LabConsole
    ) -> None:
        self._study = study
        self._runner = runner
        self._rounds = rounds
        self._console = console

        self._sizing = SweepSizing(study)
        self._all_runs = list(alternating_runs(list(study.experiments), rounds, study.plan.seed))
        self._attempted: list[PlannedRun] = []
        self._failed: list[PlannedRun] = []

    def run(self, *, stop_early: bool = False) -> int:
        """Execute the runs that are missing or unknown, and return the number that stay unknown.

        With `stop_early`, no further round starts once the runs have decided between the variants.

        Raises:
            Aborted: some runs failed; the others are finished.
            LabError: a run was refused, interrupted or not healed, which ends the sweep.
        """
        self._sizing.warn_of_larger_variant(self._console)
        pending = [run for run in self._all_runs if self._needs_attempt(run)]
        if pending:
            self._prepare(pending)
            self._execute_rounds(pending, stop_early=stop_early)

        attempts = self._read_attempts()
        write_results(self._study, attempts)
        print_results(self._study, attempts, self._console)
        if self._failed:
            cause = f"{len(self._failed)} of {pluralize(len(self._attempted), 'run')} failed"
            raise Aborted("finish the sweep", cause, "run the same command again to retry them")
        return sum(self._needs_attempt(run) for run in self._attempted)

    def _needs_attempt(self, run: PlannedRun) -> bool:
        verdict = completed_verdict(self._study.folder / run.folder)
        return verdict is None or must_be_repeated(verdict)

    def _prepare(self, pending: Sequence[PlannedRun]) -> None:
        experiments = [self._study.experiments[run.variant] for run in pending]
        minutes = describe_minutes(experiments, on_kind=self._study.plan.is_on_kind)
        self._console.text(f"This takes {minutes} for {pluralize(len(pending), 'run')}.")
        self._runner.prepare(list(self._study.experiments.values()), self._rounds)

    def _execute_rounds(self, pending: Sequence[PlannedRun], *, stop_early: bool) -> None:
        clock = SystemClock()
        started_s = clock.now_s()

        for round_number, runs in groupby(pending, key=lambda run: run.round):
            if stop_early and Conclusion.from_attempts(self._read_attempts()).is_decided:
                self._console.text(describe_early_stop(round_number - 1, self._rounds))
                return
            for run in runs:
                runs_left = len(pending) - len(self._attempted)
                self._announce(run, runs_left, elapsed_s=clock.now_s() - started_s)
                self._execute(run)

    def _announce(self, run: PlannedRun, runs_left: int, elapsed_s: float) -> None:
        """Print a line such as `run 3 of 8: rsyslog, about 42 min left`."""
        total = len(self._all_runs)
        line = f"run {total - runs_left + 1} of {total}: {run.variant.title}"
        if self._attempted:
            mean_run_s = elapsed_s / len(self._attempted)
            line += f", about {mean_run_s * runs_left / 60:.0f} min left"
        self._console.text(line)

    def _execute(self, run: PlannedRun) -> None:
        """Execute a run. If it fails in a way that need not affect the next one, only report it."""
        self._attempted.append(run)
        try:
            self._attempt_until_known(run)
        except LabError as error:
            if isinstance(error, NotHealed | Refused) or isinstance(error.__cause__, Interrupted):
                raise
            self._console.error(error)
            self._failed.append(run)

    def _attempt_until_known(self, run: PlannedRun) -> None:
        references = self._sizing.reference_runs(run)
        keep_caps = self._sizing.keeps_caps(run.variant)

        for _ in range(RUN_ATTEMPTS_MAX):
            try:
                experiment = self._experiment_of(run)
                verdict = self._runner.run(run, experiment, references, keep_caps=keep_caps)
            finally:
                write_results(self._study, self._read_attempts())
            if not must_be_repeated(verdict):
                return

    def _experiment_of(self, run: PlannedRun) -> Experiment:
        """Return the run's experiment, such that it does not stop earlier than its controls did."""
        study = self._study
        experiment = study.experiments[run.variant]

        # A run's *control* has the settings of the first variant, but the run's values of `--vary`.
        control = replace(study.first_variant, varied=run.variant.varied)
        if run.variant == control:
            return experiment
        control_runs = [study.folder_of(control, number) for number in range(1, run.round + 1)]
        return extend_to_outlast(experiment, filter(has_conclusive_run, control_runs))

    def _read_attempts(self) -> AttemptsByVariant:
        attempts = self._study.empty_attempts()
        for run in self._all_runs:
            folder = self._study.folder / run.folder
            attempts[run.variant.values] += read_attempts(folder, f"round {run.round}", run.round)
        return attempts
