"""Assembles the parts of a run: cluster, probes, load and faults."""

import contextlib
import shutil
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, replace
from functools import partial
from pathlib import Path
from typing import Any

from tenacity import retry, retry_if_exception_type, stop_after_attempt

from lab.adapters.clock import SystemClock
from lab.adapters.consul import Consul
from lab.adapters.kube import Kube, labelled
from lab.adapters.niceness import at_niceness
from lab.adapters.secrets import Deployer, VaultKeys
from lab.backends.kind import program_versions
from lab.clusters.kind import bring_up, doctor
from lab.clusters.kind.cluster import KindCluster, open_all
from lab.core import paths
from lab.core.errors import Aborted, LabError, Refused
from lab.core.progress import Progress
from lab.core.protocols import LoadGenerator, Probe, Watch
from lab.experiments.experiment import Experiment, Workload
from lab.experiments.runtime import CONTAINERD, NodeRuntime, runtime_for
from lab.experiments.shipper import RSYSLOG
from lab.experiments.vault import DEFAULT_STORAGE
from lab.images import versions
from lab.images.build import build_missing, parts_on_request
from lab.images.containers import image_id
from lab.images.schedule import missing_parts
from lab.images.table import by_part
from lab.platform import calibrate as calibration
from lab.platform import caps, components, fidelity, neighbour, reset
from lab.platform.cluster import PlatformCluster
from lab.platform.overlays import Overlay
from lab.platform.recreate import needs_recreate, pause_unrecoverable
from lab.platform.settle import until
from lab.platform.shipped import tallies
from lab.probes.neighbour import NeighbourContext, by_pool, neighbour_probes, neighbour_watches
from lab.probes.table import ProbeContext, standard_probes, standard_watches
from lab.runner.lock import run_lock
from lab.workload.accounting import account
from lab.workload.delivered import account_arrived
from lab.workload.locust import Load, LoadSettings

CALIBRATION_ALLOWED_S = 120.0
"""Time limit for a measurement. Chosen: its longest wait for a settled use, 80 s, and the start and stop of Locust."""
FIRST_ANSWERS_ALLOWED_S = 30.0
"""Chosen: on a busy host Locust needs up to 12 s until its first request."""


