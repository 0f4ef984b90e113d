"""Checks and executes what `lab run` and `lab.api.run` ask for: one experiment, alone or as a test of fixes."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from lab.backends import dispatch, judging
from lab.backends.existing.expectation import changes_for_existing_cluster
from lab.checkers.verdict import Verdict
from lab.experiments.experiment import Experiment
from lab.experiments.load import load_experiment, read_source
from lab.live.console import LabConsole
from lab.report.fix_effect import conclusion_lines
from lab.studies.duration import announce_run
from lab.studies.fix import FixTest, outlasting

if TYPE_CHECKING:
    from lab.backends.existing.remote import RemoteTarget


@dataclass(frozen=True, slots=True)
class RunRequest:
    """Holds the checked arguments of a run.

    Args:
        experiment: with all changes and fixes.
        world: kind or sim.
        command: repeats the run. The simulator adds its world and the seed.
        target: an existing cluster to use instead of kind.
        fix: the fixes under test, if there are any.
        unfixed_command: repeats the run without them.
    """

    experiment: Experiment
    world: str
    command: str
    target: "RemoteTarget | None"
    fix: FixTest | None = None
    unfixed_command: str = ""

    @classmethod
    def load(cls, name: str, changes: Sequence[str], fixes: Sequence[str], world: str, target: "RemoteTarget | None") -> "RunRequest":
        """Load the experiment with this name or path, without starting anything.

        Raises:
            Refused: an argument is wrong, or the world does not support the experiment.
        """
        source = read_source(name)
        applied = changes_for_existing_cluster(source, changes) if target else changes
        fix = FixTest.load(source, applied, fixes) if fixes else None
        experiment = fix.fixed if fix else load_experiment(source, applied)
        dispatch.refuse_unsupported(experiment, world, existing_cluster=target is not None)
        shown = [change for change in changes if world != "sim" or change.partition("=")[0].strip() != "seed"]
        context = f" {target.context.options}" if target else ""
        return cls(experiment, world, dispatch.run_command(name, shown, fixes) + context, target, fix, dispatch.run_command(name, shown))

    def print_plan(self, out: Path | None, console: LabConsole) -> None:
        """Print what a run on containers would do."""
        if self.fix:
            console.text(*self.fix.describe_changes())
        if self.fix and not self.target:
            size = self.fix.describe_size()
            if folder := self.fix.find_unfixed_run(out):
                console.text(f"The fix would be compared with {folder}, {size}.")
            else:
                console.text(f"The fix would be compared with a first run without it, {size}. That run doubles the time.")
        dispatch.print_plan(self.experiment, console, self.target)

    def execute(self, out: Path | None, console: LabConsole) -> judging.JudgedRun:
        """Run and judge the experiment, and print its summary. An existing cluster gets no second run without the fixes.

        Raises:
            LabError: a run was refused, aborted or not healed.
        """
        unfixed = None
        if self.fix and self.world == "kind" and not self.target:
            unfixed = self.fix.unfixed_run_on_kind(out, self.unfixed_command, console)
        elif self.world == "kind":
            console.text(announce_run(self.experiment, on_kind=not self.target))
        first = self.fix.record_to_follow(unfixed.folder) if self.fix and unfixed else None
        experiment = outlasting(self.experiment, [unfixed.folder] if unfixed else []) if self.fix else self.experiment
        run = dispatch.run_experiment(experiment, self.world, out, self.command, console, self.target, first=first)
        if self.fix and unfixed:
            run.add_fix_effect(self.fix.effect_on_kind(run, unfixed))
        elif self.fix:
            run.add_fix_effect(self.fix.effect(self._simulate_unfixed(console, 1) if self.world == "sim" else []))
        judging.print_summary(run, console)
        return run

    def simulate_seeds(self, out: Path | None, console: LabConsole, repeat: int) -> dict[Path, Verdict]:
        """Simulate consecutive seeds, print their summary, and return the verdict of each run by its folder."""
        from lab.backends.simulator import run_seeds  # noqa: PLC0415  # The import takes seconds.

        verdicts = run_seeds(self.experiment, out, self.command, console, repeat)
        if self.fix:
            effect = self.fix.effect(self._simulate_unfixed(console, repeat))
            console.line("", *conclusion_lines(effect, list(verdicts.values()), simulated=True, columns=console.columns))
        return verdicts

    def _simulate_unfixed(self, console: LabConsole, repeat: int) -> list[Verdict]:
        from lab.backends.simulator import verdicts_of_seeds  # noqa: PLC0415  # The import takes seconds.

        return verdicts_of_seeds(self.fix.unfixed, self.unfixed_command, console, repeat) if self.fix else []
