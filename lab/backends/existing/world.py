"""Supplies the system under test of a run on an existing cluster: its pods, probes and load.

Unlike on kind, the nodes get no CPU caps, and Locust runs in pods of the cluster.
"""

import platform
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial
from importlib.metadata import version
from pathlib import Path
from typing import Any

from tenacity import retry, retry_if_exception_type, stop_after_attempt

from lab.adapters.coordinator import start_with_heartbeat
from lab.adapters.kube import Object, label_selector
from lab.backends import observation, time_lapse
from lab.backends.own_shipper import OwnShipper
from lab.backends.service_logs import save_service_logs
from lab.clusters.existing.cluster import ExistingCluster
from lab.core.errors import LabError
from lab.core.progress import Progress
from lab.core.protocols import LoadGenerator, Probe, Watch
from lab.core.units import parse_size
from lab.experiments.experiment import Experiment
from lab.images import versions
from lab.platform import fidelity, kube_status, reset
from lab.platform.overlays import Overlay
from lab.platform.wait import wait_until
from lab.probes.table import ProbeContext, standard_probes, standard_watches
from lab.sizing import measure
from lab.workload import in_pods
from lab.workload.settings import LoadSettings

SKIPPED_PROBES = (
    "container_list",  # It needs `nodes/proxy`, which allows commands in every pod.
    "lab_cpu",  # The lab does not run on the nodes.
)


class ExistingWorld:
    """Implements `lab.runner.world.World` on an existing cluster. Call `close` after the run."""

    sizing = None

    def __init__(
        self,
        progress: Progress,
        experiment: Experiment,
        cluster: ExistingCluster,
        own_shipper: OwnShipper | None = None,
    ) -> None:
        self.cluster = cluster
        self._progress = progress
        self._experiment = experiment
        self._own_shipper = own_shipper
        self._kube = cluster.kube()
        self._probe_context: ProbeContext | None = None  # `reset` sets it once the pods run.

    def prepare_machine(self) -> None:
        """Check that the backlog fits Kafka's node. The installation has pushed the images."""
        if not self._experiment.time_lapse:
            return

        core_node = self._first_node([self.cluster.core])
        disk_size = core_node["status"].get("allocatable", {}).get("ephemeral-storage")
        if disk_size:
            time_lapse.require_disk(self._experiment, parse_size(disk_size) or 0)

    @retry(
        retry=retry_if_exception_type(reset.PlatformNotReady),
        stop=stop_after_attempt(2),
        reraise=True,
    )
    def reset(self, pods: int) -> None:
        """Restart the platform with this number of workload pods, and start the pods for Locust."""
        cluster = self.cluster
        workers = in_pods.workers_for(self._experiment.workload)
        self._kube.scale("load", workers)

        was_used = cluster.pristine_pods() is None
        if was_used:
            reset.remove_workload(cluster, self._kube, self._progress)
            self._wait_until("deleted pods to stop", self._describe_orphans)

        overlay = Overlay.from_experiment(self._experiment)
        reset.reset_platform(cluster, self._kube, self._progress, pods, overlay)
        self._wait_until(f"{workers} pods for Locust", partial(self._describe_workers, workers))
        measure.await_use_stops_falling(cluster, self._progress)

        self._probe_context = observation.probe_context(self._experiment, cluster, self._kube)

    def probes(self) -> Sequence[Probe]:
        if not self._probe_context:
            return []
        probes = standard_probes(self._probe_context)
        return [probe for probe in probes if probe.name not in SKIPPED_PROBES]

    def watches(self) -> Sequence[Watch]:
        return standard_watches(self._probe_context) if self._probe_context else []

    def load_generator(self, folder: Path) -> LoadGenerator:
        """Return a load generator that runs Locust in pods, and writes its log into `folder`."""
        workload = self._experiment.workload
        settings = LoadSettings.for_workload(workload, folder, self.cluster.clock.utc().timestamp())
        settings = replace(settings, app_url=in_pods.APP_URLS[workload.through])

        start_in_pod = partial(start_with_heartbeat, self.cluster.context)
        return in_pods.LoadInPods(settings, self._ready_locust_pods, start_in_pod)

    def facts(self) -> dict[str, Any]:
        """Return the host, the versions, the settings, and how the run differs from production."""
        experiment = self._experiment
        cluster = self.cluster
        node_info = self._first_node(cluster.app_nodes)["status"]["nodeInfo"]

        return {
            "host": {
                "context": cluster.name,
                "server": cluster.context.server,
                "kernel": node_info["kernelVersion"],
                "machine": node_info["architecture"],
            },
            "versions": {
                "python": platform.python_version(),
                "cascade-lab": version("cascade-lab"),
                "Kubernetes": node_info["kubeletVersion"],
                "runtime of the app nodes": node_info["containerRuntimeVersion"],
                "Consul": experiment.consul.version,
                "Kafka": versions.KAFKA,
            },
            "settings": {
                "cpu_left": cluster.cpu_left(),
                "registry": cluster.installation.registry,
                "workload": experiment.workload.model_dump(),
            },
            "real_time_differences": time_lapse.real_time_differences(
                experiment, self._own_shipper
            ),
            "fidelity": fidelity.notes_for_existing_cluster(experiment, len(cluster.app_nodes)),
        }

    def logs_arrive(self, waited_s: float) -> bool:
        return self._probe_context is None or observation.logs_arrive(self._probe_context, waited_s)

    def save_logs(self, folder: Path, last_s: float) -> list[dict[str, Any]]:
        return save_service_logs(self.cluster, self._kube, folder, last_s, on_kind=False)

    def count_log_lines(self) -> dict[str, Any]:
        topics = self._probe_context.topics if self._probe_context else None
        return observation.count_log_lines(self._experiment, self.cluster, self._kube, topics)

    def close(self) -> None:
        """Delete the run's workload. It may keep nodes NotReady, which cloud providers replace."""
        # An error here must not hide the result of the run.
        with closing(self._kube), suppress(LabError):
            if self._probe_context:
                reset.delete_workload_pods(self.cluster, self._kube)

    def _first_node(self, names: Sequence[str]) -> Object:
        return next(node for node in self._kube.nodes() if node["metadata"]["name"] in names)

    def _wait_until(self, goal: str, check: Callable[[], str | None]) -> None:
        wait_until(self._progress, self.cluster.clock, goal, check, reset.SETTLE_TIMEOUT_S)

    def _ready_locust_pods(self) -> Mapping[str, str]:
        """Return the IP address of each Locust pod that is ready, by the pod's name."""
        pods = [
            pod for pod in self._kube.pods(label_selector("load")) if kube_status.is_pod_ready(pod)
        ]
        return {pod["metadata"]["name"]: pod["status"]["podIP"] for pod in pods}

    def _describe_workers(self, wanted: int) -> str | None:
        return None if len(self._ready_locust_pods()) == wanted else "starting"

    def _describe_orphans(self) -> str | None:
        """Say how many pods still run on the nodes, although the API no longer has them."""
        running_uids = self.cluster.nodes.running_pod_uids(self.cluster.app_nodes)
        known_uids = {kube_status.uid_of(pod) for pod in self._kube.pods()}
        orphans = running_uids - known_uids
        return f"{len(orphans)} still run" if orphans else None
