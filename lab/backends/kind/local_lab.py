"""Inspects, starts and removes the lab on this machine, for `lab doctor`, `up`, `down` and a run.

The lab starts in three stages: the *engine* (the Docker daemon), the images, and the cluster. A
shipper test needs only a *light* cluster, without Consul and Vault, which can run no experiment.
"""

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
from lab.core.errors import Command, Refused, Unavailable, join_messages
from lab.experiments.experiment import Experiment
from lab.experiments.runtime import CONTAINERD, NodeRuntime
from lab.images import auto, build
from lab.images import state as images
from lab.images.auto import REGISTRY_VARIABLE
from lab.images.duration import DEFAULT_IMAGES_S
from lab.images.needs import RUN_DISK_BYTES, needed_disk_bytes
from lab.live.console import LabConsole
from lab.platform.overlays import Overlay
from lab.platform.priority import prioritized
from lab.runner.lock import run_lock


def is_light() -> bool:
    """Return whether the lab is running with a light cluster."""
    return bring_up.is_up() and bring_up.is_light(Docker())


def inspect_host(*, light: bool = False) -> doctor.Host:
    """Return the state of this machine. With `light`, only the images of a shipper test count."""
    missing_share = images.missing_image_share(light=light)
    running = engine.find_running_engine()
    engine_info = engine.read_engine_info(running)
    obstacle = find_engine_obstacle(engine_info, ours=running is not None and running.ours)
    conflicts = _find_conflicts(is_engine_usable=running is not None and not obstacle)

    disk_to_pull = needed_disk_bytes("pull", missing_share)
    disk_to_build = needed_disk_bytes("build", missing_share)
    return doctor.read_host(
        engine_info,
        obstacle,
        conflicts=conflicts,
        lab_is_up=bring_up.is_up(),
        tools_missing=packages.missing_tools(),
        images_made=not missing_share,
        disk=(disk_to_pull, disk_to_build, RUN_DISK_BYTES),
    )


def _find_conflicts(*, is_engine_usable: bool) -> list[str]:
    """Return the names and routes that the lab needs, but something else already uses."""
    name_conflicts = engine.find_name_conflicts() if is_engine_usable else []

    # Once the lab has been started, the routes into its address range are its own.
    if engine.ENGINE_RUN_FOLDER.exists() or (is_engine_usable and engine.has_agent()):
        return list(name_conflicts)
    routes = firewall.routes_into_range(LAB_ADDRESS_RANGE)
    return [*name_conflicts, *(f"route {route}" for route in routes)]


def bring_lab_up(
    console: LabConsole,
    mode: auto.ImageMode = "auto",
    registry: str = "",
    runtime: NodeRuntime | None = None,
    first: Overlay | None = None,
    *,
    light: bool = False,
) -> bool:
    """Start the lab with its platform, and return whether anything had to be created.

    Args:
        console: shows the progress.
        mode: whether missing images are pulled or built.
        registry: where they are pulled from, or "" for the default.
        runtime: the container runtime of the app nodes, or None to keep theirs.
        first: a new cluster gets this overlay and no pods, as in `bring_up.up`.
        light: a new cluster is light.

    Raises:
        Refused: this machine does not meet the requirements.
        LabError: a part did not start.
    """
    if not light:
        _announce_restart_if_light(console)
    _ensure_engine_and_images(console, mode, registry, light=light)
    return _start_cluster(console, runtime, first, light=light)


def ensure_engine_for(console: LabConsole, experiment: Experiment) -> None:
    """Start the engine and get the images, unless a full lab is running and has current images.

    Raises:
        LabError: the machine has too little memory, or the engine or an image cannot be had.
    """
    doctor.require_memory(experiment, engine.read_engine_info(engine.find_running_engine()))

    if experiment.clusters.count > 1:
        console.text(
            f"{experiment.clusters.count} clusters replace the lab's cluster, and "
            "are removed after the run. To remove the rest: " + Command("lab down")
        )
    elif not bring_up.is_up():
        console.text(f"{startup_notice()}. To remove it later: " + Command("lab down"))
    elif _has_usable_cluster(experiment) and build.are_default_parts_current():
        return
    else:
        _announce_restart_if_light(console)

    _ensure_engine_and_images(console, "auto", _default_registry())


def ensure_cluster_for(console: LabConsole, experiment: Experiment) -> None:
    """Start the cluster after `ensure_engine_for`, unless it is usable or the run creates its own.

    Raises:
        LabError: the cluster does not start.
    """
    if experiment.clusters.count == 1 and not _has_usable_cluster(experiment):
        # The cluster is set up for this experiment, so that the run need not restart its services.
        runtime = prepare.runtime_of(experiment)
        overlay = Overlay.from_experiment(experiment).without_users_objects()
        _start_cluster(console, runtime, overlay, experiment=experiment)


