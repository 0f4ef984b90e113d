"""Prepares the kind cluster for an experiment: builds and loads its images, and starts its pods."""

import contextlib
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import partial

from tenacity import retry, retry_if_exception_type, stop_after_attempt

from lab.adapters.clock import SystemClock
from lab.adapters.consul import Consul
from lab.backends.kind import deployments, load_start
from lab.clusters.kind import bring_up
from lab.clusters.kind.cluster import KindCluster, open_clusters
from lab.clusters.kind.group import ClusterGroup, remove_group
from lab.core import paths
from lab.core.errors import LabError, Refused
from lab.core.progress import Progress
from lab.experiments.experiment import Experiment
from lab.experiments.runtime import NodeRuntime, runtime_for
from lab.experiments.vault import DEFAULT_STORAGE
from lab.images import shippers, versions
from lab.images.build import build_missing, part_names_on_request, parts_on_request
from lab.images.containers import image_id
from lab.images.schedule import missing_parts
from lab.images.table import image_of_part
from lab.logs.deployment import Deployment
from lab.logs.table import DEFAULT_SHIPPER, OWN_SHIPPER, SHIPPERS
from lab.platform import components, evictions, overlay_objects, reset
from lab.platform import neighbour as neighbour_platform
from lab.platform.overlays import Overlay
from lab.platform.recreate import needs_recreate, pause_unrecoverable
from lab.runner import cpu_limits
from lab.runner.lock import run_lock
from lab.workload.locust import LocalLoadGenerator


def runtime_of(experiment: Experiment) -> NodeRuntime:
    """Return the container runtime that the experiment needs on the app nodes."""
    return runtime_for(experiment.shape.runtime, experiment.workload.shipper)


def cluster_for(experiment: Experiment, clusters: Sequence[KindCluster]) -> KindCluster:
    """Return the lab's cluster from the result of `open_clusters`, or the group that replaces it if the experiment has several clusters."""
    return ClusterGroup(clusters, experiment.clusters) if experiment.clusters.count > 1 else clusters[0]


def prebuild_images(progress: Progress, experiments: Iterable[Experiment]) -> None:
    """Build all images of a study before its first run. Later, the running cluster would slow down the compilers.

    Raises:
        Refused: no container engine is running, or a run is active.
    """
    cluster = open_clusters()[0]
    with run_lock(paths.LOCK, SystemClock()):
        for experiment in experiments:
            build_images(progress, cluster, shippers.without_unavailable_shippers(progress, experiment)[0])


def requested_parts(experiment: Experiment) -> list[str]:
    """Return the parts of the images that `build_images` gets for the experiment."""
    overlay = Overlay.from_experiment(experiment)
    names = part_names_on_request(overlay.consul, overlay.vault, runtime_of(experiment))
    return [*names, *(image.part for image in shippers.buildable_images(overlay.shipper_pods))]


def build_images(progress: Progress, cluster: KindCluster, experiment: Experiment) -> None:
    """Build the experiment's images that are not part of the default set. The images of the user's components must exist."""
    overlay = Overlay.from_experiment(experiment)
    components.require_local_images(overlay)
    for tag in components.user_images(overlay):
        if image_id(tag) is None:
            raise Refused(
                f"use the image {tag}", "the container engine does not have it", f"docker build --tag {tag} FOLDER, or docker pull {tag}"
            )
    parts = parts_on_request(progress, overlay.consul, overlay.vault, runtime_of(experiment))
    if missing_parts(parts) and cluster.exists():  # A study builds its images before it starts the cluster.
        with contextlib.closing(cluster.kube()) as kube:
            pause_unrecoverable(cluster, kube)
    build_missing(progress, parts)
    shippers.ensure_shipper_images(progress, overlay.shipper_pods)


@dataclass(frozen=True, slots=True)
class Preparation:
    """Holds what the steps of `STEPS` work with."""

    progress: Progress
    cluster: KindCluster
    experiment: Experiment
    overlay: Overlay
    neighbours: Sequence[KindCluster] = ()
    deployment: Deployment | None = None
    load: LocalLoadGenerator | None = None


