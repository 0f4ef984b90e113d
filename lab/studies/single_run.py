"""Checks and executes what `lab run` and `lab.api.run` ask for: one experiment, run once.

`RunRequest.load` reads and checks everything before anything starts. `RunRequest.execute` then
hands the experiment to `lab.backends.dispatch`, which runs it on kind (the lab's own containers),
on an existing cluster, or in the simulator.

A *fix* is a change that should prevent the collapse. A run that holds with a fix proves little by
itself, so it is compared with a *control*: the same experiment without the fix (`control.py`).
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, auto
from pathlib import Path
from typing import TYPE_CHECKING, Self

from lab.backends import dispatch
from lab.backends.existing.adaptation import changes_for_existing_cluster
from lab.backends.judging import JudgedRun, print_summary
from lab.checkers.verdict import Verdict
from lab.experiments.experiment import Experiment
from lab.experiments.load import load_experiment, read_source
from lab.live.console import LabConsole
from lab.report.fix_effect import FixEffect, judge_with_fix
from lab.report.fix_terminal import conclusion_paragraphs, cost_lines
from lab.studies.control import extend_to_outlast, find_control, run_in_full, run_or_reuse_control
from lab.studies.duration import describe_run_duration
from lab.studies.fix import FixTest
from lab.studies.own_shipper import prepare_own_shipper, refuse_unrunnable
from lab.studies.shared_caps import inherit_sizing

if TYPE_CHECKING:
    from lab.backends.existing.remote import RemoteTarget


class RunsOn(Enum):
    """Says where an experiment runs."""

    KIND = auto()
    EXISTING_CLUSTER = auto()
    SIMULATOR = auto()


@dataclass(frozen=True, slots=True)
class RunRequest:
    """Holds the checked arguments of a run.

    Args:
        experiment: the experiment with all changes and fixes applied.
        runs_on: kind, an existing cluster or the simulator.
        command: the command line that repeats the run. The run's history records it.
        target: the existing cluster, if the run uses one.
        fix: the fixes under test, if there are any.
        control_command: the command line that repeats the control.
    """

    experiment: Experiment
    runs_on: RunsOn
    command: str
    target: "RemoteTarget | None"
    fix: FixTest | None = None
    control_command: str = ""

    @classmethod
    def load(
        cls,
        name: str,
        changes: Sequence[str],
        fixes: Sequence[str],
        world: str,
        target: "RemoteTarget | None",
    ) -> Self:
        """Load the experiment with this name or path, without starting anything.

        For example: `RunRequest.load("cascade", ["workload.pods=40"], ["rsyslog"], "kind", None)`.

        Raises:
            Refused: an argument is wrong, or the world does not support the experiment.
        """
        source = read_source(name)
        settings = changes_for_existing_cluster(source, changes) if target else changes

        if fixes:
            fix = FixTest.load(source, settings, fixes)
            experiment = fix.fixed
        else:
            fix = None
            experiment = load_experiment(source, settings)
        refuse_unrunnable(experiment, world, existing_cluster=target is not None)

        runs_on = RunsOn.EXISTING_CLUSTER if target else RunsOn.KIND
        if world == "sim":
            runs_on = RunsOn.SIMULATOR
            changes = _without_seed(changes)  # The simulator adds each run's seed to its command.

        control_command = dispatch.format_run_command(name, changes)
        command = dispatch.format_run_command(name, changes, fixes)
        if target:
            command += f" {target.context.options}"
        return cls(experiment, runs_on, command, target, fix, control_command)

    def execute(self, out: Path | None, console: LabConsole) -> JudgedRun:
        """Run and judge the experiment, and print its summary.

        `out` is the folder of the run, or None for `runs/UTC-NAME`.

        Raises:
            LabError: a run was refused, aborted or not healed.
        """
        if self.fix is None:
            run = self._run(self.experiment, out, console)
        elif self.runs_on is RunsOn.KIND:
            run = self._test_fix_on_kind(self.fix, out, console)
        elif self.runs_on is RunsOn.SIMULATOR:
            run = self._test_fix_in_simulator(self.fix, out, console)
        else:
            run = self._test_fix_without_control(self.fix, out, console)

        print_summary(run, console)
        return run

    def simulate_seeds(
        self, out: Path | None, console: LabConsole, repeat: int
    ) -> dict[Path, Verdict]:
        """Simulate `repeat` consecutive seeds, and return the verdict of each run by its folder."""
        from lab.backends.simulator import run_seeds  # noqa: PLC0415  # The import takes seconds.

        verdict_by_folder = run_seeds(self.experiment, out, self.command, console, repeat)

        if self.fix:
            effect = self.fix.effect(self._simulate_controls(self.fix, console, repeat))
            _print_conclusion(effect, list(verdict_by_folder.values()), console)
            return {
                folder: judge_with_fix(effect, verdict)
                for folder, verdict in verdict_by_folder.items()
            }
        return verdict_by_folder

    def print_plan(self, out: Path | None, console: LabConsole) -> None:
        """Print what a run on containers would do, for `--dry-run`."""
        if self.fix:
            console.text(*self.fix.describe_changes())
            if not self.target:
                console.text(_describe_planned_control(self.fix, out))
        own_shipper = prepare_own_shipper(self.experiment, console, dry_run=True)
        dispatch.print_plan(self.experiment, console, self.target, own_shipper)

    def _run(self, experiment: Experiment, out: Path | None, console: LabConsole) -> JudgedRun:
        if self.runs_on is not RunsOn.SIMULATOR:
            console.text(describe_run_duration(experiment, on_kind=self.runs_on is RunsOn.KIND))

        world = "sim" if self.runs_on is RunsOn.SIMULATOR else "kind"  # "kind" means containers.
        own_shipper = prepare_own_shipper(experiment, console)
        return dispatch.run_experiment(
            experiment, world, out, self.command, console, self.target, own_shipper=own_shipper
        )

    def _test_fix_on_kind(self, fix: FixTest, out: Path | None, console: LabConsole) -> JudgedRun:
        control = run_or_reuse_control(fix, out, self.control_command, console)

        # The nodes' CPU limits are derived from the control, and the run lasts at least as long.
        sizing = inherit_sizing([control.folder], fix.fixed, fix.inheritance)
        experiment = extend_to_outlast(fix.fixed, [control.folder])
        own_shipper = prepare_own_shipper(experiment, console)
        run = dispatch.run_experiment(
            experiment,
            "kind",
            out,
            self.command,
            console,
            own_shipper=own_shipper,
            sizing_to_follow=sizing,
        )

        return run.add_fix_effect(fix.effect_on_kind(run, control))

    def _test_fix_in_simulator(
        self, fix: FixTest, out: Path | None, console: LabConsole
    ) -> JudgedRun:
        run = self._run(run_in_full(fix.fixed), out, console)
        return run.add_fix_effect(fix.effect(self._simulate_controls(fix, console, repeat=1)))

    def _test_fix_without_control(
        self, fix: FixTest, out: Path | None, console: LabConsole
    ) -> JudgedRun:
        run = self._run(run_in_full(fix.fixed), out, console)
        return run.add_fix_effect(fix.effect(unfixed=[]))

    def _simulate_controls(self, fix: FixTest, console: LabConsole, repeat: int) -> list[Verdict]:
        from lab.backends.simulator import verdicts_of_seeds  # noqa: PLC0415  # As above.

        return verdicts_of_seeds(fix.unfixed, self.control_command, console, repeat)


def _print_conclusion(effect: FixEffect, simulated: Sequence[Verdict], console: LabConsole) -> None:
    console.text("", *conclusion_paragraphs(effect, simulated, simulated=True), hang=0)
    costs = cost_lines(effect, simulated, console.columns, simulated=True, verbose=console.verbose)
    console.line(*costs)


def _without_seed(changes: Sequence[str]) -> list[str]:
    return [change for change in changes if change.partition("=")[0].strip() != "seed"]


def _describe_planned_control(fix: FixTest, out: Path | None) -> str:
    conditions = fix.describe_conditions()
    control_folder = find_control(fix.unfixed, out)
    if control_folder:
        return f"The fix would be compared with {control_folder}, {conditions}."
    return (
        f"The fix would be compared with a first run without it, {conditions}. "
        "That run doubles the time."
    )
