"""Compares runbooks by the time until the platform recovers.

A *runbook* is a list of actions that an operator takes during an incident. The comparison is a
sweep, which runs each of its *arms* once in every round. There is an arm for each runbook, and a
*control* that does nothing. Stored runs, such as one in which the user acted by hand, can be shown
beside them.
"""

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from lab.core import screen
from lab.core.errors import Command, Refused
from lab.core.files import write_atomically
from lab.core.formatting import join_with_and, pluralize
from lab.core.paths import expand_user
from lab.experiments.load import read_source
from lab.experiments.runbook_files import load_runbook, runbook_override
from lab.faults.do_nothing import DoNothing
from lab.faults.operator_action import OperatorAction
from lab.live.console import LabConsole
from lab.report.folder import read_and_judge
from lab.report.runbooks import (
    RunbookRun,
    markdown_table,
    render_comparison,
    screen_lines,
    summarize_for_comparison,
)
from lab.studies.attempts import attempt_folders, completed_verdict, report_href
from lab.studies.experiment_loader import ExperimentLoader
from lab.studies.own_shipper import refuse_unrunnable
from lab.studies.study import Study
from lab.studies.sweep.plan import StudyPlan, as_arm_name, parse_variants

CONTROL: Final = "do-nothing"
"""This is the name of the control arm, and of its only action."""

PAGE_FILE = "recovery.html"
TABLE_FILE = "recovery.md"

ORDER_SEED = 20190115
"""The seed shuffles the arms. It is fixed, because a sweep continues only with the same seed."""

LINES_BESIDE_RESULT = 4
"""The printed table leaves this much of the screen to the command's other output."""

RunbooksByName = Mapping[str, Sequence[OperatorAction]]


@dataclass(frozen=True, slots=True)
class RunbookComparison:
    """Holds a planned comparison: a sweep over the runbooks, and the stored runs beside it."""

    study: Study
    loader: ExperimentLoader
    stored_runs: Sequence[RunbookRun]

    @property
    def has_runs_to_execute(self) -> bool:
        return bool(self.study.experiments)

    def print_plan(self, rounds: int, console: LabConsole) -> None:
        """Print the runs that would be compared, without changing anything."""
        if self.has_runs_to_execute:
            self.study.claim_folder(console, dry_run=True)

        for variant, experiment in self.study.experiments.items():
            actions = join_with_and([step.action for step in experiment.runbook])
            console.line(f"{variant.title}: {pluralize(rounds, 'run')} with {actions}")
        for run in self.stored_runs:
            console.line(f"{run.runbook}: a stored run")
        console.line(f"The results would be in {self.study.folder}.")

    def run(self, rounds: int, console: LabConsole) -> int:
        """Execute the missing runs, write the results, and return how many runs stay unknown.

        Raises:
            LabError: as for a sweep. The page then has the runs that were finished.
        """
        if not self.has_runs_to_execute:
            self._write_results(rounds, console)
            return 0

        # Comparing only stored runs must work without the clients for containers.
        from lab.studies.containers import ContainerRunner  # noqa: PLC0415
        from lab.studies.sweep.on_containers import ContainerSweep  # noqa: PLC0415

        self.study.claim_folder(console)
        try:
            with ContainerRunner(self.study, self.loader, console, target=None) as runner:
                return ContainerSweep(self.study, runner, rounds, console).run()
        finally:
            self._write_results(rounds, console)

    def _write_results(self, rounds: int, console: LabConsole) -> None:
        runs = [*self._read_sweep_runs(rounds), *self.stored_runs]
        if not runs:
            return
        runs.sort(key=lambda run: not run.is_control)  # The control comes first.

        folder = self.study.folder
        table = markdown_table(runs)
        try:
            folder.mkdir(parents=True, exist_ok=True)
            write_atomically(folder / TABLE_FILE, table)
            write_atomically(folder / PAGE_FILE, render_comparison(runs, self.study.plan.changes))
        except OSError as error:
            cause = error.strerror or str(error)
            advice = "choose another folder with --out"
            raise Refused(f"write to {folder}", cause, advice) from error

        if console.verbose:
            console.line(table)
        else:
            room = screen.LINES - LINES_BESIDE_RESULT
            console.line("", *screen_lines(runs, room, console.columns))
        console.text(f"page: {folder / PAGE_FILE}, table: {folder / TABLE_FILE}")

    def _read_sweep_runs(self, rounds: int) -> list[RunbookRun]:
        runs = []
        for variant in self.study.experiments:
            for round_number in range(1, rounds + 1):
                for folder in attempt_folders(self.study.folder_of(variant, round_number)):
                    verdict = completed_verdict(folder)
                    if verdict and verdict.recovery:
                        runs.append(_read_run(folder, variant.title, report_href(folder.name)))
        return runs


