"""Runs an experiment on the lab's kind cluster."""

from collections.abc import Sequence
from pathlib import Path

from lab.adapters.clock import SystemClock
from lab.backends import judging, provenance, shipper_input, time_lapse
from lab.backends.kind import calibration, execution, local_lab
from lab.backends.kind.release import Release
from lab.backends.kind.world import KindWorld
from lab.checkers.doubts.table import DOUBTS
from lab.experiments.experiment import Experiment
from lab.experiments.real_time import with_real_time_command
from lab.history.sizing import SizingRecord
from lab.live.console import LabConsole
from lab.logs.deployment import Deployment
from lab.logs.plan import plan_lines
from lab.runner.folder import choose_folder
from lab.runner.life_cycle import RunOutcome
from lab.runner.run import Request
from lab.sizing.calibration import discard_calibration
from lab.sizing.corrections import Corrections


def run(
    experiment: Experiment,
    out: Path | None,
    command: str,
    console: LabConsole,
    *,
    first: SizingRecord | None = None,
    arms: Sequence[Experiment] = (),
    has_next_run: bool = False,
) -> judging.JudgedRun:
    """Adapt the experiment to this machine, run it, judge it and write the report.

    Args:
        experiment: a validated experiment.
        out: the run's folder, or None for `runs/UTC-name`.
        command: the command that repeats the run, for the history.
        console: shows the run.
        first: the sizing of the run that this one is compared with. Without it, the calibration is used.
        arms: the experiments of the study that the run belongs to.
        has_next_run: the command makes another run after this one.

    Raises:
        LabError: the run was refused, aborted or not healed.
    """
    choose_folder(experiment.name, out, Path("runs"), SystemClock())  # A folder that is taken is refused now, not after minutes.
    deployment = _check_shipper(experiment, console)
    local_lab.ensure_engine_for(console, experiment)
    start = first or calibration.starting_record(console, experiment, arms)
    adapted = Corrections(start.calibrated_values).apply(experiment)
    for sentence in with_real_time_command(time_lapse.real_time_differences(adapted, deployment), command, adapted.workload.backlog_s):
        console.text(f"warning: {sentence}")
    local_lab.ensure_cluster_for(console, adapted)
    world = KindWorld(console, experiment, start=start, deployment=deployment)
    request = Request(adapted, command=command, git=provenance.git_state(), out=out)
    with Release(console, has_next_run=has_next_run or bool(arms)) as release:
        judged = judge_outcome(execution.execute(request, world, console, release, is_watched=True), console)
    found = {doubt.name for doubt in judged.verdict.doubts}
    doubts_machine = any(doubt.is_about_machine and doubt.name in found for doubt in DOUBTS)
    uses_calibration = world.sizing and world.sizing.uses_calibration
    if uses_calibration and doubts_machine and not arms:  # The runs of a study keep it, so that they stay comparable.
        discard_calibration()
        console.text("The machine may also have spoiled the calibration, so the next run measures the cost of a log line again.")
    return judged


def judge_outcome(outcome: RunOutcome, console: LabConsole) -> judging.JudgedRun:
    """Judge a run that has ended, and write its report.

    Raises:
        LabError: it was aborted or not healed.
    """
    if outcome.error is not None:
        _report_incomplete(console, outcome.folder)
        raise outcome.error
    return judging.judge_and_report(outcome.folder)


def _report_incomplete(console: LabConsole, folder: Path) -> None:
    """Write the report of an incomplete run, if possible. Errors here must not hide the run's own error."""
    try:
        judging.judge_and_report(folder)
    except Exception as error:  # noqa: BLE001  # for example a full disk; the run's own error is raised later
        console.text(f"the incomplete run is in {folder}, but cannot be judged: {type(error).__name__}: {error}")
    else:
        console.text(f"report of the incomplete run: {folder / 'report.html'}")


def _check_shipper(experiment: Experiment, console: LabConsole) -> Deployment | None:
    """Show what the user's shipper gets from the lab, and return its deployment, if it is one."""
    for sentence in shipper_input.config_warnings(experiment):
        console.text(f"warning: {sentence}")
    if deployment := shipper_input.deployment_of(experiment, console):
        (checked,), lines = shipper_input.with_checked_images([deployment])
        console.text(*plan_lines(deployment), *lines)
        return checked
    return None
