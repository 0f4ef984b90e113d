"""Inspects, starts and removes the lab on this machine."""

import contextlib
import os
import shutil

from lab.adapters import packages
from lab.adapters.clock import SystemClock
from lab.adapters.docker import Docker
from lab.backends.kind import prepare
from lab.clusters.kind import bring_up, doctor, engine, firewall
from lab.clusters.kind.cluster import open_clusters
from lab.clusters.kind.host import LAB_ADDRESS_RANGE
from lab.clusters.kind.obstacles import find_engine_obstacle
from lab.core import paths
from lab.core.errors import Refused, Unavailable
from lab.experiments.experiment import Experiment
from lab.experiments.runtime import CONTAINERD, NodeRuntime
from lab.images import auto, build
from lab.images import state as images
from lab.images.auto import REGISTRY_VARIABLE
from lab.images.needs import RUN_DISK_BYTES, needed_disk_bytes
from lab.live.console import LabConsole
from lab.platform.overlays import Overlay
from lab.platform.priority import prioritized
from lab.runner.lock import run_lock


def is_light() -> bool:
    """Return whether the lab has a light cluster, which a shipper test has started and which can run no experiment."""
    return bring_up.is_up() and bring_up.is_light(Docker())


def inspect_host(*, light: bool = False) -> doctor.Host:
    """Return the state of this machine for `lab doctor`. With `light`, only the images of a shipper test count."""
    missing, running = images.missing_image_share(light=light), engine.find_running_engine()
    info = engine.read_engine_info(running)
    unusable = find_engine_obstacle(info, ours=running is not None and running.ours)
    usable = running is not None and not unusable
    names = engine.find_name_conflicts() if usable else []
    routes = [] if engine.ENGINE_RUN_FOLDER.exists() or (usable and engine.has_agent()) else firewall.routes_into_range(LAB_ADDRESS_RANGE)
    return doctor.read_host(
        info,
        unusable,
        conflicts=[*names, *(f"route {route}" for route in routes)],
        lab_is_up=bring_up.is_up(),
        tools_missing=packages.missing_tools(),
        images_made=not missing,
        disk=(needed_disk_bytes("pull", missing), needed_disk_bytes("build", missing), RUN_DISK_BYTES),
    )


def bring_lab_up(
    console: LabConsole,
    mode: auto.ImageMode = "auto",
    registry: str = "",
    runtime: NodeRuntime | None = None,
    first: Overlay | None = None,
    *,
    light: bool = False,
) -> bool:
    """Start engine, images, cluster and platform, and return whether anything had to be created. Without `runtime`, the app nodes keep
    their container runtime. A new cluster gets the overlay `first` and no pods, and is `light` or not, as in `bring_up.up`.

    Raises:
        Refused: this machine does not meet the requirements.
        LabError: a part did not start.
    """
    if not light:
        _announce_restart_if_light(console)
    _ensure_engine_and_images(console, mode, registry, light=light)
    return _start_cluster(console, runtime, first, light=light)


def _announce_restart_if_light(console: LabConsole) -> None:
    if is_light():
        console.text(f"The lab was started for a shipper test, without Consul and Vault, so it is started again ({startup_time()}).")


def _start_cluster(console: LabConsole, runtime: NodeRuntime | None, first: Overlay | None, *, light: bool = False) -> bool:
    if runtime is not None:
        build.build_missing(console, build.parts_on_request(console, runtime=runtime))
    with run_lock(paths.LOCK, SystemClock()):
        clusters = open_clusters()
        clusters[0].nodes.acquire_client_lock()
        prepare.remove_temporary_clusters(console, clusters)  # A killed run may have left them.
        with prioritized(clusters[0]):
            return bring_up.up(console, clusters[0], runtime, first, light=light)


def _ensure_engine_and_images(console: LabConsole, mode: auto.ImageMode, registry: str, *, light: bool = False) -> None:
    missing = [finding for finding in doctor.check_host(inspect_host(light=light), light=light) if finding.level == "missing"]
    if missing:
        raise Refused(
            "start the lab on this machine",
            "; ".join(f"{f.subject}: {f.saw}" for f in missing),
            "\n        ".join(f.fix for f in missing),
        )
    engine.ensure_engine(console)
    with run_lock(paths.LOCK, SystemClock()) if is_light() else contextlib.nullcontext():  # Compilers would disturb an active test.
        auto.ensure_images(console, mode, registry, light=light)


