"""Prepares the kind cluster for an experiment: builds and loads its images, and starts its pods.

`build_images` runs before the history begins. `reset_cluster` is the run's prepare phase, and takes
those of the `STEPS` that the experiment needs. The *overlay* is the set of changes that the
experiment makes to the lab's manifests.
"""

import math
from collections.abc import Callable, Iterable, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass
from functools import partial

from tenacity import retry, retry_if_exception_type, stop_after_attempt

from lab.adapters.clock import SystemClock
from lab.adapters.consul import ConsulClient
from lab.backends.kind import installation, load_start, removal
from lab.backends.own_shipper import PreparedDeployment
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
from lab.logs.table import DEFAULT_SHIPPER, OWN_SHIPPER, SHIPPERS
from lab.platform import components, evictions, overlay_objects, reset
from lab.platform import neighbour as neighbour_platform
from lab.platform.cluster import pinned_cores
from lab.platform.overlays import Overlay
from lab.platform.recreate import pause_unrecoverable, why_must_recreate
from lab.runner import cpu_limits
from lab.runner.lock import run_lock
from lab.workload.locust import LocalLoadGenerator


def runtime_of(experiment: Experiment) -> NodeRuntime:
    """Return the container runtime that the experiment needs on the app nodes."""
    return runtime_for(experiment.shape.runtime, experiment.workload.shipper)


def cluster_for(experiment: Experiment, clusters: Sequence[KindCluster]) -> KindCluster:
    """Return the lab's cluster out of `open_clusters()`, or what replaces it in this run."""
    if _has_group(experiment):
        return ClusterGroup(clusters, experiment.clusters)

    main = clusters[0]
    if app_nodes := experiment.workload.app_nodes:
        smaller = main.config.with_app_nodes(app_nodes)
        return KindCluster(main.docker, main.nodes.transport, main.clock, smaller)
    return main


def remove_temporary_clusters(
    progress: Progress, clusters: Sequence[KindCluster] | None = None
) -> bool:
    """Remove the neighbours or the group that a run has left. Return whether there were any."""
    main, *neighbours = clusters or open_clusters()
    if remove_group(progress, [main, *neighbours]):
        return True

    leftovers = [cluster for cluster in neighbours if cluster.exists_or_is_starting()]
    for cluster in leftovers:
        with progress.step(f"Removing {cluster.name}"):
            cluster.remove()
            with suppress(LabError):  # Leftover routes are harmless, and go away with their nodes.
                cluster.disconnect([main])
    return bool(leftovers)


# The images


def prebuild_images(progress: Progress, experiments: Iterable[Experiment]) -> None:
    """Build all images of a study before its first run, since a running cluster slows a build.

    Raises:
        Refused: no container engine is running, or a run is active.
    """
    cluster = open_clusters()[0]
    with run_lock(paths.LOCK, SystemClock()):
        for experiment in experiments:
            runnable, _ = shippers.without_unavailable_shippers(progress, experiment)
            build_images(progress, cluster, runnable)


def requested_parts(experiment: Experiment) -> list[str]:
    """Return the names of the parts that `build_images` builds or pulls for the experiment."""
    overlay = Overlay.from_experiment(experiment)
    platform_parts = part_names_on_request(overlay.consul, overlay.vault, runtime_of(experiment))
    shipper_parts = [image.part for image in shippers.buildable_images(overlay.shipper_pods)]
    return [*platform_parts, *shipper_parts]


def build_images(progress: Progress, cluster: KindCluster, experiment: Experiment) -> None:
    """Build the images that the experiment needs beyond the default set.

    Raises:
        Refused: an image of the user's components does not exist.
    """
    overlay = Overlay.from_experiment(experiment)
    components.require_local_images(overlay)
    for tag in components.user_images(overlay):
        if image_id(tag) is None:
            advice = f"docker build --tag {tag} FOLDER, or docker pull {tag}"
            raise Refused(f"use the image {tag}", "the container engine does not have it", advice)

    parts = parts_on_request(progress, overlay.consul, overlay.vault, runtime_of(experiment))
    # There may be no cluster yet, because a study builds its images first.
    if missing_parts(parts) and cluster.exists():
        with closing(cluster.kube()) as kube:
            pause_unrecoverable(cluster, kube)

    build_missing(progress, parts)
    shippers.ensure_shipper_images(progress, overlay.shipper_pods)


