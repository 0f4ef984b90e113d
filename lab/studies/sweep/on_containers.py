"""Runs a sweep on containers, one run after another.

A *round* runs each variant of the experiment once, and a run that `must_be_repeated` gets further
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
from lab.report.sweep.attempts import Attempt, AttemptsByVariant, must_be_repeated
from lab.report.sweep.conclusion import Conclusion
from lab.runner.interrupts import Interrupted
from lab.studies.attempts import (
    RUN_ATTEMPTS_MAX,
    completed_verdict,
    has_conclusive_run,
    read_attempts,
)
from lab.studies.containers import ContainerRunner
from lab.studies.control import extend_to_outlast
from lab.studies.duration import describe_minutes
from lab.studies.study import Study
from lab.studies.sweep.plan import PlannedRun, Variant, alternating_runs
from lab.studies.sweep.results import (
    attempts_by_variant,
    describe_early_stop,
    print_results,
    write_results,
)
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

    def run(self, *, stop_when_decided: bool = False) -> int:
        """Execute the runs that are missing or unknown, and return the number that stay unknown.

        With `stop_when_decided`, no further round starts once the comparison is decided.

        Raises:
            Aborted: some runs failed; the others are finished.
            LabError: an error has ended the sweep; see `_ends_sweep`.
        """
        self._sizing.warn_of_larger_variant(self._console)
        pending = [run for run in self._all_runs if self._needs_attempt(run)]
        if pending:
            self._prepare(pending)
            self._execute_rounds(pending, stop_when_decided=stop_when_decided)

        attempts = self._read_attempts()
        write_results(self._study, attempts, self._rounds)
        print_results(self._study, attempts, self._console)
        if self._failed:
            cause = f"{len(self._failed)} of {pluralize(len(self._attempted), 'run')} failed"
            raise Aborted("finish the sweep", cause, "run the same command again to retry them")
        return sum(self._needs_attempt(run) for run in self._attempted)

    def _needs_attempt(self, run: PlannedRun) -> bool:
        verdict = completed_verdict(self._study.folder / run.folder_name)
        return verdict is None or must_be_repeated(verdict)

    def _prepare(self, pending: Sequence[PlannedRun]) -> None:
        experiments = [self._study.experiments[run.variant] for run in pending]
        minutes = describe_minutes(experiments, on_kind=self._study.plan.is_on_kind)
        self._console.text(f"This takes {minutes} for {pluralize(len(pending), 'run')}.")
        self._runner.prepare(list(self._study.experiments.values()), self._rounds)

    def _execute_rounds(self, pending: Sequence[PlannedRun], *, stop_when_decided: bool) -> None:
        clock = SystemClock()
        started_s = clock.now_s()

        for round_number, runs in groupby(pending, key=lambda run: run.round):
            if stop_when_decided and Conclusion.from_attempts(self._read_attempts()).is_decided:
                self._console.text(describe_early_stop(round_number - 1, self._rounds))
                self._rounds = round_number - 1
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
        self._attempted.append(run)
        try:
            self._attempt_and_repeat(run)
        except LabError as error:
            if _ends_sweep(error):
                raise
            self._console.error(error)
            self._failed.append(run)

    def _attempt_and_repeat(self, run: PlannedRun) -> None:
        sizing_source = self._sizing.source_for(run)
        for _ in range(RUN_ATTEMPTS_MAX):
            try:
                experiment = self._experiment_of(run)
                verdict = self._runner.run(run, experiment, sizing_source)
            finally:
                write_results(self._study, self._read_attempts(), self._rounds)
            if not must_be_repeated(verdict):
                return

    def _experiment_of(self, run: PlannedRun) -> Experiment:
        """Return the run's experiment, made to watch the recovery as long as its controls did."""
        experiment = self._study.experiments[run.variant]
        control = self._control_of(run.variant)
        if run.variant == control:
            return experiment

        folders = [self._study.folder_of(control, number) for number in range(1, run.round + 1)]
        return extend_to_outlast(experiment, filter(has_conclusive_run, folders))

    def _control_of(self, variant: Variant) -> Variant:
        """Return the variant to compare with: the first arm, with the same values of `--vary`."""
        return replace(self._study.first_variant, varied_settings=variant.varied_settings)

    def _read_attempts(self) -> AttemptsByVariant:
        def read(run: PlannedRun) -> list[Attempt]:
            folder = self._study.folder / run.folder_name
            return read_attempts(folder, f"round {run.round}", run.round)

        return attempts_by_variant(self._study, self._all_runs, read)


def _ends_sweep(error: LabError) -> bool:
    left_fault_behind = isinstance(error, NotHealed)  # It would spoil the next run.
    needs_other_input = isinstance(error, Refused)
    was_stopped_by_user = isinstance(error.__cause__, Interrupted)
    return left_fault_behind or needs_other_input or was_stopped_by_user
