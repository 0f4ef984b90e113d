"""Runs an experiment on an existing cluster, once `remote.deployed` has installed the lab there.

Each such cluster has its own folder for the ledger and the lock, and its own watchdog.
"""

from contextlib import closing
from dataclasses import astuple
from pathlib import Path

from lab.adapters.clock import SystemClock
from lab.backends import judging, provenance
from lab.backends.existing.world import ExistingWorld
from lab.backends.kind.runner import judge_outcome
from lab.backends.own_shipper import OwnShipper
from lab.clusters.existing.cluster import ExistingCluster
from lab.core import paths
from lab.experiments.experiment import Experiment
from lab.experiments.model import Shape
from lab.live.console import LabConsole
from lab.live.view import live_view
from lab.runner.run import ExperimentRequest, RunContext, run_experiment
from lab.runner.watchdog_client import Watchdog, WatchdogSpec


def run(
    cluster: ExistingCluster,
    experiment: Experiment,
    out: Path | None,
    command: str,
    console: LabConsole,
    own_shipper: OwnShipper | None,
) -> judging.JudgedRun:
    """Run the experiment, judge it and write the report, like `lab.backends.kind.runner.run`.

    Raises:
        LabError: the run was refused, aborted or not healed.
    """
    clock = SystemClock()
    watchdog = Watchdog(_watchdog_spec(cluster), clock)

    # The shape, which has the nodes' caps, is not applied. So the checkers must not rely on it.
    experiment = experiment.model_copy(update={"shape": Shape()})
    git = provenance.git_state()
    request = ExperimentRequest(experiment, command=command, git=git, out=out, state=cluster.state)

    world = ExistingWorld(console, experiment, cluster, own_shipper)
    with closing(world), live_view(console.rich) as view:
        context = RunContext(world, clock, console, watchdog, view.observers, view)
        outcome = run_experiment(request, context)
    return judge_outcome(outcome, console)


def _watchdog_spec(cluster: ExistingCluster) -> WatchdogSpec:
    return WatchdogSpec(
        cluster_factory="lab.clusters.existing.cluster:open_for_watchdog",
        ledger=cluster.state / paths.FAULT_LEDGER_FILE.name,
        log_folder=cluster.state,
        arguments=astuple(cluster.context),
    )
