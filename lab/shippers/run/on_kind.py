"""Runs a shipper test on the lab's kind cluster.

A shipper test needs the cluster without a workload. This file starts or resets the lab, opens the
connections to the destinations, and hands them to `execute_shipper_test`.

The code that starts and resets the lab takes an experiment, so the test borrows one that runs only
Kafka. An *overlay* has the Kubernetes settings that follow from an experiment.
"""

import contextlib
from collections.abc import Callable
from pathlib import Path

from lab.adapters.clock import SystemClock
from lab.adapters.kafka_topic import TopicReader
from lab.adapters.kube import Kube, label_selector
from lab.backends.kind import local_lab, removal
from lab.backends.kind.prepare import Preparation, remove_temporary_clusters, reset_cluster
from lab.clusters.kind.cluster import KindCluster, open_clusters
from lab.core import paths
from lab.core.errors import LabError
from lab.core.ledger import Ledger
from lab.deployments.destinations.destination import Destination
from lab.deployments.destinations.http_servers.destination import HttpDestination
from lab.deployments.destinations.kafka.destination import KafkaDestination
from lab.deployments.destinations.kafka.installer import uses_kafka
from lab.deployments.on_kind import install
from lab.experiments.experiment import Experiment
from lab.experiments.load import load_experiment
from lab.live.console import LabConsole
from lab.live.monitor import monitor_run
from lab.platform import kube_status, overlays, priority
from lab.runner import cpu_limits
from lab.runner.folder import choose_folder
from lab.runner.life_cycle import RunOutcome
from lab.runner.watchdog_client import KIND_WATCHDOG, Watchdog
from lab.shippers.planning.planned_test import PlannedTest
from lab.shippers.run.execute import FOLDER_NAME, ShipperTestRequest, execute_shipper_test
from lab.shippers.scorecard.page import render_live_scorecard
from lab.shippers.scorecard.stored import judge_folder
from lab.shippers.testbed import Testbed


class _KindLab:
    """Implements `lab.shippers.run.execute.ShipperLab`. Connections close with `resources`."""

    def __init__(
        self,
        console: LabConsole,
        test: PlannedTest,
        resources: contextlib.ExitStack,
        *,
        live_page: bool,
    ) -> None:
        self.cluster = open_clusters()[0]  # The first is the main cluster.
        self._console = console
        self._shippers = test.deployments
        self._writers = test.request.writers
        self._resources = resources
        self._live_page = live_page

    def prepare(self) -> Testbed:
        self._reset_if_needed()
        self.cluster.mark_dirty()

        kube = self._resources.enter_context(contextlib.closing(self.cluster.kube()))
        destinations = self._open_destinations(kube)
        return Testbed(self.cluster, kube, destinations, self._shippers, self._writers)

    def show_progress(self, folder: Path) -> None:
        if self._live_page:
            with contextlib.suppress(LabError):  # The test goes on without its live page.
                monitor = monitor_run(
                    folder, on_change=lambda _: None, render=render_live_scorecard
                )
                self._resources.enter_context(monitor)

    def install(self, before_pods_start: Callable[[], None]) -> None:
        def after_build() -> None:
            # The images are built by now, so no compiler runs at the raised CPU priority.
            cpu_limits.raise_priority(self.cluster)
            before_pods_start()

        install(self._console, self.cluster, self._shippers, after_build)

    def uninstall(self) -> None:
        try:
            removal.uninstall(self._console, self.cluster)
        finally:  # This also takes back the raised priority.
            cpu_limits.remove(self.cluster, Ledger(paths.FAULT_LEDGER_FILE))

    def _reset_if_needed(self) -> None:
        """Remove earlier shippers, and reset the cluster unless a shipper test has left it."""
        cluster = self.cluster
        experiment = _kafka_only()
        overlay = overlays.Overlay.from_experiment(experiment)
        removal.uninstall(self._console, cluster)

        with contextlib.closing(cluster.kube()) as kube:
            if _is_prepared(kube, overlay):
                return

        remove_temporary_clusters(self._console)
        with priority.prioritized(cluster):
            reset_cluster(Preparation(self._console, cluster, experiment, overlay))

    def _open_destinations(self, kube: Kube) -> list[Destination]:
        cluster = self.cluster
        destinations: list[Destination] = []
        if uses_kafka(self._shippers):
            reader = TopicReader(cluster.clock, port=cluster.endpoints.kafka)
            self._resources.enter_context(contextlib.closing(reader))
            destinations.append(KafkaDestination(cluster, reader, self._shippers))

        http = HttpDestination(kube, cluster.clock, self._shippers)
        if http.arrivals:
            destinations.append(http)
        return destinations


def run(
    test: PlannedTest, out: Path | None, console: LabConsole, *, live_page: bool = False
) -> tuple[Path, int]:
    """Start the lab if needed, run the test, write its files and print its scorecard.

    Return its folder, which is `out` or else `runs/UTC-shipper-test`, and its exit code. Set
    `live_page` if the caller is inside `serve_live_page`.

    Raises:
        LabError: the test was refused, aborted or not healed.
    """
    outcome = execute(test, out, console, live_page=live_page)
    if outcome.error is None:
        return outcome.folder, judge_folder(outcome.folder).finish(console)

    with contextlib.suppress(LabError):  # This must not hide the test's own error.
        judge_folder(outcome.folder).finish(console)
    raise outcome.error


def execute(
    test: PlannedTest, out: Path | None, console: LabConsole, *, live_page: bool = False
) -> RunOutcome:
    """Start the lab if needed, and run the test. Its folder then has only the history."""
    clock = SystemClock()
    # Refuse a folder that is taken now, and not after minutes.
    choose_folder(FOLDER_NAME, out, Path("runs"), clock)
    local_lab.ensure_up_for_shippers(console, overlays.Overlay.from_experiment(_kafka_only()))

    with contextlib.ExitStack() as resources:
        lab = _KindLab(console, test, resources, live_page=live_page)
        host = _host_facts(lab.cluster)
        request = ShipperTestRequest(
            plan=test.stored_plan().model_copy(update={"host": host}),
            rounds=test.rounds,
            wait_s=test.request.wait_s,
            out=out,
            search=test.new_search(),
            search_s=60 * (test.request.explore_minutes or 0),
        )
        return execute_shipper_test(request, lab, console, Watchdog(KIND_WATCHDOG, clock))


def _host_facts(cluster: KindCluster) -> dict[str, object]:
    engine = cluster.docker.info()
    return {
        "cores": engine["NCPU"],
        "memory_gib": round(engine["MemTotal"] / 2**30, 1),
        "machine": engine["Architecture"],
    }


def _kafka_only() -> Experiment:
    """Return an experiment whose cluster runs only Kafka, to start and to reset the lab with."""
    experiment = load_experiment("baseline")
    workload = experiment.workload.model_copy(update={"pods": 0, "consul_and_vault": False})
    shape = experiment.shape.model_copy(update={"capped": False})  # The nodes get no CPU limit.
    return experiment.model_copy(update={"workload": workload, "shape": shape})


def _is_prepared(kube: Kube, overlay: overlays.Overlay) -> bool:
    """Return whether the cluster is as a shipper test leaves it.

    An experiment leaves its pods behind, so it is always followed by a reset.
    """
    try:
        return (
            overlays.is_applied(kube, overlay)
            and not kube.pods(label_selector("app"))
            and not kube_status.describe_unready_nodes(kube)
        )
    except LabError:
        return False