class LabWorld:
    """The world of a run on containers: clusters, probes, load and log accounting. Implements `lab.runner.phases.World`.

    Args:
        progress: shows the steps.
        experiment: the experiment to run.
        clusters: the lab's cluster, and those that may be beside it; None for those of this machine.
        in_sweep: this run is part of a sweep, so it must not change the CPU caps; the sweep does that between rounds.
    """

    def __init__(
        self, progress: Progress, experiment: Experiment, clusters: Sequence[KindCluster] | None = None, *, in_sweep: bool = False
    ) -> None:
        self._progress = progress
        self._experiment = experiment
        self._in_sweep = in_sweep
        self.cluster, *beside = clusters or open_all()
        self._beside = beside[: experiment.neighbour.clusters] if experiment.neighbour.pods else []
        self._all_beside = beside
        if not self.cluster.exists():
            raise Refused("run an experiment", "the lab is not running", "lab up")
        self._kube = self.cluster.kube()
        self._cpu_weights: dict[str, float] | None = None
        self._handles: ProbeContext | None = None
        self._handles_beside: list[NeighbourContext] = []
        self._runtime = _runtime_of(experiment)

    def provide(self) -> None:
        """See `World.provide`. Builds missing images, checks the ports of a neighbour, and calibrates the nodes if the run itself may
        not.
        """
        experiment = self._experiment
        for cluster in self._beside:
            if not cluster.exists():
                doctor.need_ports(cluster.config.host_ports, f"create the cluster {cluster.name}")
        with at_niceness(0, self.cluster.nodes.transport):  # a run has a high priority, but its compilers must not starve the cluster
            _build_parts(self._progress, self.cluster, experiment)
            if not self._in_sweep:
                calibration.forget_stale(self.cluster.clock.utc())
            if calibration.recall(experiment.workload) is None and not self._measures():
                runtime = CONTAINERD if self._in_sweep else None  # not the one that the last arm happened to have
                calibrate(self._progress, experiment.workload, self.cluster, runtime)

    def reset(self, pods: int) -> None:
        """See `World.reset`."""
        self._kube.close()
        arm = Overlay.of(self._experiment)
        dismiss_neighbours(self._progress, [self.cluster, *self._all_beside])
        self._kube = fresh_cluster(self._progress, self.cluster, pods, arm, self._runtime, self._beside)
        self._join_neighbours()
        stored = calibration.recall(self._experiment.workload)
        calm_cores = calibration.await_calm(self.cluster, self._progress, self._plan() if stored else None)
        if self._to_measure(stored, calm_cores):
            _measured(self._progress, self.cluster, self._experiment.workload, calm_cores)
        plan = self._plan()
        self.cluster.weigh(self._experiment.shape.pods_weight)
        if self._experiment.shape.pinned:
            self.cluster.pin()
        self.cluster.cap(dict.fromkeys(self.cluster.app_nodes, plan.app_cap_cores), self._experiment.shape.cap_period_s)
        self.cluster.cap({self.cluster.core: plan.core_cap_cores})
        for cluster in self._beside:
            cluster.cap(dict.fromkeys(cluster.app_nodes, plan.neighbour_cap_cores))
        self._cpu_weights = self.cluster.cpu_weights()

    def probes(self) -> Sequence[Probe]:
        """The standard probes, and those of the neighbours."""
        return [*standard_probes(self._shared()), *(probe for beside in self._neighbours() for probe in neighbour_probes(beside))]

    def watches(self) -> Sequence[Watch]:
        """The standard watches, and those of the neighbours."""
        return [*standard_watches(self._shared()), *(watch for beside in self._neighbours() for watch in neighbour_watches(beside))]

    def load(self, folder: Path) -> LoadGenerator:
        """Locust, with its log in `folder`."""
        return _load(self._experiment.workload, folder, self.cluster)

    def facts(self) -> dict[str, Any]:
        """Host, versions, settings and fidelity; also the CPU caps once the nodes are calibrated."""
        measured = calibration.recall(self._experiment.workload)
        settings = {
            **({"caps": asdict(self._plan()), "calibration": asdict(measured)} if measured else {}),
            **({"cpu_weights": self._cpu_weights} if self._cpu_weights is not None else {}),
            "timers": fidelity.SCALED_TIMERS,
            "workload": self._experiment.workload.model_dump(),
        }
        consul, storage = self._experiment.consul.version, self._experiment.vault.storage
        shape, workload = self._experiment.shape, self._experiment.workload
        differences = fidelity.fidelity(consul, workload, storage, self._experiment.neighbour, self._runtime, shape.pods_weight)
        programs = program_versions.of_run(self._experiment, self._runtime.words)
        ahead = self.cluster.clock.utc() - SystemClock().utc()
        host_facts = {**_host_facts(self.cluster.docker.about()), "nodes_clock_ahead_s": round(ahead.total_seconds(), 2)}
        return {"host": host_facts, "versions": programs, "settings": settings, "fidelity": differences}

    def accounting(self) -> dict[str, Any]:
        """Count where every log line went."""
        return accounting(self._experiment, self.cluster, self._kube)

    def _shared(self) -> ProbeContext:
        if self._handles is None:
            self._handles = handles(self._experiment, self.cluster, self._kube)
        return self._handles

    def _neighbours(self) -> list[NeighbourContext]:
        if not self._handles_beside:
            _, living = by_pool(self.cluster.nodes.consul_agents, self._experiment.neighbour)
            self._handles_beside = [
                NeighbourContext(number, cluster, cluster.kube(), cluster.agents_port, living)
                for number, cluster in enumerate(self._beside, 1)
            ]
        return self._handles_beside

    def _join_neighbours(self) -> None:
        """Start the neighbours' pods, and wait until their agents are in the wanted gossip pool."""
        for cluster in self._beside:
            with self._progress.step(f"Starting the pods of {cluster.name}"):
                neighbour.apply(
                    cluster, self._experiment.neighbour, self._experiment.consul.version, cluster.config.networking["serviceSubnet"]
                )
        for cluster in self._beside:
            own = Consul(cluster.agents_port, keep=False)
            neighbour.await_members(self._progress, cluster.clock, self._experiment.neighbour, own, self.cluster.consul())
            cluster.weigh(self._experiment.shape.pods_weight)

    def _calibration(self) -> calibration.Calibration:
        stored = calibration.recall(self._experiment.workload)
        if stored is None:
            raise Refused("cap the nodes", "this machine has no calibration for this workload", "lab calibrate")
        return stored

    def _to_measure(self, stored: calibration.Calibration | None, calm_cores: float) -> bool:
        """Is the calibration missing, or was the machine busy with other work during it?"""
        return stored is None or (self._measures() and stored.is_stale(calm_cores))

    def _measures(self) -> bool:
        """Can the nodes be calibrated with the settings of this run?

        Not with another Consul version or shipper or a neighbour, which use a different amount of CPU: compared arms must have the same
        caps.
        """
        measured = Overlay.of_workload(self._experiment.workload)
        same = (measured, replace(measured, encryption="off"))  # a later key does not change the CPU use
        return not self._in_sweep and not self._experiment.neighbour.pods and Overlay.of(self._experiment) in same

    def _plan(self) -> caps.Plan:
        wanted = self._experiment
        try:
            return caps.plan(self._calibration().use, wanted.shape, len(self.cluster.app_nodes), self.cluster.cores, wanted.neighbour)
        except Refused:  # the host may have been busy during the calibration: the next run measures again
            calibration.forget(wanted.workload)
            raise