@dataclass(frozen=True, slots=True)
class PreparationStep:
    """Describes one step before a run. `applies` tells whether an experiment needs it."""

    title: str
    act: Callable[[Preparation], object]
    applies: Callable[[Experiment], object] = lambda _: True


def steps_for(experiment: Experiment) -> list[PreparationStep]:
    """Return the steps that prepare the cluster for this experiment, in their order."""
    return [step for step in STEPS if step.applies(experiment)]


@retry(retry=retry_if_exception_type(reset.PlatformNotReady), stop=stop_after_attempt(2), reraise=True)
def reset_cluster(run: Preparation) -> None:
    """Take the experiment's steps, so that its pods run with the overlay, on unused services and without CPU caps.

    If the services do not become ready, all steps are taken once more.
    """
    for step in steps_for(run.experiment):
        step.act(run)


def _create_group(run: Preparation) -> None:
    assert isinstance(run.cluster, ClusterGroup)
    run.cluster.create_members(run.progress, run.overlay)


def _recreate_if_damaged(run: Preparation) -> None:
    runtime = runtime_of(run.experiment)
    with contextlib.closing(run.cluster.kube()) as kube:
        why = bring_up.runtime_mismatch(run.cluster, runtime) or needs_recreate(run.cluster, kube, run.progress, keep=False)
    if why:
        light = bring_up.is_light(run.cluster.docker)  # Only a shipper test gets here with a light cluster, and may have no other images.
        bring_up.recreate(run.progress, run.cluster, why, runtime, run.overlay.without_users_objects(), light=light)


def _create_neighbours(run: Preparation) -> None:
    for number, neighbour in enumerate(run.neighbours):
        if not neighbour.exists():
            neighbour.create(run.progress)
            with run.progress.step(f"Setting up the network of {neighbour.name}"):
                neighbour.connect([run.cluster, *run.neighbours[:number]])


def _load_images(run: Preparation) -> None:
    cluster, images = run.cluster, images_to_load(run.overlay)
    if cluster.pristine_pods() != 0 and not all(cluster.has_image(tag, roles, _image_id(tag)) for tag, roles in images.items()):
        with contextlib.closing(cluster.kube()) as kube:
            reset.remove_workload(cluster, kube, run.progress)  # A busy gossip pool leaves the nodes no CPU to load images.
    for tag, roles in images.items():
        for target in (cluster, *run.neighbours):
            target.load_image(run.progress, tag, roles, partial(_image_id, tag))


def _set_eviction_flags(run: Preparation) -> None:
    for cluster in run.cluster.members if isinstance(run.cluster, ClusterGroup) else [run.cluster]:
        evictions.set_eviction_flags(run.progress, cluster, run.experiment)


def _start_pods(run: Preparation) -> None:
    cluster, pods = run.cluster, run.experiment.workload.pods
    if isinstance(cluster, ClusterGroup):
        cluster.start_pods(run.progress, pods, run.overlay)
        return
    with contextlib.closing(cluster.kube()) as kube:
        overlay = evictions.with_cpu_request(run.overlay, kube, cluster.app_nodes, pods)
    overlay_objects.record(cluster, overlay)
    bring_up.start_pods(run.progress, cluster, pods, overlay)


def _start_pods_with_own_shipper(run: Preparation) -> None:
    deployed = [run.deployment] if run.deployment else []
    if deployed:
        if run.cluster.pristine_pods() != 0:
            with contextlib.closing(run.cluster.kube()) as kube:
                reset.remove_workload(run.cluster, kube, run.progress)  # A busy gossip pool leaves the nodes no CPU to load images.
        deployments.load_images(run.progress, run.cluster, deployed)
    deployments.install(run.progress, run.cluster, deployed, lambda: _start_pods(run))


def _start_neighbours(run: Preparation) -> None:
    wanted = run.experiment.neighbour
    for other in run.neighbours:
        with run.progress.step(f"Starting the pods of {other.name}"):
            neighbour_platform.apply_neighbour_manifests(
                other, wanted, run.experiment.consul.version, other.config.networking["serviceSubnet"]
            )
    for other in run.neighbours:
        neighbour_platform.await_members(run.progress, other.clock, wanted, Consul(other.agents_port, keep=False), run.cluster.consul())
        other.set_cpu_weights(run.experiment.shape.pods_weight)
        if run.experiment.shape.capped:
            other.cap(dict.fromkeys(other.app_nodes, wanted.cap_cores))


