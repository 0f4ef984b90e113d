"""Runs an experiment on a team's cluster on which the lab is (`lab.backends.existing.remote`)."""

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
from lab.adapters.coordinator import greeted
from lab.adapters.kube import labelled
from lab.backends import judging, provenance
from lab.backends.kind import runner
from lab.backends.kind import world as kind_world
from lab.clusters.existing.cluster import ExistingCluster
from lab.core import paths
from lab.core.errors import LabError
from lab.core.progress import Progress
from lab.core.protocols import LoadGenerator, Probe, Watch
from lab.experiments.experiment import Experiment, Shape
from lab.images import versions
from lab.live.console import LabConsole
from lab.live.view import live_view
from lab.platform import calibrate, fidelity, reset
from lab.platform.overlays import Overlay
from lab.platform.settle import until
from lab.probes.table import ProbeContext, standard_probes, standard_watches
from lab.runner.run import Request, RunContext, run_experiment
from lab.runner.watchdog_client import Watchdog, WatchdogSpec
from lab.workload import in_pods
from lab.workload.locust import LoadSettings

LEFT_OUT = ("container_list", "lab_cpu")
"""Probes that do not run there. The first needs `nodes/proxy`, which allows commands in every pod; the lab does not share the nodes' CPU."""


def run(cluster: ExistingCluster, experiment: Experiment, out: Path | None, command: str, console: LabConsole) -> judging.Judged:
    """Run the experiment, judge it and write the report; the arguments are those of `on_containers.run`.

    Raises:
        LabError: the run was refused, aborted or not healed.
    """
    clock, state = SystemClock(), cluster.state
    watchdog = WatchdogSpec("lab.clusters.existing.cluster:open_to_heal", state / paths.LEDGER.name, state, astuple(cluster.context))
    experiment = experiment.model_copy(update={"shape": Shape()})  # not used, so the checkers must not count on it
    request = Request(experiment, command=command, git=provenance.git(), out=out, state=state)
    with contextlib.closing(ExistingWorld(console, experiment, cluster)) as world, live_view(console.rich) as view:
        outcome = run_experiment(request, RunContext(world, clock, console, Watchdog(watchdog, clock), view.observers, view))
    return runner.judged(outcome, console)


class ExistingWorld:
    """The world of a run on a team's cluster. Implements `lab.runner.phases.World`."""

    def __init__(self, progress: Progress, experiment: Experiment, cluster: ExistingCluster) -> None:
        self._progress = progress
        self._experiment = experiment
        self.cluster = cluster
        self._kube = cluster.kube()
        self._handles: ProbeContext | None = None

    def provide(self) -> None:
        """See `World.provide`; images were pushed during the installation."""

    @retry(retry=retry_if_exception_type(reset.PlatformNotReady), stop=stop_after_attempt(2), reraise=True)
    def reset(self, pods: int) -> None:
        """See `World.reset`."""
        cluster, workers = self.cluster, in_pods.workers_for(self._experiment.workload)
        self._kube.scale("load", workers)
        if cluster.pristine_pods() is None:
            reset.clear(cluster, self._kube, self._progress)
            until(self._progress, cluster.clock, "deleted pods to stop", self._strays, reset.SETTLE_ALLOWED_S)
        reset.reset_platform(cluster, self._kube, self._progress, pods, Overlay.of(self._experiment))
        ready = f"{workers} pods for Locust"
        until(self._progress, cluster.clock, ready, lambda: "" if len(self._load_pods()) == workers else "starting", reset.SETTLE_ALLOWED_S)
        calibrate.await_calm(cluster, self._progress)
        self._handles = kind_world.handles(self._experiment, cluster, self._kube)

    def probes(self) -> Sequence[Probe]:
        """The standard probes, but `LEFT_OUT`."""
        return [probe for probe in standard_probes(self._handles) if probe.name not in LEFT_OUT] if self._handles else []

    def watches(self) -> Sequence[Watch]:
        """The standard watches."""
        return standard_watches(self._handles) if self._handles else []

    def load(self, folder: Path) -> LoadGenerator:
        """Locust in pods, with its log in `folder`."""
        workload = self._experiment.workload
        settings = LoadSettings.of(workload, folder, self.cluster.clock.utc().timestamp())
        start = partial(greeted, self.cluster.context)
        return in_pods.LoadInPods(replace(settings, host=in_pods.HOSTS[workload.through]), self._load_pods, start)

    def facts(self) -> dict[str, Any]:
        """Cluster, versions, settings and fidelity."""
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
        differences = fidelity.on_a_teams_cluster(experiment, len(cluster.app_nodes))
        return {"host": host, "versions": programs, "settings": settings, "fidelity": differences}

    def accounting(self) -> dict[str, Any]:
        """Count where every log line went."""
        return kind_world.accounting(self._experiment, self.cluster, self._kube)

    def close(self) -> None:
        """Delete the workload if this run has started one: it may keep nodes down, and clouds replace those after some minutes."""
        with contextlib.closing(self._kube), contextlib.suppress(LabError):  # the run's own result matters more
            if self._handles:
                reset.discard(self.cluster, self._kube)

    def _load_pods(self) -> Mapping[str, str]:
        return {pod["metadata"]["name"]: pod["status"]["podIP"] for pod in self._kube.pods(labelled("load")) if reset.pod_ready(pod)}

    def _strays(self) -> str:
        strays = self.cluster.nodes.pods(self.cluster.app_nodes) - set(map(reset.uid_of, self._kube.pods()))
        return f"{len(strays)} still run" if strays else ""
