"""Executes a run or a calibration on the kind cluster, and then removes what it has added to the cluster."""

import contextlib

from lab.adapters.clock import SystemClock
from lab.backends.kind import deployments, prepare
from lab.backends.kind.release import Release
from lab.backends.kind.world import KindWorld
from lab.clusters.kind.cluster import KindCluster
from lab.clusters.kind.group import ClusterGroup
from lab.core import paths
from lab.core.errors import LabError, Refused
from lab.core.ledger import Ledger
from lab.live.console import LabConsole
from lab.live.view import live_view
from lab.logs.table import OWN_SHIPPER
from lab.runner.life_cycle import RunOutcome
from lab.runner.lock import run_lock
from lab.runner.run import Request, RunContext, run_experiment
from lab.runner.sidecar_limit import SidecarLimit, has_measured_limit
from lab.runner.watchdog_client import KIND_WATCHDOG, Watchdog


def execute(request: Request, world: KindWorld, console: LabConsole, release: Release, *, is_watched: bool = False) -> RunOutcome:
    """Run the request under the lab's watchdog, and return how it ended. With `is_watched`, the terminal shows the live view.

    Raises:
        LabError: the run did not start.
    """
    experiment, clock = request.experiment, SystemClock()
    guard = Watchdog(KIND_WATCHDOG, clock)
    clusters = world.cluster.members_with_pods if isinstance(world.cluster, ClusterGroup) else [world.cluster]
    limit = SidecarLimit(clusters) if has_measured_limit(experiment) else None
    try:
        with live_view(console.rich) if is_watched else contextlib.nullcontext() as view:
            observers = (*(view.observers if view else ()), release.observe)
            return run_experiment(request, RunContext(world, clock, console, guard, observers, view, limit))
    finally:
        release.end_run(world.cluster)
        if experiment.components or experiment.workload.shippers[0].name == OWN_SHIPPER:
            _uninstall(console, world.cluster)
        if experiment.neighbour.pods or experiment.clusters.count > 1:
            _clean_up_clusters(console, is_group=experiment.clusters.count > 1)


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
