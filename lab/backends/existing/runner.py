"""Runs an experiment on an existing cluster on which `lab.backends.existing.remote` has installed the lab."""

import contextlib
import platform
from collections.abc import Mapping, Sequence
from dataclasses import astuple, replace
from functools import partial
from importlib.metadata import version
from pathlib import Path
from typing import Any

from tenacity import retry, retry_if_exception_type, stop_after_attempt

from lab.adapters.clock import SystemClock
from lab.adapters.coordinator import start_with_heartbeat
from lab.adapters.kube import label_selector
from lab.backends import judging, observation, provenance, time_lapse
from lab.backends.kind import runner
from lab.backends.service_logs import save_service_logs
from lab.clusters.existing.cluster import ExistingCluster
from lab.core import paths
from lab.core.errors import LabError
from lab.core.progress import Progress
from lab.core.protocols import LoadGenerator, Probe, Watch
from lab.core.units import parse_size
from lab.experiments.experiment import Experiment, Shape
from lab.images import versions
from lab.live.console import LabConsole
from lab.live.view import live_view
from lab.platform import fidelity, reset
from lab.platform.overlays import Overlay
from lab.platform.wait import wait_until
from lab.probes.table import ProbeContext, standard_probes, standard_watches
from lab.runner.run import Request, RunContext, run_experiment
from lab.runner.watchdog_client import Watchdog, WatchdogSpec
from lab.sizing import measure
from lab.workload import in_pods
from lab.workload.locust import LoadSettings

SKIPPED_PROBES = ("container_list", "lab_cpu")
"""`container_list` needs `nodes/proxy`, which allows commands in every pod. `lab_cpu` is moot, as the lab does not run on the nodes."""


def run(cluster: ExistingCluster, experiment: Experiment, out: Path | None, command: str, console: LabConsole) -> judging.JudgedRun:
    """Run the experiment, judge it and write the report; the arguments are those of `lab.backends.kind.runner.run`.

    Raises:
        LabError: the run was refused, aborted or not healed.
    """
    clock, state = SystemClock(), cluster.state
    watchdog = WatchdogSpec(
        "lab.clusters.existing.cluster:open_for_watchdog", state / paths.FAULT_LEDGER_FILE.name, state, astuple(cluster.context)
    )
    experiment = experiment.model_copy(update={"shape": Shape()})  # The shape is not applied, so the checkers must not rely on it.
    request = Request(experiment, command=command, git=provenance.git_state(), out=out, state=state)
    with contextlib.closing(ExistingWorld(console, experiment, cluster)) as world, live_view(console.rich) as view:
        outcome = run_experiment(request, RunContext(world, clock, console, Watchdog(watchdog, clock), view.observers, view))
    return runner.judge_outcome(outcome, console)