def ensure_engine_for(console: LabConsole, experiment: Experiment) -> None:
    """Start the engine and get the images for this experiment, unless the lab is running, complete and has current images.

    Raises:
        LabError: the machine has too little memory for the experiment, or the engine or an image cannot be had.
    """
    doctor.require_memory(experiment, engine.read_engine_info(engine.find_running_engine()))
    if experiment.clusters.count > 1:
        console.text(
            f"{experiment.clusters.count} clusters replace the lab's cluster, and are removed after the run. To remove the rest: lab down"
        )
    elif not bring_up.is_up():
        console.text(f"{startup_notice()}. To remove it later: lab down")
    elif _has_usable_cluster() and not images.missing_image_share():
        return
    else:
        _announce_restart_if_light(console)
    _ensure_engine_and_images(console, "auto", os.environ.get(REGISTRY_VARIABLE, ""))


def ensure_cluster_for(console: LabConsole, experiment: Experiment) -> None:
    """Start the cluster after `ensure_engine_for`, unless it is usable or the experiment creates its own clusters.

    A new cluster is set up for the experiment's pods, so that the run need not restart its services.

    Raises:
        LabError: the cluster does not start.
    """
    if experiment.clusters.count == 1 and not _has_usable_cluster():
        _start_cluster(console, prepare.runtime_of(experiment), Overlay.from_experiment(experiment).without_users_objects())


def _has_usable_cluster() -> bool:
    return bring_up.is_up() and not is_light() and not bring_up.why_unusable(open_clusters()[0])


def ensure_up_for_shippers(console: LabConsole, overlay: Overlay) -> None:
    """Start a light lab with this overlay, unless a light or a full lab is running, complete and has current images.

    Raises:
        LabError: this machine does not meet the requirements, or the lab does not start.
    """
    has_images = not images.missing_image_share(light=True) or not images.missing_image_share()
    if not bring_up.is_up():
        console.text(f"{startup_notice(light=True)}. To remove it later: lab down")
    elif has_images and not bring_up.why_unusable(open_clusters()[0]):
        return
    bring_lab_up(console, registry=os.environ.get(REGISTRY_VARIABLE, ""), runtime=CONTAINERD, first=overlay, light=True)


def ensure_can_build(console: LabConsole) -> None:
    """Start the container engine and get the default images, unless a full lab is running. The cluster is not started.

    Raises:
        LabError: this machine does not meet the requirements, or an image cannot be had.
    """
    if not bring_up.is_up() or is_light():
        _ensure_engine_and_images(console, "auto", os.environ.get(REGISTRY_VARIABLE, ""))


def startup_notice(*, light: bool = False) -> str:
    """Return a sentence that says that the lab is started first, and how long that takes."""
    return f"The lab is not running, so it is started first ({startup_time(light=light)})"


def startup_time(*, light: bool = False) -> str:
    """Return how long it takes to start the lab, including missing images. The source is docs/cascade/measurements.md."""
    if not images.missing_image_share(light=light):
        return "about a minute"
    if light and not images.missing_image_share():
        return "about two minutes, because two node images are built once"
    return "up to about 10 minutes on 2 cores, because images must be pulled or built first"


def take_lab_down(console: LabConsole, *, engine_too: bool = True) -> None:
    """Remove the cluster and undo the lab's changes to this machine. With `engine_too`, stop the engine if the lab started it.

    Raises:
        Refused: a run is active, or the cluster's container engine does not answer.
    """
    with run_lock(paths.LOCK, SystemClock()):
        running = engine.find_running_engine() or (engine.ensure_engine(console) if engine.has_leftovers() else None)
        if running is None and paths.KUBECONFIG.exists():
            raise Refused(
                "remove the lab",
                "the container engine of its cluster does not answer",
                "start the engine, or set DOCKER_HOST as for lab up; then lab down",
            )
        if running is not None:
            clusters = open_clusters()
            if clusters[0].docker.has_agent():
                with contextlib.suppress(Unavailable):  # A broken agent must not prevent the removal.
                    clusters[0].nodes.acquire_client_lock()
            bring_up.down(console, clusters)
        if engine_too:
            engine.stop_own_engine(console)
    shutil.rmtree(paths.STATE, ignore_errors=True)
