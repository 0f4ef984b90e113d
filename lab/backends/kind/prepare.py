"""Prepares the kind cluster for an experiment: builds and loads its images, and starts its pods."""

import contextlib
from collections.abc import Iterable, Sequence
from functools import partial

from tenacity import retry, retry_if_exception_type, stop_after_attempt

from lab.adapters.clock import SystemClock
from lab.clusters.kind import bring_up
from lab.clusters.kind.cluster import KindCluster, open_all
from lab.clusters.kind.group import ClusterGroup, remove_group
from lab.core import paths
from lab.core.errors import LabError, Refused
from lab.core.progress import Progress
from lab.experiments.experiment import Experiment
from lab.experiments.runtime import NodeRuntime, runtime_for
from lab.experiments.vault import DEFAULT_STORAGE
from lab.images import shippers, versions
from lab.images.build import build_missing, parts_on_request
from lab.images.containers import image_id
from lab.images.schedule import missing_parts
from lab.images.table import image_of_part
from lab.platform import components, evictions, reset
from lab.platform.overlays import Overlay
from lab.platform.recreate import needs_recreate, pause_unrecoverable
from lab.runner.lock import run_lock
from lab.shippers.egress import block_egress
from lab.shippers.table import DEFAULT_SHIPPER, OWN_SHIPPER, SHIPPERS


def runtime_of(experiment: Experiment) -> NodeRuntime:
    """Return the container runtime that the experiment needs on the app nodes."""
    return runtime_for(experiment.shape.runtime, experiment.workload.shipper)


def first_workload(experiment: Experiment) -> bring_up.FirstWorkload:
    """Return what a new cluster should start with, so that the experiment needs no restart."""
    workload = experiment.workload
    overlay = Overlay(lines_per_request=workload.lines_per_request)
    return bring_up.FirstWorkload(overlay, workload.pods if overlay == Overlay.from_experiment(experiment) else 1)


def cluster_for(experiment: Experiment, clusters: Sequence[KindCluster]) -> KindCluster:
    """Return the lab's cluster from the result of `open_all`, or the group that replaces it if the experiment has several clusters."""
    return ClusterGroup(clusters, experiment.clusters) if experiment.clusters.count > 1 else clusters[0]


def prebuild_images(progress: Progress, experiments: Iterable[Experiment]) -> None:
    """Build all images of a study before its first run. Later, the running cluster would slow down the compilers.

    Raises:
        Refused: no container engine is running, or a run is active.
    """
    cluster = open_all()[0]
    with run_lock(paths.LOCK, SystemClock()):
        for experiment in experiments:
            build_images(progress, cluster, shippers.without_unavailable_shippers(progress, experiment)[0])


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
    if missing_parts(parts):
        with contextlib.closing(cluster.kube()) as kube:
            pause_unrecoverable(cluster, kube)
    build_missing(progress, parts)
    shippers.ensure_shipper_images(progress, overlay.shipper_pods)


@retry(retry=retry_if_exception_type(reset.PlatformNotReady), stop=stop_after_attempt(2), reraise=True)
def reset_cluster(
    progress: Progress, cluster: KindCluster, experiment: Experiment, overlay: Overlay, neighbours: Sequence[KindCluster] = ()
) -> None:
    """Start the experiment's pods with this overlay, on restarted services and without CPU caps.

    A damaged cluster is recreated, also in a second attempt if its services do not restart. Neighbours are created before the pods start,
    because that needs CPU.
    """
    if isinstance(cluster, ClusterGroup):
        cluster.start(progress, experiment.workload.pods, overlay, experiment.shape.kubelet_housekeeping_s)
        return
    runtime = runtime_of(experiment)
    with contextlib.closing(cluster.kube()) as kube:
        why = bring_up.runtime_mismatch(cluster, runtime) or needs_recreate(cluster, kube, progress, keep=False)
    if why:
        bring_up.recreate(progress, cluster, why, runtime, first_workload(experiment))
    for number, neighbour in enumerate(neighbours):
        if not neighbour.exists():
            neighbour.create(progress)
            with progress.step(f"Setting up the network of {neighbour.name}"):
                neighbour.connect([cluster, *neighbours[:number]])
    with contextlib.closing(cluster.kube()) as kube:
        images = images_to_load(overlay)
        if not all(cluster.has_image(tag, roles, _image_id(tag)) for tag, roles in images.items()):
            reset.remove_workload(cluster, kube, progress)  # A busy gossip pool leaves the nodes no CPU to load images.
        for tag, roles in images.items():
            for target in (cluster, *neighbours):
                target.load_image(progress, tag, roles, partial(_image_id, tag))
        if overlay.shippers[0].name == OWN_SHIPPER:
            block_egress(cluster.nodes, cluster.app_nodes)
        cluster.set_housekeeping(experiment.shape.kubelet_housekeeping_s)
        evictions.set_eviction_flags(progress, cluster, experiment.kubernetes)
        overlay = evictions.with_cpu_request(overlay, kube, cluster.app_nodes, experiment.workload.pods)
        reset.reset_platform(cluster, kube, progress, experiment.workload.pods, overlay)


def remove_temporary_clusters(progress: Progress, clusters: Sequence[KindCluster] | None = None) -> bool:
    """Remove the neighbours that a run has left, or all clusters of a run with several, and return whether there were any."""
    main, *neighbours = clusters or open_all()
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