def handles(experiment: Experiment, cluster: PlatformCluster, kube: Kube) -> ProbeContext:
    """What the standard probes of this experiment share."""
    workload = experiment.workload
    living, _ = by_pool(cluster.nodes.consul_agents, experiment.neighbour)
    return ProbeContext(
        cluster.clock,
        kube,
        cluster.nodes,
        list(cluster.roles),
        cluster.app_nodes,
        deployer=_deployer(cluster),
        logging=workload.logging,
        shipper=workload.shipper,
        storage=experiment.vault.storage,
        runtime=_runtime_of(experiment),
        living=living,
        canary=cluster.canary(),
    )


def accounting(experiment: Experiment, cluster: PlatformCluster, kube: Kube) -> dict[str, Any]:
    """Count where every log line of a run went."""
    living = {pod["metadata"]["name"] for pod in kube.pods(labelled("app"))}
    if not experiment.workload.logging:
        return asdict(account(tallies(cluster.nodes.counters()), {}, living))
    return asdict(account_arrived(cluster.clock, living, cluster.nodes.counters))


def build_ahead(progress: Progress, wanted: Iterable[Experiment]) -> None:
    """Build all images for a sweep before its first run: later, the running cluster would slow down the compilers.

    Raises:
        Refused: no container engine is running, or a run is active.
    """
    cluster = open_all()[0]
    with run_lock(paths.LOCK, SystemClock()):
        for experiment in wanted:
            _build_parts(progress, cluster, experiment)


def _build_parts(progress: Progress, cluster: KindCluster, wanted: Experiment) -> None:
    """Build the images of the experiment that are not part of the default set. Those of the user's components must be there."""
    user_images = components.user_images(Overlay.of(wanted))
    components.require_local_images(Overlay.of(wanted))
    for tag in user_images:
        if image_id(tag) is None:
            raise Refused(
                f"use the image {tag}", "the container engine does not have it", f"docker build --tag {tag} FOLDER, or docker pull {tag}"
            )
    parts = parts_on_request(progress, wanted.consul.version, wanted.vault.storage, wanted.workload.shipper, _runtime_of(wanted))
    if missing_parts(parts):
        with contextlib.closing(cluster.kube()) as kube:
            pause_unrecoverable(cluster, kube)
    build_missing(progress, parts)


def calibrate(
    progress: Progress, workload: Workload, cluster: KindCluster | None = None, runtime: NodeRuntime | None = None
) -> calibration.Calibration:
    """Start the workload without CPU caps, measure, and store the result. Without `runtime` the app nodes keep theirs."""
    cluster = cluster or open_all()[0]
    fresh_cluster(progress, cluster, workload.pods, Overlay.of_workload(workload), runtime).close()
    measured = _measured(progress, cluster, workload, calibration.await_calm(cluster, progress))
    cluster.keep_pristine(workload.pods)
    return measured