def plan_comparison(
    arguments: Sequence[str], experiment: str, changes: Sequence[str], out: Path
) -> RunbookComparison:
    """Plan the comparison of the runbooks and stored runs that `arguments` name.

    The control is added, unless one of the arguments is a control.

    Raises:
        Refused: a runbook, a stored run or the experiment cannot be used.
    """
    runbooks, stored_runs = _read_arguments(arguments)
    if runbooks and not _has_control(runbooks, stored_runs):
        runbooks = _with_control(runbooks)

    # A study stores its arms as text, in the form of the option `--arm`.
    arms = tuple(
        f"{name}: {shlex.quote(runbook_override(steps))}" for name, steps in runbooks.items()
    )
    plan = StudyPlan(experiment, tuple(changes), varied=(), seed=ORDER_SEED, arms=arms)
    variants = parse_variants((), arms) if arms else []

    loader = ExperimentLoader(read_source(experiment), changes)
    loader = loader.with_stored_experiments(plan, variants, out)
    experiments = {variant: loader.load(variant.settings) for variant in variants}

    for loaded in experiments.values():
        refuse_unrunnable(loaded, "kind")
        if loaded.hold:
            cause = "each run would wait for you to end it"
            raise Refused(f"compare runbooks in {experiment}", cause, "add --set hold=false")
    return RunbookComparison(Study("sweep", out, plan, experiments), loader, stored_runs)


def _read_arguments(arguments: Sequence[str]) -> tuple[RunbooksByName, list[RunbookRun]]:
    """Read each folder among the arguments as a stored run, and everything else as a runbook."""
    runbooks = {}
    stored_runs = []
    for argument in arguments:
        path = expand_user(argument)
        if argument and path.is_dir():  # An empty argument would mean the current folder.
            report = path.resolve() / "report.html"
            stored_runs.append(_read_run(path, f"{report.parent.name} (stored)", report.as_uri()))
            continue

        steps = load_runbook(argument)
        name = _runbook_name(argument)
        if name in runbooks:
            cause = f"another runbook is also called {name}"
            raise Refused(f"compare {argument}", cause, "name each once, or rename a file")
        runbooks[name] = steps
    return runbooks, stored_runs


def _has_control(runbooks: RunbooksByName, stored_runs: Sequence[RunbookRun]) -> bool:
    for steps in runbooks.values():
        if {step.action for step in steps} == {CONTROL}:
            return True
    return any(run.is_control for run in stored_runs)


def _with_control(runbooks: RunbooksByName) -> RunbooksByName:
    """Put a control first, which does nothing at the time of the first runbook's first action."""
    if CONTROL in runbooks:
        cause = "this is the name of the control, but the runbook does something"
        raise Refused(f"compare {CONTROL}", cause, "rename its file")

    first_step = next(iter(runbooks.values()))[0]
    # An action is due `wait_s` after the stage of the failure that `after_link` names.
    control_step = DoNothing(
        action=CONTROL, after_link=first_step.after_link, wait_s=first_step.wait_s
    )
    return {CONTROL: [control_step], **runbooks}


def _runbook_name(argument: str) -> str:
    """Return "shed" for `books/shed.yaml`, and "monday" for `runs/monday/runbook.yaml`."""
    path = Path(argument)
    name = path.resolve().parent.name if path.stem == "runbook" else path.stem
    return as_arm_name(name).strip() or "runbook"


def _read_run(folder: Path, name: str, href: str) -> RunbookRun:
    history, verdict = read_and_judge(folder)
    # The recovery is timed only with a runbook, or if `hold` kept the run open for the user.
    if verdict.recovery is None:
        cause = "it has no runbook and was not held"
        advice = Command("lab run rehearsal --runbook NAME")
        raise Refused(f"compare the run {folder}", cause, advice)
    return summarize_for_comparison(name, href, history, verdict, verdict.recovery)
