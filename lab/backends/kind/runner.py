"""Runs an experiment on the lab's cluster."""

import contextlib
from pathlib import Path

from lab.adapters.clock import SystemClock
from lab.adapters.niceness import at_niceness
from lab.backends import judging, provenance
from lab.backends.kind import local_lab
from lab.backends.kind import world as kind_world
from lab.core import paths
from lab.core.errors import LabError, Refused
from lab.experiments.experiment import Experiment
from lab.experiments.runtime import runtime_for
from lab.live.console import LabConsole
from lab.live.view import live_view
from lab.runner.folder import choose_folder
from lab.runner.lock import run_lock
from lab.runner.run import Request, RunContext, RunOutcome, run_experiment
from lab.runner.watchdog_client import Watchdog, WatchdogSpec

WATCHDOG = WatchdogSpec("lab.clusters.kind.cluster:open_main", paths.LEDGER, paths.STATE)
FIRST = -15
"""Priority of the lab itself. Chosen: probes must be on time on a busy machine, and they use less than 5 % of a core."""


def run(experiment: Experiment, out: Path | None, command: str, console: LabConsole, *, in_sweep: bool = False) -> judging.Judged:
    """Run the experiment, judge it and write the report.

    Args:
        experiment: a validated experiment.
        out: folder of the run; None for `runs/UTC-name`.
        command: the command that repeats it, for the history.
        console: shows the run.
        in_sweep: the run must not change the CPU caps, because others are compared with it.

    Raises:
        LabError: the run was refused, aborted or not healed.
    """
    clock = SystemClock()
    choose_folder(experiment.name, out, Path("runs"), clock)  # fail now, not after minutes
    local_lab.need_memory(experiment)
    local_lab.ensure_up(console, runtime_for(experiment.shape.runtime, experiment.workload.shipper))
    world = kind_world.LabWorld(console, experiment, in_sweep=in_sweep)
    guard = Watchdog(WATCHDOG, clock)
    request = Request(experiment, command=command, git=provenance.git(), out=out)
    first = at_niceness(FIRST, world.cluster.nodes.transport)
    try:
        with live_view(console.rich) as view:
            outcome = run_experiment(request, RunContext(world, clock, console, guard, view.observers, view, first))
    finally:
        if experiment.neighbour.pods:
            _dismiss_neighbours(console)
    return judged(outcome, console)


def judged(outcome: RunOutcome, console: LabConsole) -> judging.Judged:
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
        console.line(f"the incomplete run is in {folder}, but cannot be judged: {type(error).__name__}: {error}")
    else:
        console.line(f"report of the incomplete run: {folder / 'report.html'}")


def _dismiss_neighbours(console: LabConsole) -> None:
    """Remove the neighbour, unless another run has started, which then does. Errors here must not hide the run's result."""
    try:
        with contextlib.suppress(Refused), run_lock(paths.LOCK, SystemClock()):
            kind_world.dismiss_neighbours(console)
    except LabError as error:
        console.line(f"a cluster beside the lab's is not removed: {error.cause or error.tried}; try: lab heal")