def images_to_load(overlay: Overlay) -> dict[str, list[str]]:
    """Return the roles of the nodes that lack each of the overlay's images: `{tag: ["app"]}`."""
    parts = []
    if overlay.consul != versions.CONSUL:
        parts.append(versions.CONSUL_RECIPES[overlay.consul])
    if overlay.vault != DEFAULT_STORAGE:
        parts.append(versions.VAULT_RAFT_RECIPE)
    roles_by_tag = {image.tag: image.on.split() for image in map(image_of_part, parts)}

    for shipper in overlay.shipper_pods:
        if shipper.image != SHIPPERS[DEFAULT_SHIPPER].image:
            roles_by_tag[shipper.image] = ["app"]
    for tag in components.user_images(overlay):
        roles_by_tag[tag] = ["core", "app"]
    return roles_by_tag


def _local_image_id(tag: str) -> str:
    return image_id(tag) or ""


# The steps of the prepare phase


@dataclass(frozen=True, slots=True)
class Preparation:
    """Holds what the steps work with.

    Args:
        deployment: the user's shipper, if the experiment has a `workload.deployment`.
        load: opens the blocking queries, if it is given.
    """

    progress: Progress
    cluster: KindCluster
    experiment: Experiment
    overlay: Overlay
    neighbours: Sequence[KindCluster] = ()
    deployment: PreparedDeployment | None = None
    load: LocalLoadGenerator | None = None


@dataclass(frozen=True, slots=True)
class PreparationStep:
    """Describes one step before a run. `is_needed` tells whether an experiment takes the step."""

    title: str
    act: Callable[[Preparation], None]
    is_needed: Callable[[Experiment], bool] = lambda _: True


def steps_for(experiment: Experiment) -> list[PreparationStep]:
    """Return the steps that prepare the cluster for this experiment, in their order."""
    return [step for step in STEPS if step.is_needed(experiment)]


@retry(
    retry=retry_if_exception_type(reset.PlatformNotReady), stop=stop_after_attempt(2), reraise=True
)
def reset_cluster(run: Preparation) -> None:
    """Take the steps, after which the pods run on unused services and without CPU caps.

    If the services do not become ready, all steps are taken once more.
    """
    for step in steps_for(run.experiment):
        step.act(run)


def _create_group(run: Preparation) -> None:
    assert isinstance(run.cluster, ClusterGroup)
    run.cluster.create_members(run.progress, run.overlay)


def _recreate_if_damaged(run: Preparation) -> None:
    runtime = runtime_of(run.experiment)
    with closing(run.cluster.kube()) as kube:
        reason = bring_up.runtime_mismatch(run.cluster, runtime)
        if not reason:
            reason = why_must_recreate(run.cluster, kube, run.progress, keep=False)
    if not reason:
        return

    # Only a shipper test gets here with a light cluster, and may have no images for a full one.
    light = bring_up.is_light(run.cluster.docker)
    overlay = run.overlay.without_users_objects()
    bring_up.recreate(run.progress, run.cluster, reason, runtime, overlay, light=light)


def _uninstall_leftovers(run: Preparation) -> None:
    removal.uninstall(run.progress, run.cluster)


def _create_neighbours(run: Preparation) -> None:
    for index, neighbour in enumerate(run.neighbours):
        if not neighbour.exists():
            neighbour.create(run.progress)
            for node in neighbour.roles:  # The first cluster must not take their spare CPU.
                neighbour.docker.set_cpu_weight(node, bring_up.HIGH_CPU_SHARES)
            with run.progress.step(f"Setting up the network of {neighbour.name}"):
                neighbour.connect([run.cluster, *run.neighbours[:index]])


def _load_images(run: Preparation) -> None:
    roles_by_tag = images_to_load(run.overlay)
    if _may_have_pods(run.cluster) and not _has_images(run.cluster, roles_by_tag):
        _remove_workload(run)

    for tag, roles in roles_by_tag.items():
        for cluster in (run.cluster, *run.neighbours):
            cluster.load_image(run.progress, tag, roles, partial(_local_image_id, tag))


def _may_have_pods(cluster: KindCluster) -> bool:
    return cluster.pristine_pods() != 0


def _has_images(cluster: KindCluster, roles_by_tag: dict[str, list[str]]) -> bool:
    return all(
        cluster.has_image(tag, roles, _local_image_id(tag)) for tag, roles in roles_by_tag.items()
    )


def _remove_workload(run: Preparation) -> None:
    """Remove the pods, because their busy gossip pool leaves the nodes no CPU to load images."""
    with closing(run.cluster.kube()) as kube:
        reset.remove_workload(run.cluster, kube, run.progress)


def _set_housekeeping(run: Preparation) -> None:
    run.cluster.set_housekeeping(run.experiment.shape.kubelet_housekeeping_s)


def _set_eviction_flags(run: Preparation) -> None:
    clusters = run.cluster.members if isinstance(run.cluster, ClusterGroup) else [run.cluster]
    for cluster in (*clusters, *run.neighbours):
        evictions.set_eviction_flags(run.progress, cluster, run.experiment)


