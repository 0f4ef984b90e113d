"""Compares runbooks: a sweep with one arm for each and a control that does nothing, together with any stored runs."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

from lab.backends.dispatch import refuse_unsupported
from lab.core import screen
from lab.core.errors import Refused
from lab.core.files import write_atomically
from lab.core.formatting import join_with_and, pluralize
from lab.core.paths import expand_user
from lab.experiments.load import read_source
from lab.experiments.runbook_files import load_runbook, runbook_override
from lab.faults.do_nothing import DoNothing
from lab.faults.operator_action import OperatorAction
from lab.live.console import LabConsole
from lab.report.folder import read_and_judge
from lab.report.runbooks import ComparedRun, markdown_table, render_comparison, screen_lines, summarize_for_comparison
from lab.studies.attempts import attempt_folders
from lab.studies.experiment_loader import ExperimentLoader
from lab.studies.study import Study, completed_verdict
from lab.studies.sweep.plan import PlannedRun, StudyPlan, parse_variants

CONTROL = "do-nothing"
PAGE_FILE, TABLE_FILE = "recovery.html", "recovery.md"
ORDER_SEED = 20190115


@dataclass(frozen=True, slots=True)
class RunbookComparison:
    """Holds the sweep that is to be run, which may have no variant, and the stored runs that are shown with it."""

    study: Study
    loader: ExperimentLoader
    stored: Sequence[ComparedRun]

    def print_plan(self, rounds: int, console: LabConsole) -> None:
        """Print the runs, without changing anything."""
        if self.study.experiments:
            self.study.check_folder(console, dry_run=True)
        for variant, experiment in self.study.experiments.items():
            console.line(f"{variant.title}: {pluralize(rounds, 'run')} with {join_with_and([step.action for step in experiment.runbook])}")
        for run in self.stored:
            console.line(f"{run.runbook}: a stored run")
        console.line(f"The results would be in {self.study.folder}.")

    def run(self, rounds: int, console: LabConsole) -> int:
        """Execute the missing runs, write the page and the table, and return the number of runs whose verdict stays unknown.

        Raises:
            LabError: as for a sweep. The page then has the runs that were finished.
        """
        if not self.study.experiments:
            self._write_results(rounds, console)
            return 0
        from lab.studies.containers import ContainerRunner  # noqa: PLC0415  # Stored runs need no clients for containers.
        from lab.studies.sweep.on_containers import run_sweep  # noqa: PLC0415

        self.study.check_folder(console)
        try:
            with ContainerRunner(self.study, self.loader, console, None) as runner:
                return run_sweep(self.study, runner, rounds, console)
        finally:
            self._write_results(rounds, console)

    def _write_results(self, rounds: int, console: LabConsole) -> None:
        folder = self.study.folder
        planned = [PlannedRun(number, variant) for variant in self.study.experiments for number in range(1, rounds + 1)]
        runs = []
        for run in planned:
            for place in attempt_folders(folder / run.folder):
                verdict = completed_verdict(place)
                if verdict and verdict.recovery:
                    runs.append(_read_run(place, run.variant.title, f"{quote(place.name)}/report.html"))
        runs = sorted([*runs, *self.stored], key=lambda run: not run.is_control)
        if not runs:
            return
        table = markdown_table(runs)
        try:
            folder.mkdir(parents=True, exist_ok=True)
            write_atomically(folder / TABLE_FILE, table)
            write_atomically(folder / PAGE_FILE, render_comparison(runs, self.study.plan.changes))
        except OSError as error:
            raise Refused(f"write to {folder}", error.strerror or str(error), "choose another folder with --out") from error
        console.line(*([table] if console.verbose else ["", *screen_lines(runs, screen.LINES - 4, console.columns)]))
        console.text(f"page: {folder / PAGE_FILE}, table: {folder / TABLE_FILE}")


def plan_comparison(arguments: Sequence[str], experiment: str, changes: Sequence[str], out: Path) -> RunbookComparison:
    """Read the runbooks and the stored runs that the arguments name, and add the control if none of them is one.

    Raises:
        Refused: a runbook, a stored run or the experiment cannot be used.
    """
    stored: list[ComparedRun] = []
    runbooks: dict[str, Sequence[OperatorAction]] = {}
    for argument in arguments:
        if (folder := expand_user(argument)).is_dir() and argument:
            stored.append(_read_run(folder, None, (folder.resolve() / "report.html").as_uri()))
            continue
        steps, name = load_runbook(argument), _runbook_name(argument)
        if name in runbooks:
            raise Refused(f"compare {argument}", f"another runbook is also called {name}", "name each once, or rename a file")
        runbooks[name] = steps
    has_control = any(run.is_control for run in stored) or any({step.action for step in steps} == {CONTROL} for steps in runbooks.values())
    if runbooks and not has_control:
        if CONTROL in runbooks:
            raise Refused(f"compare {CONTROL}", "this is the name of the control, but the runbook does something", "rename its file")
        first = next(iter(runbooks.values()))[0]
        runbooks = {CONTROL: [DoNothing(action="do-nothing", after_link=first.after_link, wait_s=first.wait_s)], **runbooks}
    arms = tuple(f"{name}: {shlex.quote(runbook_override(steps))}" for name, steps in runbooks.items())
    plan = StudyPlan(experiment, tuple(changes), (), ORDER_SEED, arms=arms)
    variants = parse_variants((), arms) if arms else []
    loader = ExperimentLoader(read_source(experiment), changes).continuing(plan, variants, out)
    experiments = {variant: loader.load(variant.settings) for variant in variants}
    for loaded in experiments.values():
        refuse_unsupported(loaded, "kind")
        if loaded.hold:
            raise Refused(f"compare runbooks in {experiment}", "each run would wait for you to end it", "add --set hold=false")
    return RunbookComparison(Study("sweep", out, plan, experiments), loader, stored)


def _runbook_name(argument: str) -> str:
    """Name a runbook after its file, or after its run if it was recorded. An arm's name has no colon and no equals sign."""
    path = Path(argument)
    name = path.resolve().parent.name if path.stem == "runbook" else path.stem
    return name.replace(":", "-").replace("=", "-").strip() or "runbook"


def _read_run(folder: Path, runbook: str | None, href: str) -> ComparedRun:
    """Read a run. Without the name of its runbook, it is named after its folder."""
    history, verdict = read_and_judge(folder)
    if verdict.recovery is None:
        raise Refused(f"compare the run {folder}", "it has no runbook and was not held", "lab run rehearsal --runbook NAME")
    name = runbook or f"{folder.resolve().name} (stored)"
    return summarize_for_comparison(name, href, history, verdict, verdict.recovery)