@retry(
    retry=retry_if_exception_type(reset.PlatformNotReady), stop=stop_after_attempt(2), reraise=True
)  # the second attempt can recreate the cluster
def fresh_cluster(
    progress: Progress,
    cluster: KindCluster,
    pods: int,
    arm: Overlay,
    runtime: NodeRuntime | None = None,
    beside: Sequence[KindCluster] = (),
) -> Kube:
    """Provide a steady cluster with `pods` workload pods and restarted services, as `arm` says. Reuses the cluster if it is calm, otherwise
    recreates it.

    The clusters `beside` it are created before that, because this needs CPU; their pods start later. Without `runtime` the app nodes keep
    theirs.
    """
    kube = cluster.kube()
    if why := bring_up.other_runtime(cluster, runtime) or needs_recreate(cluster, kube, progress, keep=False):
        kube.close()
        bring_up.recreate(
            progress, cluster, why, runtime, Overlay(lines_per_request=arm.lines_per_request)
        )  # saves restarting its services
        kube = cluster.kube()
    for number, target in enumerate(beside):
        if not target.exists():
            target.create(progress)
            with progress.step(f"Setting up the network of {target.name}"):
                target.connect([cluster, *beside[:number]])
    if wanted := images_to_load(arm):
        reset.clear(cluster, kube, progress)  # with a busy gossip pool, the nodes have no CPU to load images
    for tag, roles in wanted.items():
        for target in (cluster, *beside):
            target.load_image(progress, tag, roles, partial(_image_id, tag))
    reset.reset_platform(cluster, kube, progress, pods, arm)
    return kube


def dismiss_neighbours(progress: Progress, clusters: Sequence[KindCluster] | None = None) -> bool:
    """Remove the clusters that a run left beside the lab's; returns True if there was one."""
    main, *beside = clusters or open_all()
    left = [cluster for cluster in beside if cluster.exists() or cluster.makers()]
    for cluster in left:
        with progress.step(f"Removing {cluster.name}"):
            cluster.remove()
            with contextlib.suppress(LabError):  # harmless leftovers, and gone with their nodes
                cluster.disconnect([main])
    return bool(left)


def images_to_load(arm: Overlay) -> dict[str, list[str]]:
    """Images that the arm needs and the node images do not have, each with the roles of the nodes that need it."""
    wanted = {
        versions.CONSUL_RECIPES[arm.consul]: arm.consul != versions.CONSUL,
        versions.VAULT_RAFT_RECIPE: arm.vault != DEFAULT_STORAGE,
        "rsyslog": arm.shipper in RSYSLOG,
    }
    of_lab = (by_part(part) for part, there in wanted.items() if there)
    return {image.tag: image.on.split() for image in of_lab} | {tag: ["core", "app"] for tag in components.user_images(arm)}


def _runtime_of(wanted: Experiment) -> NodeRuntime:
    return runtime_for(wanted.shape.runtime, wanted.workload.shipper)


def _image_id(tag: str) -> str:
    return image_id(tag) or ""


def _load(workload: Workload, folder: Path, cluster: KindCluster) -> Load:
    return Load(LoadSettings.of(workload, folder, cluster.clock.now_s()))


def _deployer(cluster: PlatformCluster) -> Deployer | None:
    """Credentials of the deployer, if it was set up."""
    keys = VaultKeys.recall(cluster.state / paths.VAULT_KEYS.name)
    return keys.deployer if keys else None


def _measured(progress: Progress, cluster: KindCluster, workload: Workload, calm_cores: float) -> calibration.Calibration:
    """Measure and store the result. Repeats it if the nodes used less CPU with load than without, because then pods were still starting."""
    measured = _under_load(progress, cluster, workload, calm_cores)
    if measured.use_cores < calm_cores:
        measured = _under_load(progress, cluster, workload, calibration.await_calm(cluster, progress))
    calibration.remember(measured)
    return measured


def _under_load(progress: Progress, cluster: KindCluster, workload: Workload, calm_cores: float) -> calibration.Calibration:
    """Measure under load."""
    folder = paths.STATE / "calibration"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    load = _load(workload.model_copy(update={"watches": 0}), folder, cluster)  # they only use CPU for their first answers
    load.start("steady", CALIBRATION_ALLOWED_S)
    try:
        until(
            progress, cluster.clock, "the first answers to requests", lambda: load.problem() or load.unanswered(), FIRST_ANSWERS_ALLOWED_S
        )
        with progress.step("Measuring the steady CPU use of a node", CALIBRATION_ALLOWED_S) as step:
            measured = calibration.measure(cluster, workload, calm_cores)
            if problem := load.problem():
                raise Aborted("measure a node under load", problem, "lab doctor; then lab calibrate")
            step.say(f"{measured.use_cores:.3f} cores")
    finally:
        load.stop()
    return measured


def _host_facts(engine_info: Mapping[str, Any]) -> dict[str, Any]:
    """The nodes' machine, as their engine tells it."""
    return {
        "cores": engine_info["NCPU"],
        "memory_gib": round(engine_info["MemTotal"] / doctor.GIB, 1),
        "kernel": engine_info["KernelVersion"],
        "machine": engine_info["Architecture"],
        "cgroup": f"v{engine_info['CgroupVersion']}",
    }
