"""Runs an experiment on the lab's kind cluster."""

import contextlib
from pathlib import Path

from lab.adapters.clock import SystemClock
from lab.adapters.niceness import at_niceness
from lab.backends import judging, provenance, shipper_input, time_lapse
from lab.backends.kind import deployments, local_lab, prepare
from lab.backends.kind.world import KindWorld
from lab.checkers.links import nodes_not_ready
from lab.checkers.time_lapse import with_real_time_command
from lab.clusters.kind import bring_up
from lab.clusters.kind.cluster import KindCluster
from lab.core import paths
from lab.core.errors import LabError, Refused
from lab.core.ledger import Ledger
from lab.experiments.experiment import Experiment
from lab.live.console import LabConsole
from lab.live.view import live_view
from lab.logs.deployment import Deployment
from lab.logs.plan import plan_lines
from lab.logs.table import OWN_SHIPPER
from lab.runner.folder import choose_folder, set_aside
from lab.runner.life_cycle import RunOutcome
from lab.runner.lock import run_lock
from lab.runner.run import Request, RunContext, run_experiment
from lab.runner.watchdog_client import Watchdog, WatchdogSpec
from lab.sizing.caps import NeedsFewerPods
from lab.sizing.record import Sizing

WATCHDOG = WatchdogSpec("lab.clusters.kind.cluster:open_main", paths.FAULT_LEDGER_FILE, paths.STATE)
NICENESS = -15
"""Probes must be on time on a busy machine, and they use little CPU."""


def run(experiment: Experiment, out: Path | None, command: str, console: LabConsole, *, sizing: Sizing | None = None) -> judging.JudgedRun:
    """Run the experiment, judge it and write the report. If the machine turns out too slow for its pods, start once more with fewer.

    Args:
        experiment: a validated experiment.
        out: the run's folder, or None for `runs/UTC-name`.
        command: the command that repeats the run, for the history.
        console: shows the run.
        sizing: the caps of a run with another load or shipper, from `Sizing.of_run`. Without it, the run sizes its nodes.

    Raises:
        LabError: the run was refused, aborted or not healed.
    """
    clock = SystemClock()
    choose_folder(experiment.name, out, Path("runs"), clock)  # A folder that is taken is refused now, not after minutes.
    deployment = _check_shipper(experiment, console)
    for sentence in with_real_time_command(
        time_lapse.real_time_differences(experiment, deployment), command, experiment.workload.backlog_s
    ):
        console.text(f"warning: {sentence}")
    request = Request(experiment, command=command, git=provenance.git_state(), out=out)
    outcome = _attempt(request, console, sizing, deployment)
    if isinstance(outcome.error, NeedsFewerPods) and (kept := set_aside(out) if out else outcome.folder):
        console.text(f"The run starts again with fewer pods, because this machine is too slow for more. The first attempt is in {kept}.")
        outcome = _attempt(request, console, sizing, deployment)
    judged = judge_outcome(outcome, console)
    if any(link.link == nodes_not_ready.LINK.number and link.status == "fired" for link in judged.verdict.links):
        with contextlib.suppress(Refused), run_lock(paths.LOCK, clock):  # Another run may have the cluster by now.
            bring_up.mark_collapsed()
    return judged


def _attempt(request: Request, console: LabConsole, sizing: Sizing | None, deployment: Deployment | None) -> RunOutcome:
    experiment, clock = request.experiment, SystemClock()
    local_lab.ensure_up(console, experiment, sizing)
    world = KindWorld(console, experiment, given=sizing, deployment=deployment)
    guard = Watchdog(WATCHDOG, clock)
    priority = at_niceness(NICENESS, world.cluster.nodes.transport)
    try:
        with live_view(console.rich) as view:
            return run_experiment(request, RunContext(world, clock, console, guard, view.observers, view, priority))
    finally:
        if experiment.components or experiment.workload.shippers[0].name == OWN_SHIPPER:
            _uninstall(console, world.cluster)
        if experiment.neighbour.pods or experiment.clusters.count > 1:
            _clean_up_clusters(console, is_group=experiment.clusters.count > 1)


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


def _uninstall(console: LabConsole, cluster: KindCluster) -> None:
    """Remove the user's shipper and components, unless another run has started, which then does. Errors must not hide the run's result."""
    try:
        with contextlib.suppress(Refused), run_lock(paths.LOCK, SystemClock()):
            if not Ledger(paths.FAULT_LEDGER_FILE).open_entries():  # `lab heal` removes them once it has healed the faults.
                deployments.uninstall_after_run(console, cluster)
    except LabError as error:
        console.text(f"your shipper or component is not removed: {error.cause or error.tried}; try: lab heal")


def _clean_up_clusters(console: LabConsole, *, is_group: bool) -> None:
    """Remove the neighbour, unless another run has started, which then does. Errors here must not hide the run's result."""
    try:
        with contextlib.suppress(Refused), run_lock(paths.LOCK, SystemClock()):
            # `lab heal` needs the nodes of a fault that is not healed.
            if not (is_group and Ledger(paths.FAULT_LEDGER_FILE).open_entries()):
                prepare.remove_temporary_clusters(console)
    except LabError as error:
        console.text(f"a cluster beside the lab's is not removed: {error.cause or error.tried}; try: lab heal")