def _open_queries(run: Preparation) -> None:
    if run.load:
        load_start.open_queries(run.progress, run.cluster, run.load, run.experiment.workload.watches)


def _is_pinned(experiment: Experiment) -> bool:
    return experiment.shape.capped and experiment.shape.pinned


def _has_own_shipper(experiment: Experiment) -> bool:
    return experiment.workload.shippers[0].name == OWN_SHIPPER


def _is_single(experiment: Experiment) -> bool:
    return experiment.clusters.count == 1


STEPS = (
    PreparationStep("create the clusters in place of the lab's", _create_group, lambda experiment: not _is_single(experiment)),
    PreparationStep("recreate the cluster if it is damaged or has another container runtime", _recreate_if_damaged, _is_single),
    PreparationStep("remove what a killed run has installed", lambda run: deployments.uninstall(run.progress, run.cluster), _is_single),
    PreparationStep("create the neighbour clusters", _create_neighbours, lambda experiment: experiment.neighbour.pods),
    PreparationStep("load the images that the nodes lack", _load_images, _is_single),
    PreparationStep(
        "set the kubelets' housekeeping interval", lambda run: run.cluster.set_housekeeping(run.experiment.shape.kubelet_housekeeping_s)
    ),
    PreparationStep("restart kube-controller-manager if it has other eviction flags", _set_eviction_flags),
    PreparationStep("restart the services unless they are new, and start the pods", _start_pods, lambda one: not _has_own_shipper(one)),
    PreparationStep(
        "block all connections that leave the lab, restart the services, and start the pods and your shipper",
        _start_pods_with_own_shipper,
        _has_own_shipper,
    ),
    PreparationStep("start the neighbours' pods", _start_neighbours, lambda experiment: experiment.neighbour.pods),
    PreparationStep("open the blocking queries", _open_queries, lambda experiment: experiment.shape.capped and experiment.workload.watches),
    PreparationStep(
        "store the undo of the caps, the CPU weights and the pinning",
        lambda run: cpu_limits.store_undo(run.cluster, run.experiment),
        lambda experiment: experiment.shape.capped,
    ),
    PreparationStep("run each app node on one core", lambda run: run.cluster.pin_nodes(run.experiment.workload.pods), _is_pinned),
)
"""A run takes these steps in this order, and `--dry-run` prints their titles."""


def remove_temporary_clusters(progress: Progress, clusters: Sequence[KindCluster] | None = None) -> bool:
    """Remove the neighbours that a run has left, or all clusters of a run with several, and return whether there were any."""
    main, *neighbours = clusters or open_clusters()
    if remove_group(progress, [main, *neighbours]):
        return True
    left = [cluster for cluster in neighbours if cluster.exists() or cluster.kind_create_pids()]
    for cluster in left:
        with progress.step(f"Removing {cluster.name}"):
            cluster.remove()
            with contextlib.suppress(LabError):  # Leftover routes are harmless, and go away with their nodes.
                cluster.disconnect([main])
    return bool(left)


def images_to_load(overlay: Overlay) -> dict[str, list[str]]:
    """Return the images that the overlay needs and the node images lack, each with the roles of the nodes that need it."""
    needed = {
        versions.CONSUL_RECIPES[overlay.consul]: overlay.consul != versions.CONSUL,
        versions.VAULT_RAFT_RECIPE: overlay.vault != DEFAULT_STORAGE,
    }
    own = (image_of_part(part) for part, is_needed in needed.items() if is_needed)
    of_shippers = {shipper.image: ["app"] for shipper in overlay.shipper_pods if shipper.image != SHIPPERS[DEFAULT_SHIPPER].image}
    return {image.tag: image.on.split() for image in own} | of_shippers | {tag: ["core", "app"] for tag in components.user_images(overlay)}


def _image_id(tag: str) -> str:
    return image_id(tag) or ""