def ensure_up_for_shippers(console: LabConsole, overlay: Overlay) -> None:
    """Start a light lab with this overlay, unless any lab is usable and has current images.

    Raises:
        LabError: this machine does not meet the requirements, or the lab does not start.
    """
    has_images = not images.missing_image_share(light=True) or not images.missing_image_share()
    if not bring_up.is_up():
        console.text(f"{startup_notice(light=True)}. To remove it later: " + Command("lab down"))
    elif has_images and not bring_up.why_unusable(open_clusters()[0]):
        return

    registry = _default_registry()
    bring_lab_up(console, registry=registry, runtime=CONTAINERD, first=overlay, light=True)


def ensure_can_build(console: LabConsole) -> None:
    """Start the engine and get the default images, unless a full lab runs. Start no cluster.

    Raises:
        LabError: this machine does not meet the requirements, or an image cannot be had.
    """
    if not bring_up.is_up() or is_light():
        _ensure_engine_and_images(console, "auto", _default_registry())


def _default_registry() -> str:
    return os.environ.get(REGISTRY_VARIABLE, "")


def _has_usable_cluster(experiment: Experiment) -> bool:
    if not bring_up.is_up() or is_light():
        return False
    return not bring_up.why_unusable(prepare.cluster_for(experiment, open_clusters()))


def _ensure_engine_and_images(
    console: LabConsole, mode: auto.ImageMode, registry: str, *, light: bool = False
) -> None:
    findings = doctor.check_host(inspect_host(light=light), light=light)
    missing = [finding for finding in findings if finding.level == "missing"]
    if missing:
        causes = "; ".join(f"{finding.subject}: {finding.saw}" for finding in missing)
        advice = join_messages("\n        ", (finding.fix for finding in missing))
        raise Refused("start the lab on this machine", causes, advice)

    engine.ensure_engine(console)

    # A light lab may have an active shipper test, which the compilers would disturb.
    lock = run_lock(paths.LOCK, SystemClock()) if is_light() else contextlib.nullcontext()
    with lock:
        auto.ensure_images(console, mode, registry, light=light)


def _start_cluster(
    console: LabConsole,
    runtime: NodeRuntime | None,
    first: Overlay | None,
    *,
    light: bool = False,
    experiment: Experiment | None = None,
) -> bool:
    if runtime is not None:
        build.build_missing(console, build.parts_on_request(console, runtime=runtime))

    with run_lock(paths.LOCK, SystemClock()):
        clusters = open_clusters()
        main_cluster = prepare.cluster_for(experiment, clusters) if experiment else clusters[0]
        main_cluster.nodes.acquire_client_lock()
        prepare.remove_temporary_clusters(console, clusters)  # A killed run may have left them.
        with prioritized(main_cluster):
            return bring_up.up(console, main_cluster, runtime, first, light=light)


def _announce_restart_if_light(console: LabConsole) -> None:
    if is_light():
        console.text(
            "The lab was started for a shipper test, without Consul and Vault, "
            f"so it is started again ({startup_time()})."
        )


def startup_notice(*, light: bool = False) -> str:
    """Return a sentence that says that the lab is started first, and how long that takes."""
    return f"The lab is not running, so it is started first ({startup_time(light=light)})"


def startup_time(*, light: bool = False) -> str:
    """Return how long the lab needs to start, by the figures in docs/cascade/evidence.md."""
    if not images.missing_image_share(light=light):
        return "about a minute"
    if light and not images.missing_image_share():
        return "about two minutes, because two node images are built once"
    minutes = 1 + round(DEFAULT_IMAGES_S / 60)
    return f"up to {minutes} minutes on 2 cores, because images must be pulled or built first"


def take_lab_down(console: LabConsole, *, engine_too: bool = True) -> None:
    """Remove the cluster, and undo the lab's changes to this machine.

    With `engine_too`, this also stops the engine if the lab has started it.

    Raises:
        Refused: a run is active, or the cluster's container engine does not answer.
    """
    with run_lock(paths.LOCK, SystemClock()):
        running = engine.find_running_engine()
        if running is None and engine.has_leftovers():
            running = engine.ensure_engine(console)  # Only a running engine can clean up.

        if running is not None:
            _remove_clusters(console)
        elif paths.KUBECONFIG.exists():
            raise Refused(
                "remove the lab",
                "the container engine of its cluster does not answer",
                "start the engine, or set DOCKER_HOST as for lab up; then " + Command("lab down"),
            )

        if engine_too:
            engine.stop_own_engine(console)
    shutil.rmtree(paths.STATE, ignore_errors=True)


def _remove_clusters(console: LabConsole) -> None:
    clusters = open_clusters()
    main_cluster = clusters[0]
    if main_cluster.docker.has_agent():
        with contextlib.suppress(Unavailable):  # A broken agent must not prevent the removal.
            main_cluster.nodes.acquire_client_lock()
    bring_up.down(console, clusters)
