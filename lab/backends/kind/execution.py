"""Executes a run or a calibration on the kind cluster, and then removes what it has added there.

`lab.runner` heals the faults. The user's shipper and components, and any extra clusters, are
removed here, once the run has released its lock. If another run has taken the lock by then, that
run removes them. A failed removal is only printed, so that it does not hide the run's result.
"""

from collections.abc import Sequence
from contextlib import nullcontext, suppress

from lab.adapters.clock import SystemClock
from lab.backends.kind import prepare, removal
from lab.backends.kind.release import ClusterRelease
from lab.backends.kind.world import KindWorld
from lab.clusters.kind.cluster import KindCluster
from lab.clusters.kind.group import ClusterGroup
from lab.core import paths
from lab.core.errors import Command, LabError, Refused
from lab.core.ledger import Ledger
from lab.live.console import LabConsole
from lab.live.view import live_view
from lab.logs.table import OWN_SHIPPER
from lab.runner.life_cycle import RunOutcome
from lab.runner.lock import run_lock
from lab.runner.run import ExperimentRequest, RunContext, run_experiment
from lab.runner.sidecar_limit import SidecarLimit, has_measured_limit
from lab.runner.watchdog_client import KIND_WATCHDOG, Watchdog


def execute(
    request: ExperimentRequest,
    world: KindWorld,
    console: LabConsole,
    release: ClusterRelease,
    *,
    is_watched: bool = False,
) -> RunOutcome:
    """Run the request, and return how it ended. With `is_watched`, show the live view meanwhile.

    Raises:
        LabError: the run did not start.
    """
    experiment = request.experiment
    clock = SystemClock()
    watchdog = Watchdog(KIND_WATCHDOG, clock)

    sidecar_limit = None
    if has_measured_limit(experiment):
        sidecar_limit = SidecarLimit(_clusters_with_pods(world.cluster))

    try:
        with live_view(console.rich) if is_watched else nullcontext() as view:
            view_observers = view.observers if view else ()
            observers = (*view_observers, release.observe)
            context = RunContext(world, clock, console, watchdog, observers, view, sidecar_limit)
            return run_experiment(request, context)
    finally:
        release.end_run(world.cluster)
        if experiment.components or experiment.workload.shippers[0].name == OWN_SHIPPER:
            _remove_users_objects(console, world.cluster)

        is_group = experiment.clusters.count > 1
        if experiment.neighbour.pods or is_group:
            _remove_extra_clusters(console, is_group=is_group)


def _clusters_with_pods(cluster: KindCluster) -> Sequence[KindCluster]:
    return cluster.members_with_pods if isinstance(cluster, ClusterGroup) else [cluster]


def _remove_users_objects(console: LabConsole, cluster: KindCluster) -> None:
    try:
        with suppress(Refused), run_lock(paths.LOCK, SystemClock()):
            # Otherwise `lab heal` removes the objects, once it has healed the faults.
            if not _has_open_faults():
                removal.uninstall_after_run(console, cluster)
    except LabError as error:
        problem = error.cause or error.tried
        console.text(
            f"your shipper or component is not removed: {problem}; try: " + Command("lab heal")
        )


def _remove_extra_clusters(console: LabConsole, *, is_group: bool) -> None:
    try:
        with suppress(Refused), run_lock(paths.LOCK, SystemClock()):
            if is_group and _has_open_faults():
                return  # `lab heal` needs the nodes of a fault that is not healed.
            prepare.remove_temporary_clusters(console)
    except LabError as error:
        problem = error.cause or error.tried
        console.text(
            f"a cluster beside the lab's is not removed: {problem}; try: " + Command("lab heal")
        )


def _has_open_faults() -> bool:
    return bool(Ledger(paths.FAULT_LEDGER_FILE).open_entries())