def _start_pods(run: Preparation) -> None:
    pods = run.experiment.workload.pods
    if isinstance(run.cluster, ClusterGroup):
        run.cluster.start_pods(run.progress, pods, run.overlay)
        return

    with closing(run.cluster.kube()) as kube:
        overlay = evictions.with_cpu_request(run.overlay, kube, run.cluster.app_nodes, pods)
    overlay_objects.record(run.cluster, overlay)
    bring_up.start_pods(run.progress, run.cluster, pods, overlay)


def _start_pods_with_own_shipper(run: Preparation) -> None:
    if run.deployment is None:  # The user's config or image runs in the lab's own pods.
        installation.begin(run.progress, run.cluster, names=[])
        _start_pods(run)
        return

    if _may_have_pods(run.cluster):
        _remove_workload(run)
    run.deployment.install(run.progress, run.cluster, partial(_start_pods, run))


def _start_neighbours(run: Preparation) -> None:
    experiment = run.experiment
    settings = experiment.neighbour

    for neighbour in run.neighbours:
        with run.progress.step(f"Starting the pods of {neighbour.name}"):
            neighbour_platform.apply_neighbour_manifests(
                neighbour, settings, experiment.consul.version, neighbour.config.service_subnet
            )

    for neighbour in run.neighbours:
        agents = ConsulClient(neighbour.agents_port, keep=False)
        servers = run.cluster.consul()
        neighbour_platform.await_members(run.progress, neighbour.clock, settings, agents, servers)

        neighbour.set_cpu_weights(experiment.shape.pods_weight)
        if experiment.shape.capped:
            caps = dict.fromkeys(neighbour.app_nodes, settings.cap_cores)
            neighbour.cap(caps, experiment.shape.cap_period_s)


def _open_queries(run: Preparation) -> None:
    if run.load:
        queries = run.experiment.workload.watches
        load_start.open_queries(run.progress, run.cluster, run.load, queries)


def _store_cpu_undo(run: Preparation) -> None:
    cpu_limits.store_undo(run.cluster, run.experiment)


def _pin_nodes(run: Preparation) -> None:
    pods = run.experiment.workload.pods
    run.cluster.pin_nodes(pods)

    # The neighbours' nodes continue the turns in which the app nodes take the cores.
    cores_per_node = math.ceil(run.experiment.neighbour.cap_cores)
    for position, neighbour in enumerate(run.neighbours, start=len(run.cluster.app_nodes)):
        (node,) = neighbour.app_nodes
        neighbour.pin_node(node, position % pinned_cores(pods), cores_per_node)


def _has_group(experiment: Experiment) -> bool:
    return experiment.clusters.count > 1


def _has_one_cluster(experiment: Experiment) -> bool:
    return experiment.clusters.count == 1


def _has_neighbours(experiment: Experiment) -> bool:
    return bool(experiment.neighbour.pods)


def _has_own_shipper(experiment: Experiment) -> bool:
    return experiment.workload.shippers[0].name == OWN_SHIPPER


STEPS = (
    PreparationStep("create the clusters in place of the lab's", _create_group, _has_group),
    PreparationStep(
        "recreate the cluster if it is damaged or has another container runtime",
        _recreate_if_damaged,
        _has_one_cluster,
    ),
    PreparationStep(
        "remove what a killed run has installed", _uninstall_leftovers, _has_one_cluster
    ),
    PreparationStep("create the neighbour clusters", _create_neighbours, _has_neighbours),
    PreparationStep("load the images that the nodes lack", _load_images, _has_one_cluster),
    PreparationStep("set the kubelets' housekeeping interval", _set_housekeeping),
    PreparationStep(
        "restart kube-controller-manager if it has other eviction flags", _set_eviction_flags
    ),
    PreparationStep(
        "restart the services unless they are new, and start the pods",
        _start_pods,
        lambda experiment: not _has_own_shipper(experiment),
    ),
    PreparationStep(
        "block all connections that leave the lab, restart the services, "
        "and start the pods and your shipper",
        _start_pods_with_own_shipper,
        _has_own_shipper,
    ),
    PreparationStep("start the neighbours' pods", _start_neighbours, _has_neighbours),
    PreparationStep(
        "open the blocking queries",
        _open_queries,
        lambda experiment: experiment.shape.capped and experiment.workload.watches > 0,
    ),
    PreparationStep(
        "store the undo of the caps, the CPU weights and the pinning",
        _store_cpu_undo,
        lambda experiment: experiment.shape.capped,
    ),
    PreparationStep(
        "run each app node on one core",
        _pin_nodes,
        lambda experiment: experiment.shape.capped and experiment.shape.pinned,
    ),
)
"""A run takes these steps in this order, and `--dry-run` prints their titles."""
