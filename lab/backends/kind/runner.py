"""Runs an experiment on the lab's kind cluster, from starting the lab to writing the report.

How much load starves a node depends on the machine. So the lab measures what a log line costs here,
which is the *calibration*, and *corrects* the experiment's sizes, such as its backlog, to match.
"""

from collections.abc import Sequence
from pathlib import Path

from lab.adapters.clock import SystemClock
from lab.backends import judging, provenance, time_lapse
from lab.backends.kind import calibration, execution, local_lab
from lab.backends.kind.release import ClusterRelease
from lab.backends.kind.world import KindWorld
from lab.backends.own_shipper import OwnShipper
from lab.checkers.doubts.table import DOUBTS
from lab.checkers.verdict import Verdict
from lab.experiments.experiment import Experiment
from lab.experiments.real_time import with_real_time_command
from lab.history.sizing import SizingRecord
from lab.live.console import LabConsole
from lab.runner.folder import choose_folder
from lab.runner.life_cycle import RunOutcome
from lab.runner.run import ExperimentRequest
from lab.sizing.calibration import discard_calibration
from lab.sizing.corrections import Corrections


def run(  # noqa: PLR0913  # A single run and a study each have options of their own.
    experiment: Experiment,
    out: Path | None,
    command: str,
    console: LabConsole,
    *,
    own_shipper: OwnShipper | None,
    sizing_to_follow: SizingRecord | None = None,
    arms: Sequence[Experiment] = (),
    has_next_run: bool = False,
) -> judging.JudgedRun:
    """Correct the experiment for this machine, run it, judge it and write the report.

    Args:
        experiment: a validated experiment.
        out: the run's folder, or None for `runs/UTC-name`.
        command: the command that repeats the run, for the history.
        console: shows the run.
        own_shipper: the user's shipper, if the experiment has one.
        sizing_to_follow: the sizing of a run to compare with. It replaces the calibration.
        arms: the variants of the experiment, if the run belongs to a study.
        has_next_run: the command makes another run after this one.

    Raises:
        LabError: the run was refused, aborted or not healed.
    """
    # Refuse a bad folder now, and not after minutes.
    choose_folder(experiment.name, out, Path("runs"), SystemClock())
    if own_shipper and own_shipper.plan_lines:
        console.text(*own_shipper.plan_lines)

    local_lab.ensure_engine_for(console, experiment)
    start = sizing_to_follow or calibration.starting_record(console, experiment, arms)
    corrected = Corrections(start.calibrated_values).apply(experiment)

    differences = time_lapse.real_time_differences(corrected, own_shipper)
    for sentence in with_real_time_command(differences, command, corrected.workload.backlog_s):
        console.text(f"warning: {sentence}")

    local_lab.ensure_cluster_for(console, corrected)
    world = KindWorld(console, experiment, start=start, own_shipper=own_shipper)
    request = ExperimentRequest(corrected, command=command, git=provenance.git_state(), out=out)
    with ClusterRelease(console, has_next_run=has_next_run or bool(arms)) as release:
        outcome = execution.execute(request, world, console, release, is_watched=True)
        judged = judge_outcome(outcome, console)

    # The runs of a study keep even a doubtful calibration, so that they stay comparable.
    uses_calibration = world.sizing and world.sizing.uses_calibration
    if uses_calibration and not arms and _has_doubt_about_machine(judged.verdict):
        discard_calibration()
        console.text(
            "The machine may also have spoiled the calibration, "
            "so the next run measures the cost of a log line again."
        )
    return judged


def judge_outcome(outcome: RunOutcome, console: LabConsole) -> judging.JudgedRun:
    """Judge a run that has ended, and write its report.

    Raises:
        LabError: the run was aborted or not healed. It still gets a report, if that is possible.
    """
    if outcome.error is not None:
        _report_incomplete_run(outcome.folder, console)
        raise outcome.error
    return judging.judge_and_report(outcome.folder)


def _report_incomplete_run(folder: Path, console: LabConsole) -> None:
    try:
        judging.judge_and_report(folder)
    except Exception as error:  # noqa: BLE001  # A full disk must not hide the run's own error.
        problem = f"{type(error).__name__}: {error}"
        console.text(f"the incomplete run is in {folder}, but cannot be judged: {problem}")
    else:
        console.text(f"report of the incomplete run: {folder / 'report.html'}")


def _has_doubt_about_machine(verdict: Verdict) -> bool:
    """Return whether the machine, and not the experiment, could explain the result."""
    machine_doubts = {doubt.name for doubt in DOUBTS if doubt.is_about_machine}
    return any(doubt.name in machine_doubts for doubt in verdict.doubts)