class ExistingWorld:
    """Implements `lab.runner.phases.World` for a run on an existing cluster, whose nodes the lab does not cap."""

    sizing = None

    def __init__(self, progress: Progress, experiment: Experiment, cluster: ExistingCluster) -> None:
        self._progress = progress
        self._experiment = experiment
        self.cluster = cluster
        self._kube = cluster.kube()
        self._probe_context: ProbeContext | None = None

    def prepare_machine(self) -> None:
        """Check that the backlog fits the core node, which has Kafka. The images were pushed during the installation."""
        if self._experiment.time_lapse:
            core = next(node for node in self._kube.nodes() if node["metadata"]["name"] == self.cluster.core)
            if allocatable := core["status"].get("allocatable", {}).get("ephemeral-storage"):
                time_lapse.require_disk(self._experiment, parse_size(allocatable) or 0)

    @retry(retry=retry_if_exception_type(reset.PlatformNotReady), stop=stop_after_attempt(2), reraise=True)
    def reset(self, pods: int) -> None:
        """Restart the platform with this number of workload pods, and start the pods for Locust."""
        cluster, workers = self.cluster, in_pods.workers_for(self._experiment.workload)
        self._kube.scale("load", workers)
        if cluster.pristine_pods() is None:
            reset.remove_workload(cluster, self._kube, self._progress)
            wait_until(self._progress, cluster.clock, "deleted pods to stop", self._describe_orphans, reset.SETTLE_TIMEOUT_S)
        reset.reset_platform(cluster, self._kube, self._progress, pods, Overlay.from_experiment(self._experiment))
        ready = f"{workers} pods for Locust"
        wait_until(
            self._progress,
            cluster.clock,
            ready,
            lambda: None if len(self._ready_locust_pods()) == workers else "starting",
            reset.SETTLE_TIMEOUT_S,
        )
        measure.await_idle(cluster, self._progress)
        self._probe_context = observation.probe_context(self._experiment, cluster, self._kube)

    def probes(self) -> Sequence[Probe]:
        """Return the standard probes without `SKIPPED_PROBES`."""
        return [probe for probe in standard_probes(self._probe_context) if probe.name not in SKIPPED_PROBES] if self._probe_context else []

    def watches(self) -> Sequence[Watch]:
        """Return the standard watches."""
        return standard_watches(self._probe_context) if self._probe_context else []

    def load_generator(self, folder: Path) -> LoadGenerator:
        """Return a load generator that runs Locust in pods and writes its log to `folder`."""
        workload = self._experiment.workload
        settings = LoadSettings.for_workload(workload, folder, self.cluster.clock.utc().timestamp())
        start = partial(start_with_heartbeat, self.cluster.context)
        return in_pods.LoadInPods(replace(settings, host=in_pods.APP_URLS[workload.through]), self._ready_locust_pods, start)

    def facts(self) -> dict[str, Any]:
        """Return the cluster, the versions, the settings and the fidelity notes for the run's history."""
        experiment, cluster = self._experiment, self.cluster
        node = next(node["status"]["nodeInfo"] for node in self._kube.nodes() if node["metadata"]["name"] in cluster.app_nodes)
        host = {"context": cluster.name, "server": cluster.context.server, "kernel": node["kernelVersion"], "machine": node["architecture"]}
        programs = {
            "python": platform.python_version(),
            "cascade-lab": version("cascade-lab"),
            "Kubernetes": node["kubeletVersion"],
            "runtime of the app nodes": node["containerRuntimeVersion"],
            "Consul": experiment.consul.version,
            "Kafka": versions.KAFKA,
        }
        settings = {"cpu_left": cluster.cpu_left(), "registry": cluster.installation.registry, "workload": experiment.workload.model_dump()}
        differences = fidelity.notes_for_existing_cluster(experiment, len(cluster.app_nodes))
        real_time = time_lapse.real_time_differences(experiment, None)
        return {"host": host, "versions": programs, "settings": settings, "real_time_differences": real_time, "fidelity": differences}

    def logs_arrive(self, waited_s: float) -> bool:
        """Return whether each shipper has delivered a line."""
        return self._probe_context is None or observation.logs_arrive(self._probe_context, waited_s)

    def save_logs(self, folder: Path, last_s: float) -> list[dict[str, Any]]:
        """Store the logs of the services."""
        return save_service_logs(self.cluster, self._kube, folder, last_s, on_kind=False)

    def count_log_lines(self) -> dict[str, Any]:
        """Count where every log line went."""
        return observation.count_log_lines(
            self._experiment, self.cluster, self._kube, self._probe_context.topics if self._probe_context else None
        )

    def close(self) -> None:
        """Delete the workload that this run has started. It may keep nodes NotReady, and cloud providers replace such nodes."""
        with contextlib.closing(self._kube), contextlib.suppress(LabError):  # An error here must not hide the result of the run.
            if self._probe_context:
                reset.delete_workload_pods(self.cluster, self._kube)

    def _ready_locust_pods(self) -> Mapping[str, str]:
        return {pod["metadata"]["name"]: pod["status"]["podIP"] for pod in self._kube.pods(label_selector("load")) if reset.pod_ready(pod)}

    def _describe_orphans(self) -> str | None:
        orphans = self.cluster.nodes.running_pod_uids(self.cluster.app_nodes) - set(map(reset.uid_of, self._kube.pods()))
        return f"{len(orphans)} still run" if orphans else None
